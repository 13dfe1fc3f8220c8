/* Derives links from a tree of racks and hosts. */
#include "lib/links/topology.h"

#include <math.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/system/log.h"

static bool is_in(const struct topology *t, int node, int ancestor)
{
	while (node != TOPOLOGY_CORE && node != ancestor)
		node = t->nodes[node].parent;
	return node == ancestor;
}

/* Sum of the delays on the way up to the first rack that also has `other`. */
static double climb(const struct topology *t, int node, int other)
{
	double delay_s = 0;

	for (; node != TOPOLOGY_CORE && !is_in(t, other, node); node = t->nodes[node].parent)
		delay_s += t->nodes[node].delay_s;
	return delay_s;
}

static void set_delays(const struct topology *t, struct links *out, const int *nodes)
{
	SCOPED(host_classes_release) struct host_classes all = host_classes_new(out);

	for (size_t h = 0; t->has_delay && h < out->hosts; h++)
		host_classes_add(&all, h);
	for (size_t a = 0; a < all.count; a++)
		for (size_t b = 0; b < all.count; b++) {
			size_t i = all.entries[a].first, j;
			struct link_pair *pair;

			if (host_classes_pairs(&all, a, b, &j) == 0)
				continue;
			pair = links_pair(out, i, j);
			pair->rtt_s =
				2 * (climb(t, nodes[i], nodes[j]) + climb(t, nodes[j], nodes[i]));
			pair->rtt_min_s = pair->rtt_s;
		}
}

static void add_segment(const struct topology *t, struct links *out, const int *hosts, int node,
			enum topology_direction way)
{
	const struct topology_node *n = &t->nodes[node];
	SCOPED_FREE char *name = xasprintf("%s.%s", n->name, topology_direction_names[way]);
	struct link_segment *segment = links_add_segment(out, name, n->bytes_per_s[way]);
	bool *inside = way == TOPOLOGY_UP ? segment->from : segment->to;
	bool *outside = way == TOPOLOGY_UP ? segment->to : segment->from;

	memset(outside, true, out->hosts);
	for (size_t i = 0; i < out->hosts; i++)
		if (n->is_rack ? is_in(t, hosts[i], node) : hosts[i] == node) {
			inside[i] = true;
			outside[i] = false;
		}
}

/* Adds segments of the hosts, then of the racks; `numbers` [nodes][ways] receive their numbers. */
static void add_segments(const struct topology *t, struct links *out, const int *hosts,
			 size_t (*numbers)[2])
{
	for (size_t i = 0; i < 2 * t->count; i++) {
		size_t node = i % t->count;
		const struct topology_node *n = &t->nodes[node];

		if (n->is_rack != (i >= t->count))
			continue;
		for (enum topology_direction way = TOPOLOGY_UP; way <= TOPOLOGY_DOWN; way++) {
			if (isnan(n->bytes_per_s[way]) && !n->changes[way])
				continue;
			numbers[node][way] = out->segment_count;
			add_segment(t, out, hosts, (int)node, way);
		}
	}
}

static void make_script(const struct topology *t, struct links_script *script, size_t (*numbers)[2])
{
	size_t host = 0;

	*script = (struct links_script){
		.events = xcalloc(t->change_count, sizeof(*script->events)),
		.count = t->change_count,
		.repeat_s = t->change_count ? t->repeat_s : 0,
		.slots = t->has_slots ? xcalloc(t->hosts, sizeof(*script->slots)) : NULL,
	};
	for (size_t i = 0; i < t->change_count; i++) {
		const struct topology_change *change = &t->changes[i];

		script->events[i] =
			(struct links_event){ change->at_s, numbers[change->node][change->way],
					      change->bytes_per_s };
	}
	for (size_t i = 0; script->slots && i < t->count; i++)
		if (!t->nodes[i].is_rack)
			script->slots[host++] = t->nodes[i].slots;
}

static void warn_extras(const struct topology *t)
{
	static const char *const names[] = { "jitter", "loss", "nat", "the link of 'ctl'" };
	static atomic_flag warned = ATOMIC_FLAG_INIT; /* a command loads its file several times */
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < TOPOLOGY_EXTRAS; i++)
		if (t->has_extra[i])
			buf_addf(&list, "%s%s", list.length ? ", " : "", names[i]);
	if (list.length && !atomic_flag_test_and_set(&warned))
		log_warn("emulation and planning use only the rates and delays of a topology file; "
			 "ignoring %s",
			 buf_text(&list));
}

static bool is_same_rate(double a, double b)
{
	return a == b || (isnan(a) && isnan(b));
}

static bool is_same_class(const struct topology_node *a, const struct topology_node *b)
{
	return a->parent == b->parent && a->delay_s == b->delay_s &&
	       is_same_rate(a->bytes_per_s[TOPOLOGY_UP], b->bytes_per_s[TOPOLOGY_UP]) &&
	       is_same_rate(a->bytes_per_s[TOPOLOGY_DOWN], b->bytes_per_s[TOPOLOGY_DOWN]);
}

int topology_classify(struct topology *topology, struct error *err)
{
	size_t *first = xcalloc(topology->hosts, sizeof(*first)),
	       count = 0; /* node of each class */

	for (size_t i = 0; i < topology->count; i++) {
		struct topology_node *node = &topology->nodes[i];

		if (node->is_rack)
			continue;
		while (node->host_class < count &&
		       !is_same_class(node, &topology->nodes[first[node->host_class]]))
			node->host_class++;
		if (node->host_class == count)
			first[count++] = i;
	}
	free(first);
	topology->has_classes = true;
	if (count <= LINKS_HOSTS)
		return 0;
	return error_set(err,
			 "the hosts have %zu different combinations of rack, rates and delay; "
			 "the limit is %d",
			 count, LINKS_HOSTS);
}

void topology_links(const struct topology *topology, struct links *out, struct links_script *script)
{
	size_t(*numbers)[2] = xcalloc(topology->count, sizeof(*numbers));
	SCOPED_FREE const char **names = xcalloc(topology->hosts, sizeof(*names));
	SCOPED_FREE int *hosts = xcalloc(topology->hosts, sizeof(*hosts));
	SCOPED_FREE size_t *class_of = xcalloc(topology->hosts, sizeof(*class_of));
	size_t count = 0;

	for (size_t i = 0; i < topology->count; i++)
		if (!topology->nodes[i].is_rack) {
			names[count] = topology->nodes[i].name;
			class_of[count] = topology->nodes[i].host_class;
			hosts[count++] = (int)i;
		}
	links_init_classes(out, names, count, topology->has_classes ? class_of : NULL);
	add_segments(topology, out, hosts, numbers);
	set_delays(topology, out, hosts);
	warn_extras(topology);
	if (script)
		make_script(topology, script, numbers);
	free(numbers);
}
