/* Describes a job to the mesh planner, and records its choice. */
#include "cmd/planning/mesh_layout.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/links/links.h"
#include "lib/plan/mesh.h"
#include "lib/plan/plan.h"
#include "runtime/backend/calibrate.h"
#include "runtime/gpu/device.h"
#include "runtime/job/job_fit.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_stages.h"
#include "runtime/model/stage.h"
#include "runtime/transport/transport.h"

/* Speeds of a rank that was not measured. They only weigh computation against transfers. */
static const double CPU_FLOPS_PER_S = 5e10, GPU_FLOPS_PER_S = 1e13;

struct planner {
	const struct mesh_request *request;
	const struct job *job;
	struct links links; /* with a speed for each host */
	struct mesh_env env;
	double *slowdown;
	bool on_gpus;
	bool timed; /* the speeds were measured */
	int status; /* of `describe`, with `err` */
	struct error *err;
};

/* Builds the outline of a part of a job whose layout has been decided. */
static int build_part(struct model **out, const struct job *job, const struct job_load *load,
		      const struct position *position, struct error *err)
{
	struct model_env env = load->model_env;
	size_t samples = job_rank_batch(job, position->count[AXIS_REPLICA]);

	job_set_batch(job, samples, &env);
	env.part = job_model_part(job, position);
	env.part.in_flight = stages_in_flight(env.part.stage, env.part.stages,
					      (samples + env.max_batch - 1) / env.max_batch);
	return job_model_new(out, job, &env, err);
}

int mesh_layout_slowest_part(struct model **out, const struct job_load *load,
			     const struct json *layout, struct error *err)
{
	struct position position = { .index = { [AXIS_STAGE] = json_get_count(
							layout, "slowest_exchange", 0) },
				     .count = { json_get_count(layout, "replicas", 1),
						json_get_count(layout, "stages", 1),
						json_get_count(layout, "tensor", 1) } };

	return build_part(out, &load->job, load, &position, err);
}

/* Frozen weights are counted for each rank, although replicas on one host share them. */
static struct mesh_bytes bytes_of(const struct planner *planner, const struct job *job,
				  const struct model *model, const struct position *position)
{
	struct memory_env env = { *position, planner->on_gpus, planner->request->elastic };
	struct job_memory memory = job_memory(job, model, &env);

	return (struct mesh_bytes){ .host = memory.host + (planner->on_gpus ? 0 : memory.frozen),
				    .gpu = memory.gpu,
				    .exchanged = (double)model_count(model) * sizeof(float) };
}

/* Returns the size of a stage with `blocks` blocks. `job` has the shape's number of stages. */
static struct mesh_bytes size_stage(struct planner *planner, struct job job,
				    const struct mesh_shape *shape, size_t stage, size_t blocks)
{
	struct position position = { .index = { [AXIS_STAGE] = stage },
				     .count = { shape->replicas, shape->stages,
						planner->env.members } };
	size_t *cuts = xcalloc(shape->stages, sizeof(*cuts)), left = planner->env.blocks;
	struct mesh_bytes bytes = { 0 };
	struct model *model = NULL;

	for (size_t i = 0; i < shape->stages; i++)
		left -= cuts[i] = i == stage ? blocks : i > 0;
	cuts[stage == 0 && shape->stages > 1] += left;
	job.parallel.blocks = (struct opt_counts){ 0 };
	if (shape->stages > 1)
		job.parallel.blocks = (struct opt_counts){ .values = cuts, .count = shape->stages };
	if (planner->status == 0)
		planner->status =
			build_part(&model, &job, planner->request->load, &position, planner->err);
	if (model)
		bytes = bytes_of(planner, &job, model, &position);
	model_free(model);
	free(cuts);
	return bytes;
}

/* Returns a + factor * (b - c). */
static struct mesh_bytes extend(struct mesh_bytes a, double factor, struct mesh_bytes b,
				struct mesh_bytes c)
{
	return (struct mesh_bytes){ a.host + factor * (b.host - c.host),
				    a.gpu + factor * (b.gpu - c.gpu),
				    a.exchanged + factor * (b.exchanged - c.exchanged) };
}

