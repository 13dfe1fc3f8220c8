/* The network of a run and its plan, from links.json and plan.json. */
#include "cmd/report/network.h"

#include <math.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/plan_label.h"
#include "cmd/report/series.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"
#include "lib/links/links_relay.h"
#include "lib/links/segment_index.h"
#include "lib/links/topology.h"
#include "lib/plan/groups.h"
#include "lib/plan/plan.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/gossip/ds_schedule.h"

enum { HOSTS_SHOWN = 64, CANDIDATES_SHOWN = 8 };
enum { PHASES_SHOWN = 8, RANKS_SHOWN = 256 };

/* A host or a rack, with both directions of its link. */
struct node {
	char *name;
	const bool *members;   /* [hosts], borrowed; NULL: a host */
	double bytes_per_s[2]; /* by enum topology_direction; NAN: unknown */
	bool is_branch;	       /* of the tree of hosts */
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

/* Marks the segments of a branch, or adds a node if it has none. Fills and borrows `members`. */
static void add_branch(struct nodes *nodes, const struct host_tree *tree, int branch, bool *members)
{
	bool found = false;

	for (size_t host = 0; host < nodes->hosts; host++)
		members[host] = host_tree_contains(tree, branch, (int)host);
	for (size_t i = nodes->hosts; i < nodes->count; i++)
		if (memcmp(nodes->all[i].members, members, nodes->hosts) == 0)
			found = nodes->all[i].is_branch = true;
	if (!found)
		add_node(nodes, xstrdup("{}"), members)->is_branch = true;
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
	json_add_bool(json, "in_tree",
		      node->is_branch || count_members(node->members, hosts) == 1 ||
			      count_members(node->members, hosts) == hosts);
	members = json_add_array(json, "members");
	for (size_t i = 0; i < hosts; i++)
		if (node->members[i])
			json_add_count(members, NULL, i);
	return json;
}

/*
 * Returns an object with the arrays "hosts" and "racks". Each element has a name (null for a rack
 * that only a probe found) and the rates up and down of its link in bytes per second (null:
 * unknown). A rack, which may contain other racks, also lists its members as indices into "hosts",
 * and has in_tree, which is false for a segment that the tree of hosts does not contain.
 * Caller frees.
 */
static struct json *racks_json(const struct links *links)
{
	struct json *json = json_object_new();
	struct json *hosts = json_add_array(json, "hosts"), *racks = json_add_array(json, "racks");
	struct nodes nodes = { .hosts = links->hosts };
	SCOPED(host_tree_release) struct host_tree tree = host_tree_new(links);
	SCOPED_FREE bool *members =
		xcalloc((size_t)(tree.count - tree.root) * links->hosts, sizeof(*members));

	for (size_t i = 0; i < links->hosts; i++)
		add_node(&nodes, xstrdup(links->names[i]), NULL);
	for (size_t i = 0; i < links->segment_count; i++)
		if (!link_is_relay(&links->segments[i]))
			add_segment(&nodes, &links->segments[i]);
	for (int n = tree.root + 1; n < tree.count; n++)
		add_branch(&nodes, &tree, n, members + (size_t)(n - tree.root) * links->hosts);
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

/* Lowest known rate from `width` consecutive hosts to as many others; NAN: none is
 * known. */
static double slowest_between(const struct links *links, const double *rates, size_t from,
			      size_t to, size_t width)
{
	double slowest = NAN;

	for (size_t i = from; i < from + width && i < links->hosts; i++)
		for (size_t k = to; k < to + width && k < links->hosts; k++)
			if (i != k && isfinite(rates[i * links->hosts + k]))
				slowest = fmin(slowest, rates[i * links->hosts + k]);
	return slowest;
}

static struct json *bandwidth_json(const struct links *links)
{
	struct json *json = json_object_new(), *names = json_add_array(json, "hosts"), *rows;
	SCOPED_FREE double *rates = links_rates(links);
	size_t width = (links->hosts + HOSTS_SHOWN - 1) / HOSTS_SHOWN;

	json_add_count(json, "together", width);
	rows = json_add_array(json, "bytes_per_s");
	for (size_t from = 0; from < links->hosts; from += width) {
		struct json *row = json_add_array(rows, NULL);

		json_add_text(names, NULL, links->names[from]);
		for (size_t to = 0; to < links->hosts; to += width)
			series_add_number(row, slowest_between(links, rates, from, to, width));
	}
	return json;
}

void network_add_links(struct json *to, const char *dir)
{
	SCOPED_JSON struct json *json = run_file_json(dir, RUNDIR_LINKS);
	SCOPED(links_release) struct links links = { 0 }, sorted = { 0 };

	if (json && links_from_json(&links, json, IGNORE_ERROR) == 0) {
		host_tree_sort_links(&sorted, &links);
		json_add(to, "network", bandwidth_json(&sorted));
		json_add(to, "topology", racks_json(&links));
	}
}

/* Adds the name of a plan as `dstrain plan` shows it. */
static void add_label(struct json *to, const struct json *plan)
{
	SCOPED_FREE char *label = plan_label(json_get_text_or(plan, "name", "unknown"));

	json_add_text(to, "name", label);
}

struct json *network_plan_json(const struct json *plan)
{
	struct json *json, *shown;
	const struct json *candidates = json_get(plan, "candidates");

