/* Estimates how long a checkpoint will take to reach the orchestrator. */
#include "lib/protocol/trial.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

/* The first bytes let TCP reach the link's rate; the others are timed. */
enum { LARGE = 16 << 20, AHEAD = 1 << 18, TIMED = 1 << 20 };

#define SPARE 1.25 /* safety factor for other traffic on the link */

static void trial_put_frame(struct buf *out, unsigned rank, uint64_t checkpoint_bytes,
			    size_t length)
{
	SCOPED_FREE char *zeros = xcalloc(length, 1);
	SCOPED_BUF struct buf payload = { 0 };

	wire_put_u64(&payload, checkpoint_bytes);
	buf_add(&payload, zeros, length);
	control_put(out, CONTROL_TRIAL, rank, payload.data, payload.length);
}

void trial_put(struct buf *out, unsigned rank, uint64_t checkpoint_bytes)
{
	if (checkpoint_bytes < LARGE)
		return;
	trial_put_frame(out, rank, checkpoint_bytes, AHEAD);
	trial_put_frame(out, rank, checkpoint_bytes, TIMED);
}

int trial_take(struct trial *trial, const struct control_frame *frame, const char *host,
	       double grace_s, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	double bytes = (double)wire_get_u64(&wire), now = clock_now();

	if (wire.failed)
		return error_set(
			err,
			"the checkpoint transfer test did not specify a size (protocol error)");
	if (trial->begun == 0) {
		trial->begun = now;
		return 0;
	}
	trial->needs_s = bytes / (double)frame->length * (now - trial->begun);
	if (trial->needs_s > grace_s)
		log_warn("transferring a %s checkpoint from '%s' takes about %s, but the grace "
			 "period after SIGTERM is only %s; set --grace %.0fs to avoid losing steps",
			 units_show_bytes(bytes).text, host,
			 units_show_seconds(trial->needs_s).text, units_show_seconds(grace_s).text,
			 ceil(SPARE * trial->needs_s));
	return 0;
}
