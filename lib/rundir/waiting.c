/* Advice for runs whose ranks mostly wait. */
#include "lib/rundir/waiting.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/plan/choice_search.h"
#include "lib/protocol/control.h"

#define FIRST_S	   5.0 /* minimum length of the first interval */
#define MOSTLY	   0.5 /* fraction of a step */
#define LEAST_GAIN 1.3

enum { LEAST_STEPS = 3 };

/* Sums over the interval. */
struct waiting_rank {
	double step_s, busy_s, comm_s, bytes, samples;
	double speed; /* most samples per busy second in any step */
};

struct waiting {
	uint32_t world;
	double length_s; /* minimum length of the interval; 0: the first one has not begun */
	bool complete;
	double steps;
	double slowest_s;	    /* sum over the steps of the longest busy time of any rank */
	struct waiting_rank *ranks; /* [world] */
};

struct waiting *waiting_new(uint32_t world)
{
	struct waiting *waiting = xcalloc(1, sizeof(*waiting));

	waiting->world = world;
	waiting->ranks = xcalloc(world, sizeof(*waiting->ranks));
	return waiting;
}

void waiting_free(struct waiting *waiting)
{
	if (waiting)
		free(waiting->ranks);
	free(waiting);
}

/* The steps of the other ranks include their wait for this rank's evaluations and checkpoints. */
static double shortest_s(const struct waiting *waiting)
{
	double least = INFINITY;

	for (uint32_t i = 0; i < waiting->world; i++)
		least = fmin(least, waiting->ranks[i].step_s);
	return least;
}

static void begin_interval(struct waiting *waiting)
{
	memset(waiting->ranks, 0, waiting->world * sizeof(*waiting->ranks));
	*waiting = (struct waiting){ .world = waiting->world,
				     .length_s = fmax(2 * waiting->length_s, FIRST_S),
				     .ranks = waiting->ranks };
}

/* Intervals end with a step that communicates, so that they cover whole periods of the strategy.
 * The first period is a warm-up. */
bool waiting_add(struct waiting *waiting, const struct control_step *parts)
{
	bool communicated = false;
	double slowest_s = 0;

	if (waiting->complete)
		begin_interval(waiting);
	for (uint32_t i = 0; i < waiting->world; i++) {
		struct waiting_rank *rank = &waiting->ranks[i];
		double busy_s = fmax(parts[i].step_s - parts[i].exposed_comm_s, 0);

		rank->step_s += parts[i].step_s;
		rank->busy_s += busy_s;
		rank->comm_s += parts[i].comm_s;
		rank->bytes += (double)parts[i].traffic.payload;
		rank->samples += (double)parts[i].count;
		if (busy_s > 0)
			rank->speed = fmax(rank->speed, (double)parts[i].count / busy_s);
		slowest_s = fmax(slowest_s, busy_s);
		communicated |= parts[i].traffic.payload > 0;
	}
	waiting->steps++;
	waiting->slowest_s += slowest_s;
	if (communicated && waiting->length_s == 0)
		begin_interval(waiting);
	waiting->complete = communicated && waiting->steps >= LEAST_STEPS &&
			    shortest_s(waiting) >= waiting->length_s;
	return waiting->complete;
}

/* The rank with the shortest communication time has waited least for the others. */
static double inferred_rate(const struct waiting *waiting)
{
	double bytes = 0, comm_s = INFINITY;

	for (uint32_t i = 0; i < waiting->world; i++) {
		bytes = fmax(bytes, waiting->ranks[i].bytes);
		comm_s = fmin(comm_s, waiting->ranks[i].comm_s);
	}
	return bytes / fmax(comm_s, fmax(shortest_s(waiting) - waiting->slowest_s, 1e-9));
}

/* Gives every host an uplink and a downlink of this rate, without latency. */
static void init_equal_links(struct links *links, size_t hosts, double bytes_per_s)
{
	SCOPED_FREE const char **names = xcalloc(hosts, sizeof(*names));

	for (size_t h = 0; h < hosts; h++)
		names[h] = "host";
	links_init(links, names, hosts);
	for (size_t h = 0; h < hosts; h++) {
		struct link_segment *up, *down;

		links_add_segment(links, "up", bytes_per_s);
		down = links_add_segment(links, "down", bytes_per_s);
		up = down - 1;
		up->from[h] = down->to[h] = true;
		for (size_t other = 0; other < hosts; other++)
			if (other != h) {
				up->to[other] = down->from[other] = true;
				*links_pair(links, h, other) =
					(struct link_pair){ .bytes_per_s = bytes_per_s };
			}
	}
}

/* Returns each rank's busy time per step, scaled to an equal share of the batch: the mean, or that
 * of its `fastest` step. Caller frees. */
static double *compute_times(const struct waiting *waiting, bool fastest)
{
	double *times = xcalloc(waiting->world, sizeof(*times)), equal = 0;

	for (uint32_t i = 0; i < waiting->world; i++)
		equal += waiting->ranks[i].samples / waiting->world;
	for (uint32_t i = 0; i < waiting->world; i++) {
		const struct waiting_rank *rank = &waiting->ranks[i];

		times[i] = rank->busy_s / waiting->steps *
			   (rank->samples > 0 ? equal / rank->samples : 1);
		if (fastest && rank->speed > 0)
			times[i] = equal / waiting->steps / rank->speed;
	}
	return times;
}

/* Traffic disturbs the computation, which `plan` and `--auto` time without any. The fastest step is
 * closest to their estimate, but a script's steps may differ in their work. */
static void search(struct choices *out, const struct waiting *waiting, struct choice_env env,
		   bool slow_links)
{
	SCOPED_FREE double *compute_s = compute_times(waiting, slow_links && !env.is_command);
	SCOPED(links_release) struct links equal = { 0 };

	if (!env.links) {
		init_equal_links(&equal, (size_t)env.host_of[env.world - 1] + 1,
				 inferred_rate(waiting));
		env.links = &equal;
	}
	env.compute_s = compute_s;
	choice_search(out, &env);
}

char *waiting_advice(const struct waiting *waiting, const struct choice_env *env)
{
	double total_s = shortest_s(waiting), step_s = total_s / waiting->steps;
	double network = 1 - waiting->slowest_s / total_s, idle = 1, percent;
	bool slow_links = network > MOSTLY;
	SCOPED_FREE char *gain = NULL;
	SCOPED(choices_release) struct choices choices = { 0 };

	for (uint32_t i = 0; i < waiting->world; i++)
		idle -= waiting->ranks[i].busy_s / total_s / waiting->world;
	if (idle <= MOSTLY)
		return NULL;
	percent = round(100 * (slow_links ? network : idle));
	search(&choices, waiting, *env, slow_links);
	/* Known links limit the gain: any further waiting has another cause, such as busy CPUs. */
	if (env->links)
		step_s = fmin(step_s, waiting->slowest_s / waiting->steps +
					      choices_baseline(&choices)->comm_s);
	if (!slow_links)
		choices.entries[0].single_s = NAN;
	/* Nothing saves more time than the ranks have waited. */
	if (slow_links || choices.entries[0].shares)
		gain = choice_speedup(&choices.entries[0], step_s, LEAST_GAIN,
				      100 / (100 - percent));
	if (gain && slow_links)
		return xasprintf("ranks spend %s%.0f %% of their time waiting for the network; %s",
				 percent > 99 ? "over " : "", fmin(percent, 99), gain);
	if (gain)
		return xasprintf("ranks spend %.0f %% of their time waiting, as some compute "
				 "more slowly; %s by giving those smaller shares of the batch",
				 percent, gain);
	return NULL;
}
