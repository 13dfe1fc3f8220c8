/* Tracks the progress of asynchronous ranks and schedules their cuts. */
#include "runtime/sync/core/pace.h"

#include <math.h>
#include <pthread.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/transport/transport.h"

enum { REPORTS = 200 }; /* progress reports in a run */
#define POLL_S 0.05	/* seconds between checks for lost peers and stop requests */

/* Message tags. */
enum { STEP, PROGRESS, CUT };

/* Flow control of steps: a run ends at the requested step, even if steps are short. A rank is ahead
 * of rank 0's count by at most half of the remaining steps, and in the end by one. */
struct credit {
	uint64_t done, counted; /* steps of a rank; those counted, as reported to it */
	size_t progress;	/* steps of all ranks, as reported to it */
};

struct pace {
	struct net *net;
	const struct group *world;
	struct sync_budget budget;
	bool lockstep;
	double alarm; /* see pace_wake_at; used by the training thread alone */

	pthread_mutex_t lock; /* guards all below */
	pthread_cond_t changed;
	uint64_t wakes;
	uint64_t sent, served;	/* messages of the strategy sent and served since the last cut */
	uint64_t steps;		/* rank 0: steps of all ranks in this run */
	struct credit *credits; /* rank 0: [world]; others: only their own */
	size_t progress, announced;
	size_t last; /* rank 0: the last cut's completed steps */
	size_t met;  /* completed steps of the last cut that this rank has begun */
	bool called; /* a cut is due, namely `cut` */
	struct sync_cut cut;
};

struct pace *pace_new(struct net *net, const struct group *world, const struct sync_budget *budget,
		      bool lockstep)
{
	struct pace *pace = xcalloc(1, sizeof(*pace));

	pace->net = net;
	pace->world = world;
	pace->budget = *budget;
	pace->lockstep = lockstep;
	pace->alarm = INFINITY;
	pace->progress = pace->announced = pace->last = pace->met = budget->first;
	pace->credits = xcalloc((size_t)net_world(net), sizeof(*pace->credits));
	for (int i = 0; i < net_world(net); i++)
		pace->credits[i].progress = budget->first;
	pthread_mutex_init(&pace->lock, NULL);
	clock_cond_init(&pace->changed);
	return pace;
}

void pace_free(struct pace *pace)
{
	if (!pace)
		return;
	pthread_cond_destroy(&pace->changed);
	pthread_mutex_destroy(&pace->lock);
	free(pace->credits);
	free(pace);
}

void pace_wake(struct pace *pace)
{
	pthread_mutex_lock(&pace->lock);
	pace->wakes++;
	pthread_cond_broadcast(&pace->changed);
	pthread_mutex_unlock(&pace->lock);
}

void pace_wake_at(struct pace *pace, double time)
{
	pace->alarm = time;
}

void pace_sent(struct pace *pace)
{
	pthread_mutex_lock(&pace->lock);
	pace->sent++;
	pthread_mutex_unlock(&pace->lock);
}

void pace_served(struct pace *pace)
{
	pthread_mutex_lock(&pace->lock);
	pace->served++;
	pace->wakes++;
	pthread_cond_broadcast(&pace->changed);
	pthread_mutex_unlock(&pace->lock);
}

static size_t steps_left(const struct pace *pace, size_t progress)
{
	return pace->budget.steps > progress ? pace->budget.steps - progress : 0;
}

static bool is_spent(const struct pace *pace, const struct credit *credit)
{
	size_t half = steps_left(pace, credit->progress) / 2;

	return credit->done - credit->counted >= (half > 1 ? half : 1);
}

/* Rank 0, locked: sends the progress of all ranks, and how many steps of this one are counted. */
static void send_progress(struct pace *pace, int peer)
{
	struct credit *credit = &pace->credits[peer];
	SCOPED_BUF struct buf message = { 0 };

	credit->counted = credit->done;
	credit->progress = pace->progress;
	wire_put_u64(&message, credit->progress);
	wire_put_u64(&message, credit->counted);
	net_notify(pace->net, peer, NET_TAG_UNSOLICITED | SYNC_TAG_END | PROGRESS, message.data,
		   message.length, IGNORE_ERROR);
}

/* The first multiple of `every` in (done, now]; 0: none. */
static size_t passed(size_t every, size_t done, size_t now)
{
	size_t next = every ? (done / every + 1) * every : 0;

	return next <= now ? next : 0;
}

