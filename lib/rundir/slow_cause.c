/* Finds the host or link that slows the steps of a run. */
#include "lib/rundir/slow_cause.h"

#include <math.h>
#include <stdbool.h>
#include <string.h>

#include "lib/base/buf.h"

/* Fractions of the excess time that identify a cause. A step may cross a link many times, so that
 * the delay of one message is only a small part of it. */
#define COMPUTE_PART 0.5
#define QUEUE_PART   0.05

#define SIMILAR 0.25 /* least delay of another slow link, relative to the longest */

static double compute_of(const struct slow_rank *rank)
{
	return rank->steps > 0 ? rank->compute_s / rank->steps : NAN;
}

static bool computes_slowly(const struct slow_steps *steps, uint32_t rank)
{
	return compute_of(&steps->ranks[rank]) - steps->expected_compute_s >=
	       COMPUTE_PART * steps->excess_s;
}

/* Returns false if computation is not the cause. */
static bool blame_host(const struct slow_steps *steps, struct buf *out)
{
	uint32_t slowest = steps->world;
	bool others = false;

	for (uint32_t i = 0; i < steps->world; i++)
		if (computes_slowly(steps, i) &&
		    (slowest == steps->world ||
		     compute_of(&steps->ranks[i]) > compute_of(&steps->ranks[slowest])))
			slowest = i;
	if (slowest == steps->world)
		return false;
	for (uint32_t i = 0; i < steps->world; i++)
		others |= computes_slowly(steps, i) &&
			  strcmp(steps->hosts[i], steps->hosts[slowest]) != 0;
	buf_addf(out, "'%s' %s slowly (%.3g s per step instead of %.3g s)", steps->hosts[slowest],
		 others ? "and other hosts compute" : "computes",
		 compute_of(&steps->ranks[slowest]), steps->expected_compute_s);
	return true;
}

/* True if all links with a delay of at least `least_s` begin or end at `host`. */
static bool is_on_all_links(const struct slow_steps *steps, const char *host, double least_s)
{
	for (uint32_t i = 0; i < steps->world; i++)
		if (steps->ranks[i].queued_s >= least_s && strcmp(steps->hosts[i], host) != 0 &&
		    strcmp(steps->hosts[steps->ranks[i].queued_from], host) != 0)
			return false;
	return true;
}

/* Returns false if no link is the cause. */
static bool blame_link(const struct slow_steps *steps, struct buf *out)
{
	const struct slow_rank *worst = steps->ranks;
	const char *from, *to;
	bool at_sender, at_receiver;

	for (uint32_t i = 1; i < steps->world; i++)
		if (steps->ranks[i].queued_s > worst->queued_s)
			worst = &steps->ranks[i];
	if (worst->queued_s < QUEUE_PART * steps->excess_s)
		return false;
	from = steps->hosts[worst->queued_from];
	to = steps->hosts[worst - steps->ranks];
	at_sender = is_on_all_links(steps, from, SIMILAR * worst->queued_s);
	at_receiver = is_on_all_links(steps, to, SIMILAR * worst->queued_s);
	if (at_sender != at_receiver)
		buf_addf(out, "the link of '%s' is slow", at_sender ? from : to);
	else if (at_sender)
		buf_addf(out, "the link from '%s' to '%s' is slow", from, to);
	else
		buf_addf(out, "several links are slow, especially from '%s' to '%s'", from, to);
	buf_addf(out, " (messages queue for up to %.2g s)", worst->queued_s);
	return true;
}

void slow_cause(const struct slow_steps *steps, struct buf *out)
{
	if (!blame_host(steps, out) && !blame_link(steps, out))
		buf_addf(out, "ranks are waiting for each other, but no single host or link is "
			      "slow; measure the links with `dstrain probe`");
}
