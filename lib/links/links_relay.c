/* Represents relayed pairs of hosts as segments. */
#include "lib/links/links_relay.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"

bool link_is_relay(const struct link_segment *segment)
{
	const char *name = segment->name;

	return strncmp(name, "relay", 5) == 0 && !name[5 + strspn(name + 5, "0123456789")];
}

static bool has_direct_pair(const struct link_segment *segment, const bool *relayed, size_t hosts)
{
	for (size_t i = 0; i < hosts * hosts; i++)
		if (!relayed[i] && link_crosses(segment, i / hosts, i % hosts))
			return true;
	return false;
}

static bool have_same_peers(const bool *relayed, size_t hosts, size_t a, size_t b)
{
	for (size_t k = 0; k < hosts; k++)
		if (k != a && k != b && relayed[a * hosts + k] != relayed[b * hosts + k])
			return false;
	return true;
}

/* A segment leads from a set of hosts to a set of hosts, so only the hosts that need the relay for
 * the same peers can share one. */
static void add_relay(struct links *links, const bool *relayed, size_t first, double bytes_per_s)
{
	size_t hosts = links->hosts;
	SCOPED_FREE char *name =
		links_relay(links) ? xasprintf("relay%zu", first + 1) : xstrdup("relay");
	struct link_segment *segment = links_add_segment(links, name, bytes_per_s);

	for (size_t from = 0; from < hosts; from++) {
		segment->from[from] = have_same_peers(relayed, hosts, first, from);
		for (size_t to = 0; segment->from[from] && to < hosts; to++)
			segment->to[to] |= relayed[from * hosts + to];
	}
}

void links_set_relayed(struct links *links, const bool *relayed)
{
	size_t hosts = links->hosts, count = 0;
	SCOPED_FREE double *rates = xcalloc(hosts * hosts, sizeof(*rates));
	double bytes_per_s;

	for (size_t i = 0; i < hosts * hosts; i++) {
		double rate = relayed[i] ? links_rate(links, i / hosts, i % hosts) : NAN;

		if (!isnan(rate))
			rates[count++] = rate;
	}
	if (count == 0)
		return;
	bytes_per_s = numbers_median(rates, count);
	for (size_t s = links->segment_count; s-- > 0;)
		if (!has_direct_pair(&links->segments[s], relayed, hosts))
			links_drop_segment(links, s);
	for (size_t i = 0; i < hosts * hosts; i++) {
		if (!relayed[i])
			continue;
		links_pair(links, i / hosts, i % hosts)->bytes_per_s = bytes_per_s;
		if (!links_is_relayed(links, i / hosts, i % hosts))
			add_relay(links, relayed, i / hosts, bytes_per_s);
	}
}

bool links_is_relayed(const struct links *links, size_t from, size_t to)
{
	for (size_t s = 0; s < links->segment_count; s++)
		if (link_crosses(&links->segments[s], from, to) &&
		    link_is_relay(&links->segments[s]))
			return true;
	return false;
}

const struct link_segment *links_relay(const struct links *links)
{
	for (size_t s = 0; s < links->segment_count; s++)
		if (link_is_relay(&links->segments[s]))
			return &links->segments[s];
	return NULL;
}
