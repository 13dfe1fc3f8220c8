/* Names of plans, and their conversion to and from JSON. */
#include "lib/plan/plan.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

static const char *const kind_names[] = {
	[PLAN_RING] = "ring",
	[PLAN_HALVING_DOUBLING] = "halving_doubling",
	[PLAN_TREE] = "tree",
	[PLAN_HIERARCHICAL] = "hierarchical",
	[PLAN_DS_SYNC] = "ds_sync",
	[PLAN_LOCAL_SGD] = "local_sgd",
	[PLAN_DIRECT] = "direct",
	[PLAN_FLAT] = "flat",
	[PLAN_SPANNING_TREE] = "spanning_tree",
};

/* The stored order is: kind, cost_fields, exact_after, mixing_fields, network_fields, schedule. */
static const struct field cost_fields[] = {
	JSON_FIELD(plan, compressed, "compressed"),
	JSON_FIELD(plan, name, "name"),
	JSON_FIELD(plan, step_s, "step_s", .fallback = NAN),
	JSON_FIELD(plan, compute_s, "compute_s", .fallback = NAN),
	JSON_FIELD(plan, comm_s, "comm_s", .fallback = NAN),
	JSON_FIELD(plan, codec_s, "codec_s"),
	JSON_FIELD(plan, factor, "step_factor", .fallback = 1),
	JSON_FIELD(plan, islands, "islands", .optional = true),
	JSON_FIELD(plan, automatic, "automatic", .optional = true),
	{ 0 },
};

static const struct field mixing_fields[] = {
	JSON_FIELD(plan, distance, "consensus_distance", .fallback = NAN),
	JSON_FIELD(plan, contraction_per_s, "contraction_per_s", .fallback = INFINITY),
	JSON_FIELD(plan, bytes_sent, "bytes_sent", .fallback = NAN),
	JSON_FIELD(plan, bottleneck, "bottleneck"),
	{ 0 },
};

static const struct field network_fields[] = {
	JSON_FIELD(cost_measured, alpha_s, "alpha_s"),
	JSON_FIELD(cost_measured, beta_s, "beta_s"),
	JSON_FIELD(cost_measured, ring_beta_s, "ring_beta_s"),
	{ 0 },
};

const char *plan_kind_name(enum plan_kind kind)
{
	return kind_names[kind];
}

double plan_seconds(const struct plan *plan)
{
	return plan->step_s * fmax(plan->factor, 1);
}

bool plan_is_allreduce(const struct plan *plan)
{
	return plan->kind != PLAN_DS_SYNC && plan->kind != PLAN_LOCAL_SGD;
}

double plan_bsp_overlap(double bytes, double bucket_bytes)
{
	return bucket_bytes < bytes ? (1 - bucket_bytes / bytes) * 2 / 3 : 0;
}

void plan_set_compute(struct plan *plan, const struct plan_env *env)
{
	bool sums = plan->kind != PLAN_DS_SYNC || plan->islands;
	double overlap = sums ? env->bsp_overlap : env->ds_overlap;
	double exposed = plan->step_s - plan->compute_s - plan->codec_s;

	exposed = fmin(exposed, fmax(plan->comm_s - overlap * env->compute_s, plan->tail_s));
	plan->compute_s = env->compute_s;
	plan->step_s = plan->compute_s + plan->codec_s + exposed;
}

struct json *plan_json(const struct plan *plan)
{
	struct json *json = json_object_new();

	json_add_text(json, "kind", plan_kind_name(plan->kind));
	fields_add_json(json, cost_fields, plan);
	if (!(plan->factor >= 1))
		json_add_real(json, "step_factor", 1);
	json_add_count(json, "exact_after", (uint64_t)plan->exact_after);
	fields_add_json(json, mixing_fields, plan);
	if (plan->network.beta_s > 0)
		fields_add_json(json, network_fields, &plan->network);
	if (plan->inside.beta_s > 0)
		fields_add_json(json_add_object(json, "inside"), network_fields, &plan->inside);
	json_add(json, "schedule", schedule_json(&plan->schedule));
	if (plan->parents) {
		struct json *parents = json_array_new();

		for (int rank = 0; rank < plan->schedule.world; rank++)
			json_add_count(parents, NULL, (uint64_t)plan->parents[rank]);
		json_add(json, "parents", parents);
	}
	return json;
}

