/* A worker without a process: its orchestrator has the other ends of its pipes. */
#ifndef DSTRAIN_TESTS_SUPPORT_FAKE_WORKER_H
#define DSTRAIN_TESTS_SUPPORT_FAKE_WORKER_H

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/wire.h"
#include "lib/protocol/class_scores.h"
#include "lib/protocol/control.h"
#include "lib/protocol/straggler.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "lib/system/program.h"
#include "tests/support/control_file.h"

struct fake {
	int in, out;
	struct control_reader reader;
	bool closed, muted, failed;
	bool owes; /* an answer */
	atomic_bool ended, killed;
};

static inline void fake_say(struct fake *fake, struct buf *frames)
{
	if (!fake->closed && !fake->muted)
		file_write_all(fake->out, frames->data, frames->length);
	buf_release(frames);
}

static inline void fake_leave(struct fake *fake)
{
	fake->ended = true;
	if (!fake->closed)
		close(fake->out);
	fake->closed = true;
}

/* True if the orchestrator has read everything, or never will. */
static inline bool fake_is_read(const struct fake *fake)
{
	struct pollfd end = { .fd = fake->out };
	int left = 0;

	return fake->closed || (poll(&end, 1, 0) > 0 && end.revents & POLLERR) ||
	       ioctl(fake->out, FIONREAD, &left) < 0 || left == 0;
}

static inline int fake_wait(void *state, double deadline, struct process_status *status)
{
	const struct fake *fake = state;

	(void)deadline;
	*status = (struct process_status){ .exited = !fake->killed,
					   .code = 1,
					   .signal = fake->killed ? SIGKILL : 0 };
	return fake->ended;
}

static inline void fake_kill(void *state, int signal)
{
	struct fake *fake = state;

	(void)signal;
	fake->killed = fake->ended = true;
}

static inline void fake_release(void *state)
{
	(void)state;
}

/* The process that the orchestrator sees. */
static inline struct process fake_start(struct fake *fake)
{
	static const struct process_ops ops = { fake_wait, fake_kill, NULL, fake_release };
	int to[2], from[2];

	assert_int_equal(pipe(to), 0);
	assert_int_equal(pipe(from), 0);
	fcntl(to[1], F_SETFL, O_NONBLOCK);
	fcntl(from[0], F_SETFL, O_NONBLOCK);
	fake->in = to[0];
	fake->out = from[1];
	return (struct process){
		.in = to[1], .out = from[0], .err = -1, .ops = &ops, .state = fake
	};
}

static inline void worker_hello(struct buf *frames, uint32_t pid)
{
	static char empty[] = "";
	char digest[DIGEST_HEX];
	const struct control_hello hello = { .release = empty,
					     .digest = digest,
					     .machine = empty,
					     .address = empty,
					     .kernel = empty,
					     .kills_file = empty,
					     .pid = pid };

	program_build_id(digest);
	control_put_hello(frames, &hello);
}

static inline void worker_ready(struct buf *frames, unsigned rank)
{
	static char empty[] = "", loss[] = "hinge";
	const struct control_ready ready = { .parameters = 1,
					     .samples = 10,
					     .steps = 100,
					     .steps_per_epoch = 10,
					     .loss = loss,
					     .device = empty,
					     .software = empty,
					     .classes = empty,
					     .notes = empty };

	control_put_ready(frames, rank, &ready);
}

static inline void worker_classes(struct buf *frames, unsigned rank, uint64_t step)
{
	struct class_scores scores;
	struct buf payload = { 0 };

	class_scores_new(&scores, 2, false);
	wire_put_u64(&payload, step);
	class_scores_put(&payload, &scores);
	control_put(frames, CONTROL_CLASSES, rank, payload.data, payload.length);
	class_scores_release(&scores);
	buf_release(&payload);
}

/* Adds a valid message of any type; `step`: its number, whatever that means. */
static inline void worker_message(struct buf *frames, enum control_type type, unsigned rank,
				  uint64_t step, uint32_t pid)
{
	static char empty[] = "", here[] = "127.0.0.1", why[] = "failed on purpose";
	const struct control_address address = { empty, here, 1, empty, 1 };
	const struct control_step done = {
		.step = step, .loss_sum = 1, .count = 1, .step_s = 1, .drift = drift_none()
	};
	const struct view_kept kept = { .rank = rank, .step = step, .common = true };

	switch (type) {
	case CONTROL_HELLO: worker_hello(frames, pid); break;
	case CONTROL_LISTENING: control_put_address(frames, rank, &address); break;
	case CONTROL_READY: worker_ready(frames, rank); break;
	case CONTROL_STEP:
	case CONTROL_EVAL: control_put_step(frames, type, rank, &done); break;
	case CONTROL_FILE:
		control_put_file(frames, rank, step, rank ? "one" : "zero", "1234", 4);
		break;
	case CONTROL_FAILED:
		control_put_failure(frames, rank, &(struct control_failure){ .text = why });
		break;
	case CONTROL_BEAT: control_put_beat(frames, &(struct control_beat){ 0 }); break;
	case CONTROL_ROW: control_put_row(frames, rank, &(struct control_row){ 0 }); break;
	case CONTROL_SURVEY: control_put(frames, CONTROL_SURVEY, rank, "{}", 2); break;
	case CONTROL_STATE: straggler_put(frames, rank, &(struct straggler_state){ 0 }); break;
	case CONTROL_CLASSES: worker_classes(frames, rank, step); break;
	case CONTROL_OUT: control_put_out(frames, &kept, 1); break;
	case CONTROL_RELAY: control_put_number(frames, type, rank, (uint64_t)1 << 32); break;
	default: control_put_number(frames, type, rank, step);
	}
}

#endif
