/*
 * Everything that can reach the orchestrator of a run that outlives its hosts, in every state of
 * the run: messages of a worker, its end, its silence, signals, hosts that come and go. Each pair
 * has a process of its own, in which a thread speaks for two workers: rank 0, which the event comes
 * from, and rank 1.
 */
#define _DEFAULT_SOURCE /* MAP_ANONYMOUS */
#include "tests/support/unit.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/metrics/metrics.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/supervise.h"
#include "lib/orchestrator/survivors.h"
#include "lib/protocol/control.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/progress.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "tests/support/fake_worker.h"
#include "tests/support/remove_tree.h"

enum { WORLD = 2, AT_ONCE = 200, STEPS = 100, LIMIT_S = 300 };

/* The message that brings rank 0 to a state. The event comes before its answer or, if that is
 * `answered`, while rank 1 still owes its own. */
static const struct situation {
	const char *name;
	enum control_type message;
	bool answered;
	bool saves;   /* checkpoints are due */
	bool stops;   /* a signal has come */
	bool changes; /* other hosts are to take part */
	bool loses;   /* rank 1 is lost */
	bool waits;   /* the event comes between two views */
} situations[] = {
	{ "new" },
	{ "loading", CONTROL_PLAN },
	{ "connecting", CONTROL_PEERS },
	{ "ready", CONTROL_PEERS, .answered = true },
	{ "training", CONTROL_START },
	{ "done", CONTROL_START, .answered = true },
	{ "holding to save", CONTROL_HOLD, .saves = true },
	{ "saving", CONTROL_SAVE, .saves = true },
	{ "holding to stop", CONTROL_HOLD, .stops = true },
	{ "stopping", CONTROL_UNTIL, .stops = true },
	{ "holding to leave", CONTROL_HOLD, .changes = true },
	{ "leaving", CONTROL_BREAK, .changes = true },
	{ "left", CONTROL_BREAK, .answered = true, .changes = true },
	{ "breaking", CONTROL_BREAK, .loses = true },
	{ "waiting", CONTROL_BREAK, .changes = true, .waits = true },
};

enum { SITUATIONS = ARRAY_SIZE(situations) };

/* Events other than messages with a type of their own. */
enum {
	FAILED_PEER = CONTROL_TYPES, /* it has lost rank 1 */
	KILLED,			     /* its program was killed, but not the worker */
	GARBAGE,
	ENDED,
	SILENT,
	SIGNALLED,
	SAVING,	 /* checkpoints become due */
	TIME_UP, /* the time limit of training has come */
	JOINING, /* a host answers again, and needs no checkpoint */
	RESIZED, /* other hosts, which need one */
	EVENTS
};

/*
 * The end of the (last) view for each situation, in their order:
 *	d	all steps are done
 *	s	stopped, after a checkpoint; so that other hosts join, or for good
 *	l	all have left the view, with their state
 *	a	aborted, and all keep their state
 *	0 1	only this rank is left, and the other host is lost
 *	2	both are left, and the host of rank 0 is named as the cause
 *	b	both are left, and no host is named
 *	n	none is left, and both hosts are named
 *	r	none is left, but only the host of rank 1 is named: rank 0 starts anew
 *	f	the run fails, with this reason
 * Without the event it would be "ddddddddsslll0d".
 */