	/* A strategy that takes only the links or the order does not follow the plan. */
	if (!json_get_text(plan, "name") || json_get(plan, "strategy"))
		return NULL;
	json = json_object_new();
	add_label(json, plan);
	json_add_text(json, "bottleneck", json_get_text(plan, "bottleneck"));
	shown = json_add_array(json, "candidates");
	for (size_t i = 0; i < json_size(candidates) && i < CANDIDATES_SHOWN; i++) {
		struct json *candidate = json_add_object(shown, NULL);

		add_label(candidate, json_at(candidates, i));
		json_add_real(candidate, "step_s",
			      json_get_real(json_at(candidates, i), "step_s", NAN));
	}
	return json;
}

/* Adds a phase with all the steps that repeat it, unless an earlier step has added it. */
static void add_phase(struct json *phases, const struct schedule *schedule, int phase)
{
	SCOPED_JSON struct json *steps = json_array_new();
	struct json *json;

	for (int i = 0; i < schedule->phases; i++)
		if (partition_equal(&schedule->phase[i], &schedule->phase[phase]))
			json_add_count(steps, NULL, (uint64_t)i + 1);
	if (json_count(json_at(steps, 0), 0) <= (uint64_t)phase)
		return;
	json = json_add_object(phases, NULL);
	json_add(json, "groups", partition_json(&schedule->phase[phase]));
	json_add(json, "steps", TAKE(steps));
}

static struct json *cycle_json(const struct schedule *schedule, bool hierarchical, bool adapts)
{
	struct json *json = json_object_new(), *phases = json_array_new();

	for (int i = 0; i < schedule->phases && json_size(phases) < PHASES_SHOWN; i++)
		add_phase(phases, schedule, i);
	json_add_count(json, "world", (uint64_t)schedule->world);
	json_add_count(json, "period", (uint64_t)schedule->phases);
	json_add_bool(json, "hierarchical", hierarchical);
	json_add_bool(json, "adapts", adapts);
	json_add(json, "phases", phases);
	return json;
}

/* Rebuilds the schedule of ds_sync as the ranks did, because only a planned one is stored. */
static struct json *ds_sync_json(const struct settings *recipe, const struct plan *plan, int world)
{
	static const struct opt options[] = {
		{ "schedule", OPT_CHOICE, offsetof(struct ds_schedule_params, kind), "planned",
		  .choices = ds_schedule_names },
		{ "radix", OPT_COUNTS, offsetof(struct ds_schedule_params, radix), "", .min = 2,
		  .max = RANKS_SHOWN },
		{ "group", OPT_COUNT, offsetof(struct ds_schedule_params, group), "2", .min = 2,
		  .max = RANKS_SHOWN },
		{ 0 }
	};
	SCOPED(partition_release) struct partition all = partition_flat(world, NULL);
	const struct group group = { .ranks = all.ranks, .count = world };
	const struct sync_env env = { .world = &group, .plan = plan };
	struct ds_schedule_params params = { 0 };
	SCOPED(ds_schedule_release) struct ds_schedule schedule = { 0 };
	/* opt_read marks the keys that it uses. */
	SCOPED(settings_release) struct settings given = settings_clone(recipe), resolved = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };
	struct json *json = NULL;

	opt_read(options, &given, "sync", &params, &resolved, &problems);
	if (!problems.count && ds_schedule_init(&schedule, &params, &env, IGNORE_ERROR) == 0 &&
	    schedule.fixed.phases &&
	    (schedule.planned || !recipe_is(recipe, "sync.order", "planned")))
		json = cycle_json(&schedule.fixed, false,
				  schedule.planned && !recipe_is(recipe, "sync.replan", "0"));
	free(params.radix.values);
	return json;
}

struct json *phases_json(const struct settings *recipe, const struct json *stored, int world)
{
	SCOPED(plan_release) struct plan plan = { 0 };
	bool planned;

	if (world < 2 || world > RANKS_SHOWN)
		return NULL;
	planned = stored && plan_from_json(&plan, stored, IGNORE_ERROR) == 0;
	if (recipe_is(recipe, "sync.strategy", "ds_sync"))
		return ds_sync_json(recipe, planned ? &plan : NULL, world);
	if (planned && plan.kind == PLAN_HIERARCHICAL)
		return cycle_json(&plan.schedule, true, false);
	return NULL;
}
