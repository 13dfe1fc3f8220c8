/* Every message of the orchestrator in every state of a worker: a real process, whose main function
 * is that of this program when it is given arguments, as a worker re-executes itself. */
#include "tests/support/unit.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "runtime/worker/orphan.h"
#include "runtime/worker/worker.h"

#define ANSWER_S 60.0

enum state { NEW, LISTENING, READY, TRAINING, HOLDING, STATES };
enum event { PLAN, PEERS, START, HOLD, UNTIL, SAVE, BREAK, BEAT, ABORT, ALIEN, END, EVENTS };

/* Answers are types of messages, other than those that always come, or the end of the worker with
 * this exit status. */
#define EXIT(status) (-1 - (status))
/* It does not answer, and lives. */
#define QUIET CONTROL_BEAT

static const int answers[EVENTS][STATES] = {
	/*	      NEW		 LISTENING	READY	       TRAINING		HOLDING */
	[PLAN] = { CONTROL_LISTENING, EXIT(1), EXIT(1), EXIT(1), EXIT(1) },
	[PEERS] = { QUIET, CONTROL_READY, QUIET, QUIET, QUIET },
	[START] = { QUIET, QUIET, CONTROL_STEP, CONTROL_STEP, QUIET },
	[HOLD] = { QUIET, CONTROL_HELD, CONTROL_HELD, CONTROL_HELD, CONTROL_HELD },
	[UNTIL] = { QUIET, QUIET, QUIET, CONTROL_STEP, CONTROL_DONE },
	[SAVE] = { QUIET, QUIET, QUIET, CONTROL_STEP, CONTROL_FILE },
	[BREAK] = { QUIET, CONTROL_OUT, CONTROL_OUT, CONTROL_OUT, CONTROL_OUT },
	[BEAT] = { QUIET, QUIET, QUIET, CONTROL_STEP, QUIET },
	[ABORT] = { EXIT(1), EXIT(1), EXIT(1), EXIT(1), EXIT(1) },
	[ALIEN] = { EXIT(1), EXIT(1), EXIT(1), EXIT(1), EXIT(1) },
	[END] = { EXIT(1), EXIT(1), EXIT(1), EXIT(1), EXIT(1) },
};

struct worker {
	pid_t pid;
	int to, from;
	struct control_reader reader;
	struct control_address address; /* where it listens */
	uint64_t held;			/* first step that it has not begun */
};

static struct worker start(void)
{
	int in[2], out[2];
	struct worker worker = { 0 };

	assert_int_equal(pipe(in), 0);
	assert_int_equal(pipe(out), 0);
	worker.pid = fork();
	if (worker.pid == 0) {
		dup2(in[0], STDIN_FILENO);
		dup2(out[1], STDOUT_FILENO);
		close(in[1]); /* else it never ends */
		close(out[0]);
		execl("/proc/self/exe", "dstrain", "worker", NULL);
		_exit(127);
	}
	close(in[0]);
	close(out[1]);
	worker.to = in[1];
	worker.from = out[0];
	return worker;
}

static void send_frames(struct worker *worker, struct buf *frames)
{
	assert_int_equal(write(worker->to, frames->data, frames->length), frames->length);
	buf_release(frames);
}

static void note(struct worker *worker, const struct control_frame *frame)
{
	struct error err;

	if (frame->type == CONTROL_LISTENING)
		assert_int_equal(control_get_address(&worker->address, frame, &err), 0);
	if (frame->type == CONTROL_HELD)
		assert_int_equal(control_get_number(&worker->held, frame, &err), 0);
}

/* The next message whose type is `wanted`, or for 0 any that answers; or the exit status. */
static int next(struct worker *worker, int wanted, bool beats)
{
	double deadline = clock_now() + ANSWER_S;
	struct control_frame frame;
	struct error err;
	int status;

	for (;;) {
		struct pollfd there = { .fd = worker->from, .events = POLLIN };
		char bytes[4096];
		ssize_t got;

		while ((status = control_next(&worker->reader, &frame, &err)) > 0) {
			note(worker, &frame);
			if (wanted ? (int)frame.type == wanted
				   : frame.type != CONTROL_HELLO &&
					     (beats || frame.type != CONTROL_BEAT))
				return (int)frame.type;
		}
		assert_int_equal(status, 0);
		assert_true(poll(&there, 1, clock_poll_ms(deadline)) > 0);
		got = read(worker->from, bytes, sizeof(bytes));
		if (got <= 0)
			break;
		buf_add(&worker->reader.in, bytes, (size_t)got);
	}
	waitpid(worker->pid, &status, 0);
	worker->pid = 0;
	assert_true(WIFEXITED(status));
	return EXIT(WEXITSTATUS(status));
}