static const struct row {
	char ends[SITUATIONS + 1];
	const char *why;
} rows[EVENTS] = {
#define NEVER                                                   \
	{                                                       \
		"dffffffffffflrf", "unexpected control message" \
	}
	[CONTROL_HELLO] = { "fffffffffffflrf", "duplicate hello message" },
	[CONTROL_LISTENING] = { "dffffffffffflrf", "reported its address twice" },
	[CONTROL_READY] = { "dffffffffffflrf", "reported ready twice" },
	[CONTROL_STEP] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_EVAL] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_FILE] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_FILES_END] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_HELD] = { "dffffffffffflrf", "unexpected pause acknowledgement" },
	[CONTROL_DONE] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_FAILED] = { "dfffffffffffl0f", "failed on purpose" },
	[CONTROL_BEAT] = { "ddddddddsslll0d" },
	[CONTROL_ROW] = NEVER, /* only in benchmarks */
	[CONTROL_SURVEY] = { "ddddddddsslll0d" },
	[CONTROL_TRIAL] = { "ddddddddsslll0d" },
	[CONTROL_STATE] = { "ddddddddsslll0d" },
	[CONTROL_CLASSES] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_SUSPENDED] = NEVER, /* only of launched programs */
	[CONTROL_WARNING] = { "ddddddddsslll0d" },
	[CONTROL_STATUS] = { "ddddddddsslll0d" },
	[CONTROL_OUTLINE] = NEVER, /* only of commands, like the next three */
	[CONTROL_REPORT] = NEVER,
	[CONTROL_STDOUT] = NEVER,
	[CONTROL_STDERR] = NEVER,
	[CONTROL_DECISION] = NEVER, /* only if the ranks adapt */
	[CONTROL_PLACE] = { "ddddddddsslll0d" },
	[CONTROL_FINISH] = { "dfffddddsslll0f", "unexpected control message" },
	[CONTROL_IN_USE] = { "ddddddddsslll0d" },
	[CONTROL_OWNER] = { "ddddddddsslll0d" },
	[CONTROL_OUT] = { "dbbbbdbbbbbll0b" },
	[CONTROL_PLAN] = NEVER, /* from here on, it is the orchestrator that sends them */
	[CONTROL_PEERS] = NEVER,
	[CONTROL_START] = NEVER,
	[CONTROL_SETTLED] = NEVER,
	[CONTROL_STACK] = NEVER,
	[CONTROL_HOLD] = NEVER,
	[CONTROL_UNTIL] = NEVER,
	[CONTROL_LAST] = NEVER,
	[CONTROL_SAVE] = NEVER,
	[CONTROL_BREAK] = NEVER,
	[CONTROL_ABORT] = NEVER,
	[CONTROL_DETACH] = NEVER,
	[CONTROL_FETCH] = NEVER,
	[CONTROL_DROP] = NEVER,
	[CONTROL_HURRY] = NEVER,
	[CONTROL_RELAY] = { "dfddddddsslll0f", "invalid request for a relay to rank 1" },
	[FAILED_PEER] = { "d2222d222222l02" },
	[KILLED] = { "d2222d222222l02" },
	[GARBAGE] = { "dffffffffffflrf", "invalid data on the control connection" },
	[ENDED] = { "1111111111111n1" },
	[SILENT] = { "11111d111111ln1" },
	[SIGNALLED] = { "aaaasssssssll0a" },
	[SAVING] = { "ddddddddsslll0d" },
	[TIME_UP] = { "ddddddddsslll0d" },
	[JOINING] = { "llllllllsslll0l" },
	[RESIZED] = { "sssssssssslll0s" },
#undef NEVER
};

struct run {
	const struct situation *_Atomic at;
	int event;
	uint32_t pid; /* of the workers; 0: they are not seen to wait for a processor */
	struct fake fakes[WORLD];
	struct host hosts[WORLD];
	struct channel channels[WORLD];
	size_t count;
	atomic_bool caused, over;
	atomic_bool between; /* two views */
	atomic_int pause;    /* enum supervise_pause */
	struct supervise s;
	const char *dir;
	bool lost[WORLD];
};

static char reason[] = "lost";
static char root[] = "/tmp/orchestrator_states.XXXXXX";

/* The message with which rank 0 breaks in. */
static void put_event(const struct run *run, struct buf *frames)
{
	const struct control_failure failure = { .lost_peer = run->event == FAILED_PEER,
						 .killed = run->event == KILLED,
						 .text = reason };

	if (run->event < CONTROL_TYPES)
		worker_message(frames, (enum control_type)run->event, 0, 1, run->pid);
	else if (run->event == GARBAGE)
		buf_addf(frames, "no frame of ours");
	else
		control_put_failure(frames, 0, &failure);
}

static void send_signal(const struct run *run)
{
	struct pollfd taken = { .fd = stop_fd(), .events = POLLIN };

	raise(SIGTERM);
	while (!run->between && !run->over && poll(&taken, 1, 0) > 0)
		poll(NULL, 0, 1);
}