/* Rank 0, locked: true if the completed steps call for a cut. */
static bool is_due(struct pace *pace)
{
	const struct sync_budget *budget = &pace->budget;
	size_t done = pace->progress, eval, save;
	enum sync_stop stop;
	bool asked;

	if (pace->called)
		return false;
	if (done >= budget->steps) {
		pace->cut = (struct sync_cut){ budget->steps, true, true, true };
		return true;
	}
	stop = budget->stop ? budget->stop(budget->arg) : SYNC_CONTINUE;
	asked = stop == SYNC_SAVE && done > pace->last;
	if (stop == SYNC_STOP || stop == SYNC_END) {
		bool evaluated = pace->cut.evaluate && done == pace->last;

		pace->cut = (struct sync_cut){ done, stop == SYNC_END && !evaluated,
					       done > pace->last, true };
		return true;
	}
	eval = passed(budget->eval_every, pace->last, done);
	save = passed(budget->checkpoint_every, pace->last, done);
	if (!eval && !save && !asked)
		return false;
	pace->cut.completed = eval && save ? (eval < save ? eval : save) : eval + save;
	if (!eval && !save)
		pace->cut.completed = done;
	pace->cut.evaluate = eval == pace->cut.completed;
	pace->cut.save = asked || save == pace->cut.completed;
	pace->cut.stop = false;
	return true;
}

/* Rank 0, locked: calls a cut when one is due. */
static void pace_look(struct pace *pace)
{
	size_t most = pace->budget.steps / REPORTS, soon;
	SCOPED_BUF struct buf message = { 0 };

	pace->progress = pace->budget.first + pace->steps / (uint64_t)pace->world->count;
	soon = steps_left(pace, pace->progress) / 4;
	if (pace->progress > pace->announced + (soon < most ? soon : most)) {
		pace->announced = pace->progress;
		for (int i = 1; i < net_world(pace->net); i++)
			send_progress(pace, i);
	}
	if (!is_due(pace))
		return;
	pace->called = true;
	pace->last = pace->cut.completed;
	wire_put_u64(&message, pace->cut.completed);
	wire_put_u8(&message, pace->cut.evaluate);
	wire_put_u8(&message, pace->cut.save);
	wire_put_u8(&message, pace->cut.stop);
	/* A lost peer is detected by the ranks that wait for it. */
	for (int i = 1; i < net_world(pace->net); i++)
		net_notify(pace->net, i, NET_TAG_UNSOLICITED | SYNC_TAG_END | CUT, message.data,
			   message.length, IGNORE_ERROR);
	pthread_cond_broadcast(&pace->changed);
}

static void count_step(struct pace *pace, int rank)
{
	pthread_mutex_lock(&pace->lock);
	pace->steps++;
	pace->credits[rank].done++;
	pace_look(pace);
	if (rank != 0 && is_spent(pace, &pace->credits[rank]))
		send_progress(pace, rank);
	pthread_mutex_unlock(&pace->lock);
}

int pace_step(struct pace *pace, struct error *err)
{
	if (net_rank(pace->net) != 0) {
		pthread_mutex_lock(&pace->lock);
		pace->credits[0].done++;
		pthread_mutex_unlock(&pace->lock);
		return net_notify(pace->net, 0, NET_TAG_UNSOLICITED | SYNC_TAG_END | STEP, NULL, 0,
				  err);
	}
	count_step(pace, 0);
	return 0;
}

void pace_serve(struct pace *pace, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct wire message = wire_reader(bytes, length);
	uint64_t kind = tag - SYNC_TAG_END, completed;
	bool from_first = peer == 0 && net_rank(pace->net) != 0;

	if (kind == STEP && net_rank(pace->net) == 0)
		count_step(pace, peer);
	if (!from_first || kind == STEP)
		return;
	completed = wire_get_u64(&message);
	pthread_mutex_lock(&pace->lock);
	if (kind == PROGRESS) {
		uint64_t counted = wire_get_u64(&message);

		if (!message.failed) {
			pace->credits[0].counted = counted;
			pace->progress = pace->credits[0].progress = completed;
		}
		pace->wakes++;
		pthread_cond_broadcast(&pace->changed);
	}
	if (kind == CUT) {
		pace->cut =
			(struct sync_cut){ completed, wire_get_u8(&message) != 0,
					   wire_get_u8(&message) != 0, wire_get_u8(&message) != 0 };
		pace->called = !message.failed;
		pthread_cond_broadcast(&pace->changed);
	}
	pthread_mutex_unlock(&pace->lock);
}

