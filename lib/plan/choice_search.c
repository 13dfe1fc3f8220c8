/* The search of `--auto`: batch shares, sets of hosts, and the choice among their methods. */
#include "lib/plan/choice_search.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_methods.h"
#include "lib/plan/shares.h"

static const double SAFE = 1.05;	/* a safer choice may take this much longer */
static const double FEWER_GAIN = 1.1;	/* required to leave out hosts */
static const double LATE_GAIN = 1.5;	/* likewise, if an earlier search has kept them */
static const double SINGLE_GAIN = 1.2;	/* of some of the hosts, required to prefer them to one */
static const double SHARES_GAIN = 1.15; /* required to change the shares */
static const double NEAR = 4;		/* times faster than the messages to the farthest host */
static const double QUICK_S = 10e-3;	/* exchanges this short start uncompressed */

/* Every rank needs memory for the activations of this share. */
size_t choice_most_share(size_t batch, size_t world)
{
	return numbers_min(slice_pieces(3 * batch, 2 * world), batch);
}

double choice_slowest(const struct choice_env *env, const size_t *shares, const double *equal_s)
{
	double seconds = 0;

	for (int rank = 0; rank < env->world; rank++) {
		double load = shares ? (double)shares[rank] * env->world / (double)env->batch : 1;

		seconds = fmax(seconds, load * equal_s[rank]);
	}
	return seconds;
}

/* Returns the shares, which the caller frees, or NULL for equal shares. */
static size_t *find_shares(const struct choice_env *env)
{
	size_t world = (size_t)env->world, *shares;
	const size_t *current = env->current ? env->current->shares : NULL;
	float *speed, *samples;
	double limit_s;

	if (env->batch < world)
		return NULL;
	shares = xcalloc(world, sizeof(*shares));
	speed = xcalloc(2 * world, sizeof(*speed));
	samples = speed + world;
	for (size_t rank = 0; rank < world; rank++)
		speed[rank] = (float)(1 / fmax(env->compute_s[rank], 1e-9));
	shares_allot(speed, world, env->batch, choice_most_share(env->batch, world), samples);
	for (size_t rank = 0; rank < world; rank++)
		shares[rank] = (size_t)samples[rank];
	free(speed);
	limit_s = SHARES_GAIN * choice_slowest(env, shares, env->compute_s);
	if (current && choice_slowest(env, current, env->compute_s) < limit_s)
		return memcpy(shares, current, world * sizeof(*shares));
	if (choice_slowest(env, NULL, env->compute_s) > limit_s)
		return shares;
	free(shares);
	return NULL;
}

/* Appends the choices for all ranks of `env`. */
static void search_ranks(struct choices *out, const struct choice_env *env)
{
	size_t first = out->count, bytes = (size_t)env->world * sizeof(size_t);
	SCOPED_FREE size_t *shares = find_shares(env);

	choice_methods(out, env, choice_slowest(env, shares, env->compute_s));
	for (size_t i = first; i < out->count && shares; i++) {
		struct choice *choice = &out->entries[i];
		char *summary = xasprintf("%s" CHOICE_SHARES_TEXT, choice->summary);

		choice->shares = memcpy(xmalloc(bytes), shares, bytes);
		free(choice->summary);
		choice->summary = summary;
	}
}

/* Index of the safest choice that is nearly as fast as any. They are in the order of levels. */
static size_t safest(const struct choices *choices, const struct choice_env *env)
{
	const struct choice *entries = choices->entries, *best = entries;
	size_t i = 0;

	for (size_t k = 1; k < choices->count; k++)
		if (choice_time(&entries[k], env) < choice_time(best, env))
			best = &entries[k];
	while (choice_time(&entries[i], env) > SAFE * choice_time(best, env) &&
	       !choice_is_needless(best, &entries[i]))
		i++;
	return i;
}

static void name_hosts(struct choice *choice, const struct choice_env *env, size_t hosts, int host)
{
	char *summary = hosts == 1 ? xasprintf("%s alone", env->links->names[host])
				   : xasprintf("%zu hosts, %s", hosts, choice->summary);

	free(choice->summary);
	choice->summary = summary;
}

/* Converts the shares of the kept ranks into shares of all ranks. */
static void spread_shares(struct choice *choice)
{
	size_t *kept = choice->shares, next = 0;

	choice->shares = xcalloc((size_t)choice->world, sizeof(*choice->shares));
	for (int rank = 0; rank < choice->world; rank++)
		if (choice->keeps[rank])
			choice->shares[rank] = kept[next++];
	free(kept);
}

