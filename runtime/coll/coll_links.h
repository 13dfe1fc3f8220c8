/* Measures the links between the hosts of a group in a fraction of a second, on its own net. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_LINKS_H
#define DSTRAIN_RUNTIME_COLL_COLL_LINKS_H

struct error;
struct group;
struct links;
struct net;

#define COLL_LINKS_BUDGET_S 0.3 /* suits links from 10 Mbit/s */

/*
 * A collective, for a time when the net is otherwise idle. `links` comes from links_init, and
 * host_of[rank] indexes its hosts. The first member on each host measures, and receives the same
 * round-trip times, rates and segments (lib/links/timings.h); other members' links are unchanged.
 * Nothing is measured within a host, or for a host without a member.
 *
 * Aims to take `budget_s`, which must be equal on all members, but needs about five round trips,
 * and takes longer on a busy CPU. A host sends at most 12 MiB, which net_bytes counts as payload.
 * Fails only if the net fails.
 */
int coll_links(struct net *net, const struct group *world, const int *host_of, double budget_s,
	       struct links *links, struct error *err);

#endif