uint64_t pace_wakes(struct pace *pace, bool *cut)
{
	uint64_t wakes;

	pthread_mutex_lock(&pace->lock);
	if (net_rank(pace->net) == 0)
		pace_look(pace);
	*cut = pace->called;
	wakes = pace->wakes;
	pthread_mutex_unlock(&pace->lock);
	return wakes;
}

static size_t own_steps(const struct pace *pace)
{
	return pace->budget.first + (size_t)pace->credits[0].done;
}

/* Locked. Ranks in lockstep do not pass a scheduled cut, so that it sees exactly that step. */
static bool awaits_cut(const struct pace *pace)
{
	const struct sync_budget *budget = &pace->budget;
	size_t done = own_steps(pace);

	return pace->lockstep &&
	       (done >= budget->steps || passed(budget->eval_every, pace->met, done) ||
		passed(budget->checkpoint_every, pace->met, done));
}

bool pace_may_step(struct pace *pace)
{
	bool may;

	pthread_mutex_lock(&pace->lock);
	may = !awaits_cut(pace) && (net_rank(pace->net) == 0 || !is_spent(pace, &pace->credits[0]));
	pthread_mutex_unlock(&pace->lock);
	return may;
}

int pace_wait(struct pace *pace, uint64_t wakes, struct error *err)
{
	pthread_mutex_lock(&pace->lock);
	while (pace->wakes == wakes && !pace->called) {
		if (clock_now() >= pace->alarm) {
			pace->alarm = INFINITY;
			break;
		}
		if (thread_wait(&pace->changed, &pace->lock,
				fmin(clock_now() + POLL_S, pace->alarm)))
			continue;
		if (net_check_all(pace->net, err) < 0) {
			pthread_mutex_unlock(&pace->lock);
			return -1;
		}
		if (net_rank(pace->net) == 0)
			pace_look(pace);
	}
	pthread_mutex_unlock(&pace->lock);
	return 0;
}

/* Counts are split so that floats, which collectives add up, hold them exactly. */
enum { LOW = 1 << 12 };

static int sum_counts(struct pace *pace, uint64_t *sent, uint64_t *served, struct error *err)
{
	float sums[4];

	pthread_mutex_lock(&pace->lock);
	sums[0] = (float)(pace->sent % LOW);
	sums[1] = (float)(pace->sent / LOW);
	sums[2] = (float)(pace->served % LOW);
	sums[3] = (float)(pace->served / LOW);
	pthread_mutex_unlock(&pace->lock);
	if (coll_allreduce(pace->net, pace->world, COLL_AUTO, sums, 4, err) < 0)
		return -1;
	*sent = (uint64_t)sums[0] + LOW * (uint64_t)sums[1];
	*served = (uint64_t)sums[2] + LOW * (uint64_t)sums[3];
	return 0;
}

/*
 * Termination detection by two successive counts over all ranks: if both have as many messages
 * served as sent, and the same number, then none was in flight between them, and all ranks, which
 * send only in answer, are silent. After Mattern, "Algorithms for distributed termination
 * detection", Distributed Computing 2, 1987: the four counter method.
 */
int pace_settle(struct pace *pace, struct error *err)
{
	uint64_t sent = 0, served = 1, before = UINT64_MAX;

	while (sent != served || sent != before) {
		before = sent == served ? sent : UINT64_MAX;
		if (sum_counts(pace, &sent, &served, err) < 0)
			return -1;
	}
	return 0;
}

struct sync_cut pace_begin_cut(struct pace *pace)
{
	struct sync_cut cut;

	pthread_mutex_lock(&pace->lock);
	cut = pace->cut;
	pace->met = cut.completed;
	if (net_rank(pace->net) != 0)
		pace->called = false;
	pthread_mutex_unlock(&pace->lock);
	return cut;
}

void pace_end_cut(struct pace *pace)
{
	pthread_mutex_lock(&pace->lock);
	if (net_rank(pace->net) == 0)
		pace->called = false;
	pthread_mutex_unlock(&pace->lock);
}

size_t pace_progress(struct pace *pace)
{
	size_t progress;

	pthread_mutex_lock(&pace->lock);
	progress = pace->lockstep ? own_steps(pace) : pace->progress;
	pthread_mutex_unlock(&pace->lock);
	return progress;
}
