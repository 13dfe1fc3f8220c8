/*
 * A group's part of the shared memory of its members. Steps are counted for each pair of ranks, by
 * each for the other, so that a channel may serve one group after another: two ranks agree on their
 * common steps, whatever each did with others in between.
 */
#define _GNU_SOURCE /* sched_getcpu, syscall */
#include "runtime/coll/coll_channel.h"

#include <linux/futex.h>
#include <sched.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "runtime/coll/group.h"

/* A waiting rank spins for a few microseconds, unless that keeps an awaited rank from its CPU. It
 * then yields for about the cost of a wake-up, and finally sleeps. */
enum { SPINS = 150 };
static const double YIELD_S = 40e-6, SLEEP_S = 2e-3;
static const double MOVE_S = 1e-3; /* interval between attempts to leave a shared CPU */

/* Bytes of each group in a rank's place. */
enum {
	FIRST = 576 << 10, /* a round of the world's vectors fills half of an L2 cache */
	OTHERS = (NET_REGION_BYTES - FIRST) / (COLL_CHANNELS - 1) & ~4095
};

enum { LINE = 128 }; /* bytes that CPUs fetch together, against false sharing */

/* Progress of a rank, visible to the others of a channel. Only its owner writes it, except
 * `sleepers`. */
struct board {
	/* For each place: twice the number of common steps, plus the half written last. */
	alignas(LINE) _Atomic uint32_t steps[COLL_CHANNEL_RANKS];
	alignas(LINE) _Atomic uint32_t closed[COLL_CHANNEL_RANKS]; /* twice the steps, too */
	alignas(LINE) _Atomic int cpu;		   /* on which the owner last opened or waited */
	alignas(LINE) _Atomic uint32_t generation; /* futex that changes with every advance */
	_Atomic uint32_t sleepers;
	alignas(LINE) uint32_t half; /* from here on, private to the owner */
	bool crowded;		     /* the host has more ranks than CPUs */
	double move_at;		     /* time of the next attempt to leave a shared CPU */
	int count;		     /* length of `ranks`, the last group served */
	int ranks[COLL_CHANNEL_RANKS];
};

_Static_assert(sizeof(struct board) <= COLL_CHANNEL_BOARD, "the board must fit its reserved space");

static int member_place(const struct coll_channel *channel, int member)
{
	return channel->shared->places[channel->group->ranks[member]];
}

static unsigned char *region_at(const struct coll_channel *channel, int place)
{
	unsigned char *bytes = channel->shared->bytes + (size_t)place * NET_REGION_BYTES;
	size_t id = channel->group->id;

	return id == 0 ? bytes : bytes + FIRST + (id - 1) * OTHERS;
}

static struct board *board_at(const struct coll_channel *channel, int place)
{
	return (struct board *)(void *)region_at(channel, place);
}

/* Publishes and returns this rank's CPU. An unchanged value stays in the others' caches. */
static int publish_cpu(const struct coll_channel *channel)
{
	struct board *board = board_at(channel, channel->place);
	int cpu = sched_getcpu();

	if (atomic_load_explicit(&board->cpu, memory_order_relaxed) != cpu)
		atomic_store_explicit(&board->cpu, cpu, memory_order_relaxed);
	return cpu;
}

static long futex(_Atomic uint32_t *word, int operation, uint32_t value,
		  const struct timespec *time)
{
	return syscall(SYS_futex, word, operation, value, time, NULL, 0);
}

/* Condition to wait for: words of some members reach a value. */
struct awaited {
	const struct coll_channel *channel;
	const int *ranks;
	int first, count, modulus;
	bool closed; /* selects the word */
	uint32_t steps;
};

static int awaited_rank(const struct awaited *awaited, int i)
{
	return awaited->ranks[(awaited->first + i) % awaited->modulus];
}

static int awaited_place(const struct awaited *awaited, int i)
{
	return awaited->channel->shared->places[awaited_rank(awaited, i)];
}

/* Number of missing steps; 0 or less: none. */
static int32_t missing(const struct awaited *awaited, int i)
{
	const struct coll_channel *channel = awaited->channel;
	int mine = channel->place, place = awaited_place(awaited, i);
	struct board *board = board_at(channel, place);
	uint32_t word;

	if (place == mine)
		return 0;
	word = atomic_load(awaited->closed ? &board->closed[mine] : &board->steps[mine]);
	return (int32_t)(2 * (channel->start[place] + awaited->steps) - (word & ~1u)) / 2;
}