/* Draws a line through the sizes of a stage with an equal share of the blocks and one more. */
static struct mesh_size fit_stage(struct planner *planner, const struct job *job,
				  const struct mesh_shape *shape, size_t stage)
{
	size_t blocks = planner->env.blocks, most = blocks - (shape->stages - 1) + (stage > 0);
	size_t fewest = shape->stages == 1 ? blocks : stage > 0;
	size_t high = numbers_min(blocks / shape->stages + 1, most);
	struct mesh_bytes none = { 0 }, upper, lower;
	struct mesh_size size = { 0 };

	high = high < fewest ? fewest : high;
	size.fixed = upper = size_stage(planner, *job, shape, stage, high);
	if (high == fewest && high < most)
		upper = size_stage(planner, *job, shape, stage, ++high);
	else if (high == fewest)
		return size;
	else
		size.fixed = size_stage(planner, *job, shape, stage, high - 1);
	lower = size.fixed;
	size.per_block = extend(none, 1, upper, lower);
	size.fixed = extend(upper, -(double)high, upper, lower);
	return size;
}

/* The stages between the second and the last differ only in their micro-batches in flight. */
static void describe(void *arg, struct mesh_shape *shape)
{
	struct planner *planner = arg;
	struct job job = *planner->job;
	size_t stages = shape->stages, samples, fewest, most;
	struct mesh_size *sizes = shape->sizes;

	job.parallel.stages = xasprintf("%zu", stages);
	job.parallel.order = (struct opt_counts){ 0 };
	samples = job_rank_batch(&job, shape->replicas);
	shape->micro_batches = (samples - 1) / job_part_batch(&job, samples) + 1;
	shape->samples = (double)samples / (double)shape->micro_batches;
	most = shape->in_flight = stages_in_flight(stages > 1, stages, shape->micro_batches);
	fewest = stages_in_flight(stages - 1, stages, shape->micro_batches);
	for (size_t stage = 0; stage < stages; stage++)
		if (stage < 2 || stage == stages - 1)
			sizes[stage] = fit_stage(planner, &job, shape, stage);
	for (size_t stage = 2; stage + 1 < stages; stage++) {
		const struct mesh_size *first = &sizes[1], *last = &sizes[stages - 1];
		size_t fewer = most - stages_in_flight(stage, stages, shape->micro_batches);
		double way = fewer ? (double)fewer / (double)(most - fewest) : 0;

		sizes[stage].fixed = extend(first->fixed, way, last->fixed, first->fixed);
		sizes[stage].per_block =
			extend(first->per_block, way, last->per_block, first->per_block);
	}
	free(job.parallel.stages);
}

static int describe_model(struct planner *planner, struct error *err)
{
	struct job_load *load = planner->request->load;
	const struct job *job = planner->job;
	struct mesh_env *env = &planner->env;
	struct model *model;
	double floats;

	if (job_load_build(load, planner->request->world, &model, err) < 0)
		return -1;
	if (!model)
		return error_set(err, "cannot place the model, because the recipe is invalid");
	env->blocks = model_blocks(model);
	env->head_flops = model_flops(model);
	if (env->blocks > 0) {
		env->block_flops = stage_flops(model).blocks / (double)env->blocks;
		env->head_flops -= stage_flops(model).blocks;
		floats = (double)(stage_width(model) * load->model_env.labels);
		env->sum_bytes = floats * sizeof(float);
		env->message_bytes = floats * (job->parallel.wire == PARALLEL_WIRE_BF16 ? 2 : 4);
	}
	env->period = fmax(recipe_real(&load->resolved, "sync.period", 1), 1);
	if (job_strategy(job)->only_sums)
		env->overlap = plan_bsp_overlap((double)model_count(model) * sizeof(float),
						(double)job->sync_params.bucket_bytes);
	if (job_compresses(job))
		calibrate_codec(&env->codec, job, model, load->steps, 1);
	model_free(model);
	return 0;
}

