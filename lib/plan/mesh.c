/* Searches the numbers of stages and replicas, and the order of the ranks. */
#include "lib/plan/mesh.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/plan/mesh_cost.h"
#include "lib/plan/plan_draft.h"
#include "lib/plan/plan_search.h"
#include "lib/system/clock.h"

/* Shapes whose order is searched: all in a small world, otherwise the most promising. */
enum { SMALL_WORLD = 12, SEARCHED = 4 };

/* Exceeds any step time, so that a mesh that fits beats all others. */
static const double UNFIT_S = 1e12;
/* Weight of the ranks' mean load, which guides the search while the slowest rank is unchanged. */
static const double GUIDE = 1e-3;

struct candidate {
	struct mesh_shape shape;
	int *order; /* [world] */
	double score;
};

struct planner {
	const struct mesh_env *env;
	struct plan_draft draft;
	struct mesh_trial trial;
	int *starts[4]; /* orders from which a search may start, the preferred one first */
	size_t start_count;
	struct candidate *candidates;
	size_t count;
};

static double score_of(const struct mesh *mesh)
{
	return mesh->missing_bytes > 0 ? UNFIT_S + mesh->missing_bytes * 1e3 : mesh->step_s;
}

static double score_order(void *arg, const int *order)
{
	struct mesh_trial *trial = arg;
	const struct mesh *mesh = &trial->mesh;
	double load_s = 0;

	mesh_try(trial, order, false);
	for (size_t i = 0; i < mesh_count(mesh); i++)
		load_s += mesh->ranks[i].compute_s + mesh->ranks[i].transfer_s;
	return score_of(mesh) + GUIDE * load_s / (double)mesh_count(mesh);
}

static double speed_of(const struct mesh_env *env, int rank)
{
	return env->links->machines[env->host_of[rank]].block_flops_per_s /
	       (env->slowdown ? env->slowdown[rank] : 1);
}

static double memory_of(const struct mesh_env *env, int rank)
{
	const struct link_host *machine = &env->links->machines[env->host_of[rank]];

	return fmin(fmin(machine->memory_bytes, machine->rank_memory_bytes),
		    machine->gpu_memory_bytes);
}

/* Adds a copy of `from` as a start. With a `key`, it is sorted stably by descending keys. */
static void add_start(struct planner *planner, const int *from,
		      double (*key)(const struct mesh_env *env, int rank))
{
	const struct mesh_env *env = planner->env;
	int *order = planner->starts[planner->start_count++] = xcalloc(env->world, sizeof(*order));

	for (size_t i = 0; i < env->world; i++) {
		size_t at = i;

		for (; key && at > 0 && key(env, order[at - 1]) < key(env, from[i]); at--)
			order[at] = order[at - 1];
		order[at] = from[i];
	}
}

static void find_starts(struct planner *planner)
{
	const struct mesh_env *env = planner->env;
	const int *ring = planner->draft.orders[ORDER_BEST].ranks;

	add_start(planner, planner->draft.orders[ORDER_MAJOR].ranks, NULL);
	for (size_t i = 0; env->order && i < env->world; i++)
		planner->starts[0][i] = (int)env->order[i];
	if (env->order)
		return;
	add_start(planner, ring, NULL);
	add_start(planner, ring, speed_of);
	add_start(planner, ring, memory_of);
}

/* Keeps the earlier order unless the other is clearly better. */
static void consider(struct planner *planner, struct candidate *candidate, const int *order)
{
	double score = score_order(&planner->trial, order);

	if (score * (score < UNFIT_S ? PLAN_TIE : 1) >= candidate->score)
		return;
	candidate->score = score;
	memcpy(candidate->order, order, planner->env->world * sizeof(*order));
}

static void add_shape(struct planner *planner, size_t stages, size_t replicas)
{
	const struct mesh_env *env = planner->env;
	struct candidate *candidate;

	if (env->uses_all && stages * replicas * env->members < env->world)
		return;
	planner->candidates = xgrow(planner->candidates, planner->count, sizeof(*candidate));
	candidate = &planner->candidates[planner->count++];
	*candidate =
		(struct candidate){ .shape = { .replicas = replicas,
					       .stages = stages,
					       .sizes = xcalloc(stages, sizeof(struct mesh_size)) },
				    .order = xcalloc(env->world, sizeof(int)),
				    .score = INFINITY };
	env->describe(env->arg, &candidate->shape);
	planner->trial.shape = &candidate->shape;
	for (size_t i = 0; i < planner->start_count; i++)
		consider(planner, candidate, planner->starts[i]);
}

/* Fewer replicas are tried in steps of a quarter. */
static void add_shapes(struct planner *planner)
{
	const struct mesh_env *env = planner->env;
	size_t last = env->stages ? env->stages : env->blocks + 1;

	for (size_t stages = env->stages ? env->stages : 1; stages <= last; stages++) {
		size_t replicas = env->world / (stages * env->members);

		if (replicas > env->most_replicas)
			replicas = env->most_replicas;
		while (replicas > 0 && stages <= env->blocks + 1) {
			add_shape(planner, stages, replicas);
			replicas = env->leaves_out ? replicas * 3 / 4 : 0;
		}
	}
}