/* Index of the first member that is late, or -1. */
static int first_late(const struct awaited *awaited)
{
	for (int i = 0; i < awaited->count; i++)
		if (missing(awaited, i) > 0)
			return i;
	return -1;
}

static int report_timeout(const struct awaited *awaited, double waited, struct error *err)
{
	struct net *net = awaited->channel->net;
	int last = 0;

	for (int i = 1; i < awaited->count; i++)
		if (missing(awaited, i) > missing(awaited, last))
			last = i;
	return error_peer(err, "rank %d (%s) made no progress within %s",
			  awaited_rank(awaited, last), net_host(net, awaited_rank(awaited, last)),
			  units_show_seconds(waited).text);
}

/* -1 once a late member is lost. */
static int check_late(const struct awaited *awaited, struct error *err)
{
	for (int i = 0; i < awaited->count; i++)
		if (missing(awaited, i) > 0 &&
		    net_check(awaited->channel->net, awaited_rank(awaited, i), err) < 0)
			return missing(awaited, i) > 0 ? -1 : 0;
	return 0;
}

static void sleep_briefly(const struct awaited *awaited, int i)
{
	const struct timespec time = { .tv_nsec = (long)(SLEEP_S * 1e9) };
	struct board *board = board_at(awaited->channel, awaited_place(awaited, i));
	uint32_t generation;

	atomic_fetch_add(&board->sleepers, 1);
	generation = atomic_load(&board->generation);
	if (missing(awaited, i) > 0)
		futex(&board->generation, FUTEX_WAIT, generation, &time);
	atomic_fetch_sub(&board->sleepers, 1);
}

static int sleep_until(const struct awaited *awaited, double begin, struct error *err)
{
	double timeout = net_timeout(awaited->channel->net);
	int i;

	while ((i = first_late(awaited)) >= 0) {
		sleep_briefly(awaited, i);
		if (check_late(awaited, err) < 0)
			return -1;
		if (clock_now() - begin > timeout && first_late(awaited) >= 0)
			return report_timeout(awaited, timeout, err);
	}
	return 0;
}

static void pause_briefly(void)
{
#ifdef __x86_64__
	__builtin_ia32_pause();
#endif
}

/* True if a late member last ran on `cpu`. */
static bool shares_cpu(const struct awaited *awaited, int cpu)
{
	for (int i = 0; i < awaited->count; i++) {
		struct board *board = board_at(awaited->channel, awaited_place(awaited, i));

		if (atomic_load_explicit(&board->cpu, memory_order_relaxed) == cpu &&
		    missing(awaited, i) > 0)
			return true;
	}
	return false;
}

/* True if all members have arrived. */
static bool spin(const struct awaited *awaited)
{
	for (int i = 0; i < SPINS; i += awaited->count) {
		if (first_late(awaited) < 0)
			return true;
		pause_briefly();
	}
	return false;
}

/*
 * Two ranks that yield to each other stay on one CPU for many milliseconds, but the kernel moves a
 * thread to an idle CPU when it wakes. So a rank that shares a CPU sleeps now and then instead.
 */
static bool should_move(const struct coll_channel *channel, double now)
{
	struct board *board = board_at(channel, channel->place);

	if (board->crowded || now < board->move_at)
		return false;
	board->move_at = now + MOVE_S;
	return true;
}

static int wait_until(const struct awaited *awaited, struct error *err)
{
	bool shared_cpu = shares_cpu(awaited, publish_cpu(awaited->channel));
	double begin;

	if (!shared_cpu && spin(awaited))
		return 0;
	begin = clock_now();
	if (shared_cpu && should_move(awaited->channel, begin))
		return sleep_until(awaited, begin, err);
	while (clock_now() - begin < YIELD_S) {
		sched_yield();
		if (first_late(awaited) < 0)
			return 0;
	}
	return sleep_until(awaited, begin, err);
}

static struct awaited members(const struct coll_channel *channel, int first, int count)
{
	return (struct awaited){ .channel = channel,
				 .ranks = channel->group->ranks,
				 .first = first,
				 .count = count,
				 .modulus = channel->group->count };
}