/* Hosts that were not timed count as the slowest of the others. */
static void complete_speeds(struct planner *planner, const struct link_host *here)
{
	struct links *links = &planner->links;
	double slowest = NAN;

	for (size_t h = 0; h < links->hosts; h++)
		slowest = fmin(slowest, links->machines[h].block_flops_per_s);
	planner->timed = !isnan(slowest) || (here && !isnan(here->block_flops_per_s));
	for (size_t h = 0; h < links->hosts; h++) {
		struct link_host *machine = &links->machines[h];

		if (isnan(slowest) && planner->timed) {
			machine->block_flops_per_s = here->block_flops_per_s;
			machine->head_flops_per_s = here->head_flops_per_s;
		}
		if (isnan(machine->block_flops_per_s))
			machine->block_flops_per_s =
				planner->timed
					? slowest
					: (planner->on_gpus ? GPU_FLOPS_PER_S : CPU_FLOPS_PER_S);
		if (isnan(machine->head_flops_per_s))
			machine->head_flops_per_s = machine->block_flops_per_s;
	}
}

/* Reduces the limit of each process by the address space that it reserves. */
static void reserve_memory(struct planner *planner)
{
	const struct mesh_request *request = planner->request;

	for (size_t h = 0; h < planner->links.hosts; h++) {
		size_t ranks = 0;

		for (size_t rank = 0; rank < request->world; rank++)
			ranks += (size_t)request->host_of[rank] == h;
		if (PART_AS(&planner->job->transport, struct transport)->threads)
			ranks = 1; /* job_fit checks the sum */
		planner->links.machines[h].rank_memory_bytes -=
			job_fit_reserved(planner->job, ranks) + request->load->sample_bytes;
	}
}

static int describe_hosts(struct planner *planner, struct error *err)
{
	const struct mesh_request *request = planner->request;
	const struct job *job = planner->job;
	struct plan_env unit = { .links = request->links,
				 .world = (int)request->world,
				 .compute_s = 1 };
	struct job faulty = *job;
	struct link_host here;
	bool measures = request->ranks_here > 0;

	links_copy(&planner->links, request->links);
	planner->on_gpus = PART_AS(&job->device, struct device)->needs_gpus;
	for (size_t h = 0; h < planner->links.hosts; h++) {
		planner->on_gpus |= !isnan(planner->links.machines[h].gpu_memory_bytes) &&
				    PART_AS(&job->device, struct device)->has_gpus;
		measures &= isnan(planner->links.machines[h].block_flops_per_s);
	}
	if (measures &&
	    calibrate_host(&here, job, &request->load->model_env, request->ranks_here, err) < 0)
		return -1;
	complete_speeds(planner, measures ? &here : NULL);
	reserve_memory(planner);
	faulty.fault = *request->faults;
	faulty.fault.compute_s = 0;
	planner->env.slowdown = planner->slowdown = calibrate_ranks(&unit, &faulty);
	return 0;
}

static void add_seconds(struct json *to, const char *key, const struct planner *planner,
			double seconds)
{
	const struct links *links = &planner->links;
	bool has_rates = links->hosts == 1 || links_slowest(links, 0) < links->hosts;

	json_add_real(to, key, planner->timed && has_rates ? seconds : NAN);
}

/* Returns the number that each rank has once the spare ones are left out; those have SIZE_MAX. */
static size_t *number_ranks(const struct mesh *mesh, size_t world)
{
	size_t *numbers = xcalloc(world, sizeof(*numbers)), next = 0;

	for (size_t i = 0; i < mesh_count(mesh); i++)
		numbers[mesh->ranks[i].rank] = 1;
	for (size_t rank = 0; rank < world; rank++)
		numbers[rank] = numbers[rank] ? next++ : SIZE_MAX;
	return numbers;
}