static void cause(struct run *run)
{
	struct buf frames = { 0 };

	switch (run->event) {
	case ENDED: fake_leave(&run->fakes[0]); break;
	case SILENT: run->fakes[0].muted = true; break;
	case SIGNALLED: send_signal(run); break;
	case SAVING:
	case TIME_UP: break;
	case JOINING: run->pause = SUPERVISE_LEAVE; break;
	case RESIZED: run->pause = SUPERVISE_SAVE; break;
	default:
		put_event(run, &frames);
		fake_say(&run->fakes[0], &frames);
		run->fakes[0].failed =
			run->at->message && (run->event == CONTROL_FAILED ||
					     run->event == FAILED_PEER || run->event == KILLED);
	}
	while (!fake_is_read(&run->fakes[0]) && !run->over)
		poll(NULL, 0, 1);
	run->caused = true;
}

/* True if ranks go on after START or SAVE, until they are told to hold. */
static bool goes_on(const struct run *run, enum control_type type)
{
	const struct situation *at = run->at;

	if (type == CONTROL_SAVE)
		return run->event >= SIGNALLED && run->event != SAVING;
	return type == CONTROL_START &&
	       (at->saves || at->stops || at->changes || at->loses || run->event >= SIGNALLED);
}

/* True if a worker does so even if its rank has failed. */
static bool is_served(const struct fake *fake, enum control_type type)
{
	return !fake->failed || type == CONTROL_BEAT || type == CONTROL_HOLD ||
	       type == CONTROL_BREAK || type == CONTROL_ABORT;
}

/* Plays a worker's answer to a message. */
static void answer(struct run *run, struct fake *fake, enum control_type type)
{
	static const enum control_type reachable[CONTROL_TYPES][3] = {
		[CONTROL_PLAN] = { CONTROL_LISTENING },
		[CONTROL_PEERS] = { CONTROL_READY },
		[CONTROL_START] = { CONTROL_STEP, CONTROL_DONE },
		[CONTROL_HOLD] = { CONTROL_HELD },
		[CONTROL_SAVE] = { CONTROL_FILE, CONTROL_FILES_END, CONTROL_DONE },
		[CONTROL_LAST] = { CONTROL_FILE, CONTROL_FILES_END, CONTROL_DONE },
		[CONTROL_UNTIL] = { CONTROL_FILE, CONTROL_FILES_END, CONTROL_DONE },
		[CONTROL_BREAK] = { CONTROL_OUT, CONTROL_HELLO },
		[CONTROL_BEAT] = { CONTROL_BEAT },
	};
	unsigned rank = (unsigned)(fake - run->fakes);
	struct buf frames = { 0 };

	if (type == CONTROL_ABORT || (type == CONTROL_START && rank == 1 && run->at->loses))
		fake_leave(fake);
	for (int i = 0; i < 3 && is_served(fake, type) && reachable[type][i]; i++)
		if (reachable[type][i] != CONTROL_DONE || !goes_on(run, type))
			worker_message(&frames, reachable[type][i], rank, 2, run->pid);
	fake_say(fake, &frames);
}

static void take(struct run *run, struct fake *fake, enum control_type type)
{
	const struct situation *at = run->at;
	bool first = fake == run->fakes, reached = type == at->message && !run->caused;

	if (!first && at->answered && type == CONTROL_START && run->event == ENDED)
		return; /* trains on until it hears of that */
	if (reached && first && !at->answered && !at->waits)
		cause(run);
	if (reached && !first && at->answered) {
		fake->owes = true;
		return;
	}
	answer(run, fake, type);
	if (!reached || !first || !at->answered)
		return;
	cause(run);
	if (run->fakes[1].owes)
		answer(run, &run->fakes[1], type);
}

static void hear(struct run *run, struct fake *fake)
{
	struct control_frame frame;
	struct error err;
	char bytes[4096];
	ssize_t got = read(fake->in, bytes, sizeof(bytes));

	if (got <= 0) {
		close(fake->in);
		fake->in = -1;
		fake_leave(fake);
		return;
	}
	buf_add(&fake->reader.in, bytes, (size_t)got);
	while (control_next(&fake->reader, &frame, &err) > 0)
		take(run, fake, frame.type);
}