/* Finds the best choice on the hosts that are `kept` [hosts]. Returns the number of their ranks. */
static int search_hosts(struct choice *out, const struct choice_env *env, const bool *kept)
{
	SCOPED_FREE int *host_of = xcalloc((size_t)env->world, sizeof(*host_of));
	SCOPED_FREE double *compute_s = xcalloc((size_t)env->world, sizeof(*compute_s));
	bool *keeps = xcalloc((size_t)env->world, sizeof(*keeps));
	struct choice_env fewer = *env;
	SCOPED(choices_release) struct choices found = { 0 };
	size_t hosts = 0;

	fewer.world = 0;
	for (int rank = 0; rank < env->world; rank++) {
		keeps[rank] = kept[env->host_of[rank]];
		host_of[fewer.world] = env->host_of[rank];
		compute_s[fewer.world] = env->compute_s[rank];
		fewer.world += keeps[rank];
	}
	for (int rank = 0; rank < fewer.world; rank++)
		compute_s[rank] *= (double)env->world / fewer.world;
	for (size_t host = 0; host < env->links->hosts; host++)
		hosts += kept[host];
	fewer.host_of = host_of;
	fewer.compute_s = compute_s;
	fewer.current = NULL;
	if (hosts == 1) { /* such a run is plain bsp */
		fewer.most = CHOICE_EXACT;
		fewer.batch = 0;
	}
	search_ranks(&found, &fewer);
	choice_copy(out, &found.entries[safest(&found, &fewer)]);
	name_hosts(out, env, hosts, host_of[0]);
	out->keeps = keeps;
	out->world = env->world;
	out->most = env->most;
	if (out->shares)
		spread_shares(out);
	return fewer.world;
}

/* Sets speed[hosts] to the steps per second of each host alone; 0: it has no rank. */
static void host_speeds(double *speed, const struct choice_env *env)
{
	for (int rank = 0; rank < env->world; rank++)
		speed[env->host_of[rank]] += 1 / fmax(env->world * env->compute_s[rank], 1e-9);
}

/* Time that the messages between two different hosts take. */
static double pair_seconds(const struct choice_env *env, const double *rates, size_t host,
			   size_t other)
{
	const struct links *links = env->links;
	double rate =
		fmin(rates[links_cell(links, host, other)], rates[links_cell(links, other, host)]);

	return fmax(links_pair(links, host, other)->rtt_s, 0) + fmax(env->bytes / 8 / rate, 0);
}

/* Adds `times` the messages with `other` to seconds[classes]. For the members of its own class,
 * that is the time of a pair of different hosts, too. */
static void add_messages(double *seconds, const struct choice_env *env, const double *rates,
			 const struct host_classes *classes, size_t other, double times)
{
	for (size_t i = 0; i < classes->count; i++) {
		const struct host_class *entry = &classes->entries[i];
		size_t host = entry->first == other ? entry->second : entry->first;

		if (host != other)
			seconds[links_class(env->links, host)] +=
				times * pair_seconds(env, rates, host, other);
	}
}

/* Lists the hosts with ranks in the order in which to drop them: each is the host that contributes
 * least for the time that its messages to the remaining hosts take. Caller frees. */
static size_t *drop_order(const struct choice_env *env, const double *speed, size_t count)
{
	const struct links *links = env->links;
	SCOPED_FREE double *rates = links_rates(links);
	SCOPED_FREE double *seconds = xcalloc(links->classes, sizeof(*seconds));
	SCOPED(host_classes_release) struct host_classes classes = host_classes_new(links);
	size_t *order = xcalloc(count, sizeof(*order)), filled = 0;

	for (size_t host = 0; host < links->hosts; host++)
		if (speed[host] > 0) {
			host_classes_add(&classes, host);
			order[filled++] = host;
		}
	for (size_t i = 0; i < count; i++)
		add_messages(seconds, env, rates, &classes, order[i], 1);
	for (size_t i = 0; i < classes.count; i++) { /* a host sends nothing to itself */
		const struct host_class *entry = &classes.entries[i];

		if (entry->count > 1)
			seconds[links_class(links, entry->first)] -=
				pair_seconds(env, rates, entry->first, entry->second);
	}
	for (size_t i = 0; i < count; i++) {
		size_t worst = i, host;
		double most = -1;

		for (size_t k = i; k < count; k++) {
			double cost = seconds[links_class(links, order[k])] / speed[order[k]];

			if (cost >= most * (1 - 1e-9)) { /* ties go to the last host */
				most = cost;
				worst = k;
			}
		}
		host = order[worst];
		memmove(order + i + 1, order + i, (worst - i) * sizeof(*order));
		order[i] = host;
		add_messages(seconds, env, rates, &classes, host, -1);
	}
	return order;
}

/* Replaces *best if the hosts that are `kept` have enough ranks, and are faster. */
static void try_hosts(struct choice *best, const struct choice_env *env, const bool *kept)
{
	SCOPED(choice_release) struct choice choice = { 0 };

	if (search_hosts(&choice, env, kept) < env->fewest ||
	    (best->world && choice_time(best, env) <= choice_time(&choice, env)))
		return;
	choice_release(best);
	choice_copy(best, &choice);
}

/* Drops the costliest host again and again, and prices every set that is an eighth smaller than
 * the last. Sets *several to the best with more than one host, if there is one. */
