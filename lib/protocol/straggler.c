/* Identifies and logs the straggler that other ranks are waiting for, from their status reports. */
#include "lib/protocol/straggler.h"

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define FRESH_S	 (4 * CONTROL_BEAT_S) /* age at which a state is outdated */
#define SHARE	 0.25		      /* least waiting time of others, as a fraction of its own */
#define PATIENCE 3.0		      /* seconds without a message */
#define START	 30.0		      /* the same while all ranks get ready, as scripts do */

void straggler_put(struct buf *out, unsigned rank, const struct straggler_state *state)
{
	SCOPED_BUF struct buf payload = { 0 };

	wire_put_u8(&payload, state->computes);
	wire_put_u64(&payload, state->step);
	wire_put_f64(&payload, state->seconds);
	wire_put_u32(&payload, state->gpu);
	control_put(out, CONTROL_STATE, rank, payload.data, payload.length);
}

static bool is_fresh(const struct straggler_sight *sight)
{
	return sight->seen > 0 && clock_now() < sight->seen + FRESH_S;
}

static void log_straggler(struct straggler *straggler, const char *host)
{
	const struct straggler_sight *slow = &straggler->slow;

	straggler->said = slow->state.seconds;
	straggler->said_gpu |= slow->state.gpu != 0;
	if (slow->state.gpu)
		log_warn("rank %u (%s) has been waiting for GPU %u for %.0f s; it fails if this "
			 "lasts for DSTRAIN_GPU_TIMEOUT",
			 slow->rank, host, slow->state.gpu - 1, slow->state.seconds);
	else if (slow->state.step > 1 && straggler->pause_s > 0)
		log_info("waiting for rank %u (%s), which finished step %llu and has been "
			 "busy for %.0f s",
			 slow->rank, host,
			 (unsigned long long)(straggler->steps_before + slow->state.step - 1),
			 slow->state.seconds);
	else if (slow->state.step)
		log_info("waiting for rank %u (%s), which has been in step %llu for %.0f s",
			 slow->rank, host,
			 (unsigned long long)(straggler->steps_before + slow->state.step),
			 slow->state.seconds);
	else
		log_info("waiting for rank %u (%s), which has been initialising for %.0f s",
			 slow->rank, host, slow->state.seconds);
}

/* True if other ranks wait for the slowest, or the start takes long. */
static bool delays(const struct straggler *straggler)
{
	const struct straggler_state *slow = &straggler->slow.state;
	double waited = is_fresh(&straggler->waits) ? straggler->waits.state.seconds : 0;

	return slow->gpu ||
	       (waited >= PATIENCE && slow->seconds >= straggler->pause_s &&
		waited >= SHARE * slow->seconds) ||
	       (slow->step == 0 && slow->seconds >= START);
}

/* Ranks that wait for a hung GPU inside NCCL also appear to compute. */
static bool outranks(const struct straggler_state *a, const struct straggler_state *b)
{
	return !a->gpu != !b->gpu ? a->gpu != 0 : a->seconds > b->seconds;
}

int straggler_take(struct straggler *straggler, const struct control_frame *frame, const char *host,
		   struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	struct straggler_state state = { .computes = wire_get_u8(&wire) != 0 };
	struct straggler_sight *sight = state.computes ? &straggler->slow : &straggler->waits;

	state.step = wire_get_u64(&wire);
	state.seconds = wire_get_f64(&wire);
	state.gpu = wire_get_u32(&wire);
	if (wire.failed || wire.left)
		return error_set(err, "malformed rank status message (protocol error)");
	if (is_fresh(sight) && sight->rank != frame->rank && !outranks(&state, &sight->state))
		return 0;
	if (state.gpu && !straggler->said_gpu)
		straggler->said = 0;
	*sight = (struct straggler_sight){ state, frame->rank, clock_now() };
	if (state.computes && state.seconds >= 2 * straggler->said && delays(straggler))
		log_straggler(straggler, host);
	return 0;
}