/* Ties go to fewer stages, and then to more replicas. */
static int by_score(const void *left, const void *right)
{
	const struct candidate *a = left, *b = right;

	if (a->score != b->score)
		return a->score < b->score ? -1 : 1;
	if (a->shape.stages != b->shape.stages)
		return a->shape.stages < b->shape.stages ? -1 : 1;
	return a->shape.replicas > b->shape.replicas ? -1 : 1;
}

static void search_order(struct planner *planner, struct candidate *candidate, double deadline)
{
	const struct mesh_env *env = planner->env;
	struct plan_search search = { .order = xcalloc(env->world, sizeof(int)),
				      .world = (int)env->world,
				      .ring = true,
				      .seconds = score_order,
				      .arg = &planner->trial,
				      .seed = env->seed,
				      .deadline = deadline };

	planner->trial.shape = &candidate->shape;
	for (size_t i = 0; i < env->world; i++) /* the search leaves two ranks alone */
		search.order[i] = candidate->order[env->world == 2 ? 1 - i : i];
	plan_search_run(&search);
	consider(planner, candidate, search.order);
	free(search.order);
}

static void search_orders(struct planner *planner)
{
	const struct mesh_env *env = planner->env;
	size_t count =
		env->world > SMALL_WORLD && planner->count > SEARCHED ? SEARCHED : planner->count;

	for (size_t i = 0; i < count && !env->order; i++) {
		double now = clock_now();

		search_order(planner, &planner->candidates[i],
			     now + (planner->draft.deadline - now) / (double)(count - i));
	}
}

static void mesh_release(struct mesh *mesh)
{
	free(mesh->blocks);
	free(mesh->ranks);
}

/* Adds a copy of `mesh`, unless the list has a better one with as many stages. */
static void keep_best(struct mesh_list *list, const struct mesh *mesh)
{
	size_t i = 0;
	struct mesh *to;

	while (i < list->count && list->meshes[i].stages != mesh->stages)
		i++;
	if (i < list->count && score_of(&list->meshes[i]) <= score_of(mesh))
		return;
	if (i < list->count)
		mesh_release(&list->meshes[i]);
	else
		list->meshes = xgrow(list->meshes, list->count++, sizeof(*list->meshes));
	to = &list->meshes[i];
	*to = *mesh;
	to->blocks = xcalloc(mesh->stages, sizeof(*to->blocks));
	to->ranks = xcalloc(mesh_count(mesh), sizeof(*to->ranks));
	memcpy(to->blocks, mesh->blocks, mesh->stages * sizeof(*to->blocks));
	memcpy(to->ranks, mesh->ranks, mesh_count(mesh) * sizeof(*to->ranks));
}

static int by_step(const void *left, const void *right)
{
	const struct mesh *a = left, *b = right;

	if (score_of(a) != score_of(b))
		return score_of(a) < score_of(b) ? -1 : 1;
	return a->stages < b->stages ? -1 : 1;
}

/* In a large world, only the most promising shapes get the flow model, and they alone are listed.
 */
static void list_meshes(struct mesh_list *out, struct planner *planner)
{
	size_t count = planner->env->world > SMALL_WORLD && planner->count > 4 * SEARCHED
			       ? 4 * SEARCHED
			       : planner->count;

	for (size_t i = 0; i < count; i++) {
		planner->trial.shape = &planner->candidates[i].shape;
		mesh_try(&planner->trial, planner->candidates[i].order, true);
		keep_best(out, &planner->trial.mesh);
	}
	qsort(out->meshes, out->count, sizeof(*out->meshes), by_step);
}

void mesh_plan(struct mesh_list *out, const struct mesh_env *env)
{
	struct plan_env ring = { .links = env->links,
				 .host_of = env->host_of,
				 .world = (int)env->world,
				 .bytes = env->message_bytes * (double)env->world,
				 .codec = env->codec,
				 .search_s = env->search_s,
				 .seed = env->seed };
	struct planner planner = { .env = env };
	struct plan_list unused;

	*out = (struct mesh_list){ 0 };
	plan_draft_begin(&planner.draft, &ring, &unused);
	mesh_trial_init(&planner.trial, env, &planner.draft.cost);
	find_starts(&planner);
	add_shapes(&planner);
	if (planner.count > 0) {
		qsort(planner.candidates, planner.count, sizeof(*planner.candidates), by_score);
		search_orders(&planner);
		list_meshes(out, &planner);
	}
	for (size_t i = 0; i < planner.count; i++) {
		free(planner.candidates[i].shape.sizes);
		free(planner.candidates[i].order);
	}
	for (size_t i = 0; i < planner.start_count; i++)
		free(planner.starts[i]);
	free(planner.candidates);
	mesh_trial_release(&planner.trial);
	plan_draft_release(&planner.draft);
}

void mesh_list_release(struct mesh_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		mesh_release(&list->meshes[i]);
	free(list->meshes);
	*list = (struct mesh_list){ 0 };
}