static void put_plan(struct buf *frames)
{
	static char recipe[] = "name: w\n"
			       "data: {format: synthetic, samples: 64, features: 4, classes: 2}\n"
			       "model: {preset: mlp, hidden: [4]}\n"
			       "train: {steps: 100000000, batch: 8, eval_every: 0}\n"
			       "fault: {compute: 1ms}\n";
	static char empty[] = "", owner[] = "ada@desk - 1";
	const struct control_plan plan = { .recipe = recipe,
					   .job = 1,
					   .view = 1,
					   .world = 1,
					   .ranks = 1,
					   .host_ranks = 1,
					   .network = empty,
					   .data_addr = empty,
					   .cache_dir = empty,
					   .loopback_allowed = true,
					   .patience_s = ANSWER_S, /* for this test to be late */
					   .owner = owner,
					   .bench.collective = empty,
					   .probe = empty,
					   .plan = empty,
					   .elastic = true };

	control_put_plan(frames, &plan);
}

static void cause(struct worker *worker, enum event event)
{
	static char host[] = "h", address[] = "127.0.0.1";
	const struct control_address nobody = { host, address, 1, NULL, 0 };
	struct buf frames = { 0 };

	switch (event) {
	case PLAN: put_plan(&frames); break;
	case PEERS:
		control_put_peers(&frames, worker->address.port ? &worker->address : &nobody, 1);
		break;
	case START: control_put(&frames, CONTROL_START, 0, NULL, 0); break;
	case HOLD: control_put(&frames, CONTROL_HOLD, 0, NULL, 0); break;
	case UNTIL: control_put_number(&frames, CONTROL_UNTIL, 0, worker->held); break;
	case SAVE: control_put_number(&frames, CONTROL_SAVE, 0, worker->held); break;
	case BREAK: control_put_number(&frames, CONTROL_BREAK, 0, UINT64_MAX); break;
	case BEAT: control_put(&frames, CONTROL_BEAT, 0, NULL, 0); break;
	case ABORT: control_put(&frames, CONTROL_ABORT, 0, NULL, 0); break;
	case ALIEN: control_put(&frames, CONTROL_READY, 0, NULL, 0); break;
	default: close(worker->to); worker->to = -1;
	}
	if (frames.length)
		send_frames(worker, &frames);
}

static void reach(struct worker *worker, enum state state)
{
	static const struct {
		enum event event;
		int answer;
	} way[STATES] = { [LISTENING] = { PLAN, CONTROL_LISTENING },
			  [READY] = { PEERS, CONTROL_READY },
			  [TRAINING] = { START, CONTROL_STEP },
			  [HOLDING] = { HOLD, CONTROL_HELD } };

	assert_int_equal(next(worker, CONTROL_HELLO, false), CONTROL_HELLO);
	for (int at = LISTENING; at <= (int)state; at++) {
		cause(worker, way[at].event);
		assert_int_equal(next(worker, way[at].answer, false), way[at].answer);
	}
}

static void release(struct worker *worker)
{
	int status;

	if (worker->pid) {
		kill(worker->pid, SIGKILL);
		waitpid(worker->pid, &status, 0);
	}
	if (worker->to >= 0)
		close(worker->to);
	close(worker->from);
	control_reader_release(&worker->reader);
	control_address_release(&worker->address);
}

static void each_message_has_its_answer_in_each_state(void **state)
{
	(void)state;
	for (int at = 0; at < STATES; at++)
		for (int event = 0; event < EVENTS; event++) {
			struct worker worker = start();
			int answer, expected = answers[event][at];

			reach(&worker, (enum state)at);
			cause(&worker, (enum event)event);
			answer = next(&worker, expected > 0 ? expected : -1000, expected == QUIET);
			if (answer != expected)
				fail_msg("state %d, event %d: %d instead of %d", at, event, answer,
					 expected);
			release(&worker);
		}
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_message_has_its_answer_in_each_state),
	};
	const struct orphan_terms none = { 0 };

	(void)argv;
	signal(SIGPIPE, SIG_IGN);
	if (argc > 1)
		worker_main(STDIN_FILENO, STDOUT_FILENO, &none, false);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