static int kind_from_json(enum plan_kind *out, const struct json *json, struct error *err)
{
	const char *name = json_get_text(json, "kind");

	for (size_t i = 0; name && i < ARRAY_SIZE(kind_names); i++)
		if (strcmp(name, kind_names[i]) == 0) {
			*out = (enum plan_kind)i;
			return 0;
		}
	return error_set(err, "unknown synchronisation plan type '%s'", name ? name : "");
}

static bool is_usable(const struct cost_measured *network)
{
	return network->alpha_s > 0 && network->beta_s > 0 && network->ring_beta_s > 0 &&
	       isfinite(network->alpha_s + network->beta_s + network->ring_beta_s);
}

static struct cost_measured network_from_json(const struct json *json)
{
	struct cost_measured network = { 0 };

	fields_get_json(&network, network_fields, json);
	return is_usable(&network) ? network : (struct cost_measured){ 0 };
}

/* Returns NULL unless all ranks lead to one root. */
static int *parents_from_json(const struct json *json, int world)
{
	SCOPED_FREE int *parents = xcalloc((size_t)world, sizeof(*parents));
	int root = -1;

	for (int rank = 0; rank < world; rank++) {
		uint64_t parent = json_count(json_at(json, (size_t)rank), UINT64_MAX);

		if (parent >= (uint64_t)world)
			return NULL;
		parents[rank] = (int)parent;
		if (parents[rank] == rank)
			root = rank;
	}
	for (int rank = 0; rank < world; rank++)
		for (int at = rank, edges = 0; at != root; at = parents[at])
			if (++edges == world)
				return NULL;
	return TAKE(parents);
}

int plan_from_json(struct plan *out, const struct json *json, struct error *err)
{
	struct plan plan = { 0 };

	if (kind_from_json(&plan.kind, json, err) < 0)
		return -1;
	if (schedule_from_json(&plan.schedule, json_get(json, "schedule"), err) < 0)
		return error_prefix(err, "plan");
	if (plan.kind == PLAN_SPANNING_TREE) {
		plan.parents = parents_from_json(json_get(json, "parents"), plan.schedule.world);
		if (!plan.parents) {
			plan_release(&plan);
			return error_set(err, "plan: 'parents' is not a tree of all ranks");
		}
	}
	fields_get_json(&plan, cost_fields, json);
	fields_get_json(&plan, mixing_fields, json);
	plan.network = network_from_json(json);
	plan.inside = network_from_json(json_get(json, "inside"));
	plan.exact_after = schedule_exact_after(&plan.schedule);
	if (plan.kind == PLAN_HIERARCHICAL)
		plan.exact_after = 1;
	if (!plan.name)
		plan.name = xstrdup("");
	if (!plan.bottleneck)
		plan.bottleneck = xstrdup("");
	*out = plan;
	return 0;
}

bool plan_is_in_given_order(const struct plan *plan)
{
	const struct partition *all = &plan->schedule.phase[0];

	for (int i = 0; i < plan->schedule.world; i++)
		if (all->ranks[i] != i)
			return false;
	return true;
}

const struct plan *plan_best_ring(const struct plan_list *list)
{
	const struct plan *plan = list->plans;

	while (plan->kind != PLAN_RING || plan->compressed || plan->on_request)
		plan++;
	return plan;
}

void plan_copy(struct plan *to, const struct plan *from)
{
	size_t bytes = (size_t)from->schedule.world * sizeof(*from->parents);

	*to = *from;
	if (from->parents)
		to->parents = memcpy(xmalloc(bytes), from->parents, bytes);
	to->name = xstrdup(from->name);
	to->bottleneck = xstrdup(from->bottleneck);
	schedule_copy(&to->schedule, &from->schedule);
}

void plan_release(struct plan *plan)
{
	free(plan->parents);
	free(plan->name);
	free(plan->bottleneck);
	schedule_release(&plan->schedule);
	*plan = (struct plan){ 0 };
}

void plan_list_release(struct plan_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		plan_release(&list->plans[i]);
	free(list->plans);
	*list = (struct plan_list){ 0 };
}