static struct json *rank_json(const struct planner *planner, const struct mesh *mesh, size_t place,
			      size_t number)
{
	const struct mesh_rank *rank = &mesh->ranks[place];
	size_t host = (size_t)planner->env.host_of[rank->rank], cell = place / mesh->members;
	size_t stage = cell % mesh->stages, first = 0;
	struct json *json = json_object_new();

	for (size_t i = 1; i < (stage ? stage : mesh->stages); i++)
		first += mesh->blocks[i];
	json_add_count(json, "rank", number);
	json_add_text(json, "host", planner->links.names[host]);
	json_add_count(json, "replica", cell / mesh->stages);
	json_add_count(json, "stage", stage);
	json_add_count(json, "member", place % mesh->members);
	json_add_count(json, "first_block", first);
	json_add_count(json, "blocks", mesh->blocks[stage]);
	json_add_real(json, "memory_bytes", round(rank->bytes.host));
	json_add_real(json, "host_memory_bytes", planner->links.machines[host].memory_bytes);
	if (planner->on_gpus)
		json_add_real(json, "gpu_memory_bytes", round(rank->bytes.gpu));
	add_seconds(json, "compute_s", planner, rank->compute_s);
	add_seconds(json, "transfer_s", planner, rank->transfer_s);
	return json;
}

static void add_ranks(struct json *layout, const struct planner *planner, const struct mesh *mesh)
{
	SCOPED_FREE size_t *numbers = number_ranks(mesh, planner->env.world);
	struct json *order = json_add_array(layout, "order");
	struct json *ranks = json_add_array(layout, "ranks");
	struct json *spare = json_add_array(layout, "spare");

	for (size_t i = 0; i < mesh_count(mesh); i++) {
		json_add_count(order, NULL, numbers[mesh->ranks[i].rank]);
		json_add(ranks, NULL, rank_json(planner, mesh, i, numbers[mesh->ranks[i].rank]));
	}
	for (size_t rank = 0; rank < planner->env.world; rank++)
		if (numbers[rank] == SIZE_MAX)
			json_add_text(spare, NULL,
				      planner->links.names[planner->env.host_of[rank]]);
}

static struct json *shape_json(const struct planner *planner, const struct mesh *mesh)
{
	struct json *json = json_object_new();

	json_add_count(json, "stages", mesh->stages);
	json_add_count(json, "replicas", mesh->replicas);
	json_add_count(json, "tensor", mesh->members);
	json_add_count(json, "micro_batches", mesh->micro_batches);
	json_add_counts(json, "blocks", mesh->blocks, mesh->stages);
	add_seconds(json, "step_s", planner, mesh->step_s);
	add_seconds(json, "bubble_s", planner, mesh->bubble_s);
	add_seconds(json, "exchange_s", planner, mesh->exchange_s);
	json_add_real(json, "missing_bytes", ceil(mesh->missing_bytes));
	return json;
}

static struct json *layout_json(const struct planner *planner, const struct mesh_list *list)
{
	const struct mesh *mesh = &list->meshes[0];
	struct json *layout = shape_json(planner, mesh), *others = json_array_new();

	json_add_count(layout, "slowest_exchange", mesh->slowest / mesh->members);
	add_ranks(layout, planner, mesh);
	for (size_t i = 0; i < list->count; i++)
		json_add(others, NULL, shape_json(planner, &list->meshes[i]));
	json_add(layout, "candidates", others);
	return layout;
}

/* Returns the activations and the frozen weights of all ranks of a mesh. */
static struct job_memory reducible_memory(const struct planner *planner, const struct mesh *mesh)
{
	struct memory_env env = { .position.count = { mesh->replicas, mesh->stages,
						      mesh->members } };
	double copies = (double)(mesh->replicas * mesh->members);
	struct job_memory sum = { 0 }, memory;
	struct job job = *planner->job;

	job.parallel.stages = xasprintf("%zu", mesh->stages);
	job.parallel.blocks = (struct opt_counts){ .values = mesh->blocks,
						   .count = mesh->stages > 1 ? mesh->stages : 0 };
	for (size_t stage = 0; stage < mesh->stages; stage++) {
		env.position.index[AXIS_STAGE] = stage;
		if (job_memory_at(&memory, &job, &planner->request->load->model_env, &env,
				  IGNORE_ERROR) < 0)
			break;
		sum.arena += copies * memory.arena;
		sum.frozen += copies * memory.frozen;
	}
	free(job.parallel.stages);
	return sum;
}