static void *speak(void *arg)
{
	struct run *run = arg;
	struct buf frames = { 0 };

	if (!run->at->message)
		cause(run);
	for (size_t i = 0; i < WORLD; i++) {
		worker_hello(&frames, run->pid);
		fake_say(&run->fakes[i], &frames);
	}
	while (!run->over) {
		struct pollfd polls[WORLD];

		for (size_t i = 0; i < WORLD; i++)
			polls[i] = (struct pollfd){ .fd = run->fakes[i].in, .events = POLLIN };
		poll(polls, WORLD, run->at->waits ? 20 : -1);
		for (size_t i = 0; i < WORLD; i++)
			if (polls[i].revents)
				hear(run, &run->fakes[i]);
		if (run->between && !run->caused)
			cause(run);
	}
	return NULL;
}

static void connect_fake(struct run *run, unsigned rank)
{
	static char names[WORLD][2] = { "a", "b" };
	struct channel *channel = &run->channels[rank];
	struct error err;

	run->hosts[rank] = (struct host){ .name = names[rank], .local = true, .slots = 1 };
	*channel = (struct channel){ .host = &run->hosts[rank],
				     .process = fake_start(&run->fakes[rank]),
				     .first_rank = rank,
				     .ranks = 1,
				     .left = true };
	assert_int_equal(channel_open(channel, NULL, &err), 0);
}

static void plan_of(void *arg, size_t channel, struct control_plan *plan)
{
	(void)arg;
	(void)channel;
	*plan = (struct control_plan){ 0 };
}

static int open_relay(void *arg, const struct channel *from, const struct channel *to,
		      const struct control_address *address, unsigned lost_mtu, uint16_t *port,
		      struct error *err)
{
	(void)arg;
	(void)from;
	(void)to;
	(void)address;
	(void)lost_mtu;
	(void)err;
	*port = 1;
	return 0;
}

static enum supervise_pause pauses(void *arg, bool defers)
{
	struct run *run = arg;

	assert_false(defers);
	return (enum supervise_pause)run->pause;
}

static void begun(void *arg, bool alone)
{
	struct run *run = arg;

	(void)alone;
	if (run->at->stops)
		raise(SIGTERM);
	if (run->at->changes)
		run->pause = SUPERVISE_LEAVE;
}

static void lose(void *arg, const struct host *host, bool reachable, const char *why)
{
	struct run *run = arg;

	(void)reachable;
	(void)why;
	run->lost[host - run->hosts] = true;
}

static bool reject(void *arg, const struct host *host, const char *why)
{
	(void)arg;
	(void)host;
	(void)why;
	return false;
}

static void own(void *arg, const struct host *host, const char *why)
{
	(void)arg;
	(void)host;
	(void)why;
}

static enum supervise_end view(struct run *run, struct error *err)
{
	const struct supervise_elastic hooks = { .pauses = pauses,
						 .begun = begun,
						 .lost = lose,
						 .rejected = reject,
						 .owned = own,
						 .arg = run };
	struct metrics_env where = { .dir = run->dir };
	struct progress_env env = { .world = WORLD, .quiet = true };
	struct collect collect = { .dir = path_join(run->dir, "checkpoints"), .keep = 1 };
	enum supervise_end end;

	collect.likeness.world = WORLD;
	env.metrics = metrics_open(NULL, &where, err);
	run->s = (struct supervise){ .channels = run->channels,
				     .count = WORLD,
				     .world = WORLD,
				     .plan_of = plan_of,
				     .heartbeat =
					     heartbeat_new(run->channels, &run->count, NULL, err),
				     .progress = progress_open(&env),
				     .collect = &collect,
				     .save_s = run->at->saves || run->event == SAVING ? 0.3 : 0,
				     .seconds = run->event == TIME_UP ? 1e-3 : 0,
				     .grace_s = LIMIT_S,
				     .open_relay = open_relay,
				     .elastic = &hooks };
	end = supervise(&run->s, err);
	heartbeat_free(run->s.heartbeat);
	progress_close(run->s.progress);
	metrics_close(env.metrics, NULL);
	collect_release(&collect);
	return end;
}

