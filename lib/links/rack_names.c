/* Matches racks by their hosts. */
#include "lib/links/rack_names.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"

/* Returns ".up" or ".down" within the name of a rack's segment; NULL for any other segment. */
static const char *rack_suffix(const struct links *links, const struct link_segment *segment)
{
	const char *dot = strrchr(segment->name, '.');
	SCOPED_FREE char *owner = NULL;

	if (!dot || (strcmp(dot, ".up") != 0 && strcmp(dot, ".down") != 0))
		return NULL;
	owner = xstrndup(segment->name, (size_t)(dot - segment->name));
	return links_find(links, owner) < links->hosts ? NULL : dot;
}

/* `place` [links->hosts] has the index of each host in `named`. */
static const char *given_name(const struct links *links, const struct link_segment *segment,
			      const struct links *named, const size_t *place)
{
	const char *suffix = rack_suffix(links, segment);
	bool up = strcmp(suffix, ".up") == 0;

	for (size_t i = 0; i < named->segment_count; i++) {
		const struct link_segment *other = &named->segments[i];
		const char *direction = rack_suffix(named, other);
		bool same = direction && strcmp(direction, suffix) == 0;

		for (size_t host = 0; same && host < links->hosts; host++)
			same = (up ? segment->from : segment->to)[host] ==
			       (place[host] < named->hosts &&
				(up ? other->from : other->to)[place[host]]);
		if (same)
			return other->name;
	}
	return NULL;
}

static bool has_segment(const struct links *links, const char *name)
{
	for (size_t i = 0; i < links->segment_count; i++)
		if (strcmp(links->segments[i].name, name) == 0)
			return true;
	return false;
}

static char *unused_name(const struct links *links, const struct links *named, const char *suffix)
{
	for (size_t number = 1;; number++) {
		char *name = xasprintf("rack%zu%s", number, suffix);

		if (!has_segment(links, name) && !has_segment(named, name))
			return name;
		free(name);
	}
}

void rack_names_restore(struct links *links, const struct links *named)
{
	SCOPED_FREE size_t *place = xcalloc(links->hosts, sizeof(*place));

	for (size_t host = 0; host < links->hosts; host++)
		place[host] = links_find(named, links->names[host]);
	for (size_t i = 0; i < links->segment_count; i++) {
		struct link_segment *segment = &links->segments[i];
		const char *suffix = rack_suffix(links, segment), *given;
		char *name;

		if (!suffix || strncmp(segment->name, "rack", 4) != 0)
			continue;
		given = given_name(links, segment, named, place);
		if (!given && !has_segment(named, segment->name))
			continue;
		name = given ? xstrdup(given) : unused_name(links, named, suffix);
		free(segment->name);
		segment->name = name;
	}
}

char *rack_names_find(const struct links *links, const struct host_tree *tree, int node)
{
	for (size_t i = 0; i < links->segment_count; i++) {
		const struct link_segment *segment = &links->segments[i];
		const char *dot = strrchr(segment->name, '.');
		const bool *side = dot && strcmp(dot, ".up") == 0 ? segment->from : segment->to;
		bool same = segment->name[0] != '{'; /* a probe names a rack by its hosts */

		for (size_t host = 0; same && host < links->hosts; host++)
			same = side[host] == host_tree_contains(tree, node, (int)host);
		if (same && rack_suffix(links, segment))
			return xstrndup(segment->name, (size_t)(dot - segment->name));
	}
	return NULL;
}