static int refuse(const struct planner *planner, const struct mesh_list *list, struct error *err)
{
	const struct mesh_env *env = &planner->env;
	const struct job *job = planner->job;
	const struct mesh *mesh = list->meshes;
	SCOPED_BUF struct buf advice = { 0 };
	struct job_memory reducible;

	if (list->count == 0 && env->stages > env->blocks + 1)
		return error_set(err,
				 "parallel.stages: a model with %zu transformer blocks can have at "
				 "most %zu stages, not %zu",
				 env->blocks, env->blocks + 1, env->stages);
	if (list->count == 0)
		return error_set(err, "one replica of the model needs %zu ranks, but there are %zu",
				 (env->stages ? env->stages : 1) * env->members, env->world);
	reducible = reducible_memory(planner, mesh);
	if (env->cuts || env->order)
		buf_addf(&advice, "set parallel.%s to [], ", env->cuts ? "blocks" : "order");
	if (env->stages && mesh->replicas > 1)
		buf_addf(&advice, "raise parallel.stages or set it to auto, ");
	if (job->params.micro_batch > 1 && reducible.arena > mesh->missing_bytes)
		buf_addf(&advice, "lower train.micro_batch, ");
	if (job->params.recompute == MODEL_RECOMPUTE_NO && reducible.arena > mesh->missing_bytes)
		buf_addf(&advice, "set train.recompute, ");
	if (job->base && !job->model_params.lora_rank)
		buf_addf(&advice, "train adapters with model.lora, ");
	else if (job->base && job->model_params.base != MODEL_BASE_INT8 &&
		 reducible.frozen > mesh->missing_bytes)
		buf_addf(&advice, "set model.base to int8, ");
	return error_set(
		err,
		"out of memory: the model does not fit these hosts; the best layout, with %zu "
		"stage%s, lacks %s; %s%sadd hosts",
		mesh->stages, mesh->stages == 1 ? "" : "s",
		units_show_bytes(mesh->missing_bytes).text, buf_text(&advice),
		advice.length ? "or " : "");
}

static int check_given(const struct planner *planner, struct error *err)
{
	const struct opt_counts *blocks = &planner->job->parallel.blocks;
	struct model_env env = planner->request->load->model_env;
	struct model *model = NULL;
	int status;

	if (planner->job->parallel.order.count &&
	    job_parallel_check_world(planner->job, planner->env.world, err) < 0)
		return -1;
	env.part = (struct model_part){ .stages = blocks->count, .blocks = blocks->values };
	status = blocks->count ? job_model_new(&model, planner->job, &env, err) : 0;
	model_free(model);
	return status;
}

struct json *mesh_layout_plan(const struct mesh_request *request, struct error *err)
{
	const struct job *job = &request->load->job;
	const struct parallel_params *asked = &job->parallel;
	struct planner planner = { .request = request, .job = job, .err = err };
	SCOPED(mesh_list_release) struct mesh_list list = { 0 };
	struct json *layout = NULL;

	planner.env = (struct mesh_env){ .links = &planner.links,
					 .host_of = request->host_of,
					 .world = request->world,
					 .describe = describe,
					 .arg = &planner,
					 .stages = job_stages(job),
					 .members = asked->tensor,
					 .most_replicas = job->params.batch,
					 .leaves_out = job_stages(job) == 0,
					 .uses_all = request->uses_all || asked->order.count,
					 .cuts = asked->blocks.count ? asked->blocks.values : NULL,
					 .order = asked->order.count ? asked->order.values : NULL,
					 .search_s = request->search_s,
					 .seed = job->params.seed };
	if (describe_model(&planner, err) == 0 && check_given(&planner, err) == 0 &&
	    describe_hosts(&planner, err) == 0) {
		mesh_plan(&list, &planner.env);
		if (planner.status == 0 && list.count > 0 && list.meshes[0].missing_bytes == 0)
			layout = layout_json(&planner, &list);
		else if (planner.status == 0)
			refuse(&planner, &list, err);
	}
	links_release(&planner.links);
	free(planner.slowdown);
	return layout;
}
