/* Derives segments from the rates of pairs. */
#include "lib/links/sharing.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"

static void add_direction(struct links *links, const struct host_tree *tree, int node,
			  const char *owner, bool up)
{
	SCOPED_FREE char *name = xasprintf("%s.%s", owner, up ? "up" : "down");
	struct link_segment *segment = links_add_segment(links, name, NAN);
	const int *members = tree->order + tree->nodes[node].first;

	for (size_t host = 0; host < links->hosts; host++) {
		bool inside = host_tree_contains(tree, node, (int)host);

		segment->from[host] = inside == up;
		segment->to[host] = inside != up;
		for (int i = 0; i < tree->nodes[node].count && !inside; i++) {
			const struct link_pair *pair = up ? links_pair(links, members[i], host)
							  : links_pair(links, host, members[i]);

			segment->bytes_per_s = fmax(segment->bytes_per_s, pair->bytes_per_s);
		}
	}
	if (!isfinite(segment->bytes_per_s))
		links_drop_segment(links, links->segment_count - 1);
}

bool sharing_assume(struct links *links)
{
	SCOPED(host_tree_release) struct host_tree tree = host_tree_new(links);

	/* A segment would give a rate to the pairs that have none. */
	if (!links_have_all_rates(links))
		return false;
	for (int node = 0; node < tree.count; node++) {
		SCOPED_FREE char *owner = NULL;

		if (node == tree.root)
			continue;
		owner = node < tree.root ? xstrdup(links->names[node])
					 : xasprintf("rack%d", node - tree.root);
		add_direction(links, &tree, node, owner, true);
		add_direction(links, &tree, node, owner, false);
	}
	return true;
}