/* As a launch does with the workers of the last view. */
static void pass_on(struct run *run)
{
	struct survivors survivors = { 0 };
	struct host_sessions none = { 0 };
	struct error err;

	survivors_take(&survivors, &none, run->channels, WORLD);
	run->pause = SUPERVISE_CONTINUE;
	run->between = true;
	while (!run->caused)
		poll(NULL, 0, 1);
	run->between = false;
	run->at = &situations[0];
	for (unsigned i = 0; i < WORLD; i++) {
		run->channels[i] = (struct channel){ 0 };
		if (survivors_give_worker(&survivors, &run->hosts[i], 0, &run->channels[i]))
			channel_renew(&run->channels[i], NULL, &err);
		else
			run->lost[i] = true;
	}
	survivors_release(&survivors);
}

/* Outcome, by the letters of `rows`. */
static char judge(const struct run *run, enum supervise_end end)
{
	bool kept[WORLD];

	for (size_t i = 0; i < WORLD; i++)
		kept[i] = run->channels[i].left && !run->channels[i].failed &&
			  !run->channels[i].ended;
	switch (end) {
	case SUPERVISE_DONE: return 'd';
	case SUPERVISE_FAILED: return 'f';
	case SUPERVISE_ABORTED: return kept[0] && kept[1] ? 'a' : '?';
	case SUPERVISE_STOPPED: return kept[0] ? (kept[1] ? 'l' : '?') : kept[1] ? '1' : 's';
	case SUPERVISE_LOST: break;
	}
	if (kept[0] && kept[1])
		return run->lost[1] ? '?' : run->lost[0] ? '2' : 'b';
	if (kept[0] || kept[1])
		return run->lost[kept[0]] && !run->lost[kept[1]] ? (kept[0] ? '0' : '1') : '?';
	return !run->lost[1] ? '?' : run->lost[0] ? 'n' : 'r';
}

struct result {
	char end;
	struct error why;
};

static void play(struct result *result, const struct situation *at, int event)
{
	struct run *run = xcalloc(1, sizeof(*run));
	enum supervise_end end;
	pthread_t thread;

	alarm(LIMIT_S);
	log_level_set(LOG_ERROR);
	stop_install(false);
	*run = (struct run){ .at = at, .event = event, .count = WORLD };
	run->pid = event == SILENT && strchr("1n", rows[event].ends[at - situations])
			   ? 0
			   : (uint32_t)getpid();
	run->dir = xasprintf("%s/%s.%d", root, at->name, event);
	mkdir(run->dir, 0700);
	mkdir(path_join(run->dir, "checkpoints"), 0700);
	for (unsigned rank = 0; rank < WORLD; rank++)
		connect_fake(run, rank);
	pthread_create(&thread, NULL, speak, run);
	end = view(run, &result->why);
	if (at->waits && end == SUPERVISE_STOPPED) {
		pass_on(run);
		if (run->channels[0].process.ops)
			end = view(run, &result->why);
		else
			end = SUPERVISE_LOST;
	}
	result->end = judge(run, end);
	run->over = true;
}

static struct result *play_all(void)
{
	struct result *results = mmap(NULL, EVENTS * SITUATIONS * sizeof(*results),
				      PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int running = 0;

	assert_true(results != MAP_FAILED);
	for (int i = SITUATIONS; i < EVENTS * SITUATIONS; i += SPACING) {
		if (running == AT_ONCE)
			running -= wait(NULL) > 0;
		running++;
		if (fork() == 0) {
			play(&results[i], &situations[i % SITUATIONS], i / SITUATIONS);
			_exit(0);
		}
	}
	while (running)
		running -= wait(NULL) > 0;
	return results;
}

static void everything_has_its_answer_in_each_state(void **state)
{
	struct result *results;
	struct error err;
	int wrong = 0;

	(void)state;
	assert_non_null(mkdtemp(root));
	results = play_all();
	for (int i = SITUATIONS; i < EVENTS * SITUATIONS; i += SPACING) {
		const struct row *row = &rows[i / SITUATIONS];
		const struct result *result = &results[i];
		char expected = row->ends[i % SITUATIONS];

		if (result->end == expected &&
		    (expected != 'f' || strstr(result->why.text, row->why)))
			continue;
		print_error("event %d while %s: '%c' instead of '%c': %s\n", i / SITUATIONS,
			    situations[i % SITUATIONS].name, result->end ? result->end : '0',
			    expected ? expected : '0', result->why.text);
		wrong++;
	}
	remove_tree(root, &err);
	assert_int_equal(wrong, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(everything_has_its_answer_in_each_state),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