bool coll_channel_serves(const struct net *net, const struct group *group)
{
	const struct net_shared *shared = net_shared(net);

	if (!shared || shared->count > COLL_CHANNEL_RANKS || group->id >= COLL_CHANNELS)
		return false;
	for (int i = 0; i < group->count; i++)
		if (shared->places[group->ranks[i]] < 0)
			return false;
	return true;
}

static bool is_crowded(int ranks)
{
	cpu_set_t cpus;

	return sched_getaffinity(0, sizeof(cpus), &cpus) == 0 && CPU_COUNT(&cpus) < ranks;
}

/* Waits until members of the previous group have read what would be overwritten. */
static int change_group(struct coll_channel *channel, struct board *board, struct error *err)
{
	const struct group *group = channel->group;
	struct awaited before = { .channel = channel,
				  .ranks = board->ranks,
				  .count = board->count,
				  .modulus = board->count,
				  .closed = true };

	if (board->count && wait_until(&before, err) < 0)
		return -1;
	board->crowded = is_crowded(channel->shared->count);
	board->count = group->count;
	memcpy(board->ranks, group->ranks, (size_t)group->count * sizeof(board->ranks[0]));
	return 0;
}

int coll_channel_open(struct coll_channel *channel, struct net *net, const struct group *group,
		      struct error *err)
{
	struct board *board;

	channel->net = net;
	channel->group = group;
	channel->shared = net_shared(net);
	channel->place = member_place(channel, group->index);
	publish_cpu(channel);
	board = board_at(channel, channel->place);
	for (int place = 0; place < channel->shared->count; place++)
		channel->start[place] =
			atomic_load_explicit(&board->steps[place], memory_order_relaxed) / 2;
	channel->half = board->half ^= 1;
	if (board->count == group->count &&
	    memcmp(board->ranks, group->ranks, (size_t)group->count * sizeof(int)) == 0)
		return 0;
	return change_group(channel, board, err);
}

/* Stores this rank's progress for each other member, and wakes the sleepers. A rank sees the words
 * if it reads the new generation, or registers as a sleeper too late to be woken. */
static void publish(const struct coll_channel *channel, _Atomic uint32_t *words, uint32_t steps,
		    unsigned half)
{
	struct board *board = board_at(channel, channel->place);

	for (int i = 0; i < channel->group->count; i++) {
		int place = member_place(channel, i);
		uint32_t word = 2 * (channel->start[place] + steps) | half;

		if (place != channel->place)
			atomic_store_explicit(&words[place], word, memory_order_release);
	}
	atomic_fetch_add(&board->generation, 1);
	if (atomic_load(&board->sleepers))
		futex(&board->generation, FUTEX_WAKE, INT32_MAX, NULL);
}

void coll_channel_advance(struct coll_channel *channel, uint32_t steps)
{
	publish(channel, board_at(channel, channel->place)->steps, steps, channel->half);
}

void coll_channel_close(struct coll_channel *channel, uint32_t steps)
{
	publish(channel, board_at(channel, channel->place)->closed, steps, 0);
}

unsigned char *coll_channel_bytes(const struct coll_channel *channel, int member)
{
	return region_at(channel, member_place(channel, member)) + COLL_CHANNEL_BOARD;
}

size_t coll_channel_capacity(const struct coll_channel *channel)
{
	return (channel->group->id == 0 ? FIRST : OTHERS) - COLL_CHANNEL_BOARD;
}

int coll_channel_wait(struct coll_channel *channel, int first, int count, uint32_t steps,
		      struct error *err)
{
	struct awaited awaited = members(channel, first, count);

	awaited.steps = steps;
	return wait_until(&awaited, err);
}

int coll_channel_settle(struct coll_channel *channel, struct error *err)
{
	struct awaited awaited = members(channel, 0, channel->group->count);

	awaited.closed = true;
	return wait_until(&awaited, err);
}

/* A member may already be in the next collective, which uses the other half, but not beyond it. */
unsigned coll_channel_half_of(const struct coll_channel *channel, int member)
{
	int place = member_place(channel, member);
	uint32_t word = atomic_load(&board_at(channel, place)->steps[channel->place]);

	return (word & 1) ^ (word / 2 != (channel->start[place] + 1) % (UINT32_MAX / 2 + 1));
}
