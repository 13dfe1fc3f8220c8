/* Hosts and racks of a network, derived from its shared segments. */
#include "cmd/report/racks.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "lib/links/topology.h"

/* A host or a rack, with both directions of its link. */
struct node {
	char *name;
	const bool *members;   /* [hosts], borrowed; NULL: a host */
	double bytes_per_s[2]; /* by enum topology_direction; NAN: unknown */
};

struct nodes {
	struct node *all; /* hosts first */
	size_t count, hosts;
};

/* Takes ownership of `name`. */
static struct node *add_node(struct nodes *nodes, char *name, const bool *members)
{
	ARRAY_APPEND(nodes->all, nodes->count, (struct node){ name, members, { NAN, NAN } });
	return &nodes->all[nodes->count - 1];
}

static size_t count_members(const bool *members, size_t hosts)
{
	size_t count = 0;

	for (size_t i = 0; i < hosts; i++)
		count += members[i];
	return count;
}

/* Finds or adds the node. Takes ownership of `name`. */
static struct node *node_of(struct nodes *nodes, char *name, const bool *members)
{
	for (size_t i = 0; i < nodes->count; i++) {
		struct node *node = &nodes->all[i];
		bool same = node->members ? memcmp(node->members, members, nodes->hosts) == 0
					  : members[i] && count_members(members, nodes->hosts) == 1;

		if (same && strcmp(node->name, name) == 0) {
			free(name);
			return node;
		}
	}
	return add_node(nodes, name, members);
}

/* Segments are named NODE.up and NODE.down. A segment with another name, from a hand-written file,
 * counts as the link of its smaller side. */
static void add_segment(struct nodes *nodes, const struct link_segment *segment)
{
	const char *dot = strrchr(segment->name, '.');
	size_t length = strlen(segment->name);
	bool up = count_members(segment->from, nodes->hosts) <=
		  count_members(segment->to, nodes->hosts);
	struct node *node;

	if (dot && (strcmp(dot, ".up") == 0 || strcmp(dot, ".down") == 0)) {
		up = strcmp(dot, ".up") == 0;
		length = (size_t)(dot - segment->name);
	}
	node = node_of(nodes, xstrndup(segment->name, length), up ? segment->from : segment->to);
	node->bytes_per_s[up ? TOPOLOGY_UP : TOPOLOGY_DOWN] = segment->bytes_per_s;
}

static struct json *node_json(const struct node *node, size_t hosts)
{
	struct json *json = json_object_new(), *members;

	/* A probe names the racks that it finds by their members: "{h1,h2}". */
	json_add_text(json, "name", node->members && node->name[0] == '{' ? NULL : node->name);
	json_add_real(json, "up", round(node->bytes_per_s[TOPOLOGY_UP]));
	json_add_real(json, "down", round(node->bytes_per_s[TOPOLOGY_DOWN]));
	if (!node->members)
		return json;
	members = json_add_array(json, "members");
	for (size_t i = 0; i < hosts; i++)
		if (node->members[i])
			json_add_count(members, NULL, i);
	return json;
}

struct json *racks_json(const struct links *links)
{
	struct json *json = json_object_new();
	struct json *hosts = json_add_array(json, "hosts"), *racks = json_add_array(json, "racks");
	struct nodes nodes = { .hosts = links->hosts };

	for (size_t i = 0; i < links->hosts; i++)
		add_node(&nodes, xstrdup(links->names[i]), NULL);
	for (size_t i = 0; i < links->segment_count; i++)
		add_segment(&nodes, &links->segments[i]);
	for (size_t i = 0; i < nodes.count; i++) {
		const struct node *node = &nodes.all[i];

		if (!node->members)
			json_add(hosts, NULL, node_json(node, nodes.hosts));
		else if (count_members(node->members, nodes.hosts) > 0)
			json_add(racks, NULL, node_json(node, nodes.hosts));
		free(node->name);
	}
	free(nodes.all);
	return json;
}