static void drop_hosts(struct choice *several, const struct choice_env *env, const double *speed,
		       double to_beat_s)
{
	size_t hosts = 0, priced, *order, dropped = 0;
	SCOPED_FREE bool *kept = xcalloc(env->links->hosts, sizeof(*kept));
	double total = 0;

	for (size_t host = 0; host < env->links->hosts; host++) {
		hosts += kept[host] = speed[host] > 0;
		total += speed[host];
	}
	order = drop_order(env, speed, hosts);
	for (priced = hosts; --hosts > 1;) {
		size_t host = order[dropped++];

		kept[host] = false;
		total -= speed[host];
		if (1 / total > to_beat_s)
			break;
		if (8 * hosts > 7 * priced)
			continue;
		priced = hosts;
		try_hosts(several, env, kept);
	}
	free(order);
}

/* Prices the hosts that are much nearer to `centre` than the farthest is, such as its rack. The
 * order of drop_hosts can miss them if the hosts' speeds differ. */
static void keep_near(struct choice *several, const struct choice_env *env, const double *speed,
		      size_t centre)
{
	size_t hosts = env->links->hosts, near = 0;
	SCOPED_FREE double *rates = links_rates(env->links);
	double farthest = 0;
	SCOPED_FREE bool *kept = xcalloc(hosts, sizeof(*kept));

	for (size_t host = 0; host < hosts; host++)
		if (speed[host] > 0 && host != centre)
			farthest = fmax(farthest, pair_seconds(env, rates, centre, host));
	for (size_t host = 0; host < hosts; host++)
		near += kept[host] = host == centre ||
				     (speed[host] > 0 &&
				      NEAR * pair_seconds(env, rates, centre, host) < farthest);
	if (near > 1)
		try_hosts(several, env, kept);
}

/* Appends the best choice on fewer hosts, and on one host. Returns the step time of that host. */
static double search_fewer(struct choices *out, const struct choice_env *env, double to_beat_s)
{
	SCOPED_FREE double *speed = xcalloc(env->links->hosts, sizeof(*speed));
	SCOPED_FREE bool *kept = xcalloc(env->links->hosts, sizeof(*kept));
	SCOPED(choice_release) struct choice single = { 0 }, several = { 0 };
	size_t fastest = 0;
	int ranks;

	host_speeds(speed, env);
	for (size_t host = 0; host < env->links->hosts; host++)
		if (speed[host] > SHARES_GAIN * speed[fastest])
			fastest = host;
	kept[fastest] = true;
	ranks = search_hosts(&single, env, kept);
	if (env->fewest > 0 && ranks < env->world) {
		drop_hosts(&several, env, speed, to_beat_s);
		keep_near(&several, env, speed, fastest);
		if (ranks >= env->fewest)
			choices_add(out, &single);
		if (several.world && !env->is_last)
			choices_add(out, &several);
	}
	return single.step_s;
}

static int by_time(const void *left, const void *right)
{
	const struct choice *a = left, *b = right;
	double difference = choice_seconds(a) - choice_seconds(b);

	return difference != 0 ? (difference > 0) - (difference < 0)
			       : (int)a->level - (int)b->level;
}

static void put_first(struct choices *choices, size_t chosen)
{
	struct choice first = choices->entries[chosen];

	choices->entries[chosen] = choices->entries[0];
	choices->entries[0] = first;
	qsort(choices->entries + 1, choices->count - 1, sizeof(first), by_time);
}

/* Only the exchange can be predicted, and weights are not averaged on a guess. */
static void search_untimed(struct choices *out, const struct choice_env *env)
{
	choice_methods(out, env, NAN);
	put_first(out, out->entries[0].step_s < QUICK_S ? 0 : safest(out, env));
	for (struct choice *choice = out->entries; choice < out->entries + out->count; choice++)
		choice->step_s = choice->compute_s = choice->exact_s = choice->single_s = NAN;
}

void choice_search(struct choices *out, const struct choice_env *given)
{
	struct choice_env env = *given;
	size_t chosen, all;
	double to_beat_s, single_s;

	*out = (struct choices){ 0 };
	env.slowdown = fmax(env.slowdown, 1);
	if (!env.compute_s) {
		search_untimed(out, &env);
		return;
	}
	search_ranks(out, &env);
	chosen = safest(out, &env);
	all = out->count;
	to_beat_s = choice_weighed(&out->entries[chosen], &env) /
		    (env.revises ? LATE_GAIN : FEWER_GAIN);
	single_s = search_fewer(out, &env, to_beat_s);
	for (size_t i = 0; i < out->count; i++) {
		struct choice *choice = &out->entries[i];

		choice->single_s = single_s;
		choice->exact_s = out->entries[0].exact_s;
		if (i < all)
			continue;
		free(choice->why);
		choice->why = xstrdup(out->entries[0].why);
		if (env.steps_left > 0) /* the state travels as in an exact sum */
			choice->pause_s +=
				(env.restart_s + out->entries[0].comm_s) / env.steps_left;
		if (choice_time(choice, &env) < to_beat_s) {
			to_beat_s = choice_time(choice, &env) / SINGLE_GAIN;
			chosen = i;
		}
	}
	put_first(out, chosen);
}
