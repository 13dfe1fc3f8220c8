/* Estimates how long a language model trains, from its samples and this machine's speed. */
#include "cmd/check/duration.h"

#include <math.h>
#include <stdio.h>

#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "runtime/backend/calibrate.h"
#include "runtime/data/core/chat_record.h"
#include "runtime/data/core/data.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/model.h"
#include "runtime/model/stage.h"

enum { SAMPLED_STEPS = 1000 };

/* Sums over samples. Blocks compute all tokens, including padding; the head only the targets. */
struct work {
	double tokens, squares, targets; /* squares: of the padded lengths, for attention */
};

static void add_work(struct work *sum, const struct work *work, double times)
{
	sum->tokens += times * work->tokens;
	sum->squares += times * work->squares;
	sum->targets += times * work->targets;
}

/* A micro-batch is padded up to the last target of its longest sample. `index` may be NULL: the
 * samples are in order. */
static struct work work_of(const struct dataset *data, const uint32_t *index, size_t first,
			   size_t count, size_t micro_batch)
{
	double full = (double)(count * data->labels);
	struct work work = { 0 };

	if (!data->masked)
		return (struct work){ full, full * (double)data->labels, full };
	for (size_t end = first + count; first < end; first += micro_batch) {
		size_t samples = numbers_min(micro_batch, end - first), longest = 1;

		for (size_t i = first; i < first + samples; i++) {
			struct chat_record record =
				chat_record_at(dataset_sample(data, index ? index[i] : i));
			size_t length = numbers_min(record.count - 1, data->labels);

			while (length > longest && !chat_record_is_trained(&record, length))
				length--;
			longest = length > longest ? length : longest;
			work.targets += (double)chat_record_targets(&record, data->labels);
		}
		work.tokens += (double)(samples * longest);
		work.squares += (double)(samples * longest * longest);
	}
	return work;
}

/* Adds the work of all replicas to sums[0], and that of the busiest one to sums[1]. */
static void add_batch(struct work sums[2], const struct job_load *load, const struct dataset *data,
		      const uint32_t *index, size_t count, size_t replicas)
{
	size_t micro_batch = job_part_batch(&load->job, job_rank_batch(&load->job, replicas));
	struct work most = { 0 };

	for (size_t i = 0; i < replicas; i++) {
		size_t own, first = slice_start(count, replicas, i, &own);
		struct work work = work_of(data, index, first, own, micro_batch);

		add_work(&sums[0], &work, 1);
		most = work.tokens > most.tokens ? work : most;
	}
	add_work(&sums[1], &most, 1);
}

/* Follows the batches of the first steps, and extrapolates to the others. */
static void add_steps(struct work sums[2], const struct job_load *load, const struct dataset *data,
		      size_t replicas)
{
	const struct job *job = &load->job;
	size_t steps = numbers_min(load->steps, SAMPLED_STEPS);
	size_t batch = job_batch(job, data->count);
	struct shard *shard =
		data->masked ? shard_new(&job->shard, data, batch, 0, 1, job->params.seed) : NULL;
	struct work sampled[2] = { 0 };

	if (shard && job->loader_params.drop_last)
		shard_drop_last(shard);
	for (size_t step = 0; step < steps; step++) {
		size_t count = numbers_min(batch, data->count - step % load->epoch_steps * batch);
		size_t first, total;
		const uint32_t *index =
			shard ? shard_step(shard, step, &count, &first, &total) : NULL;

		add_batch(sampled, load, data, index, count, replicas);
	}
	shard_free(shard);
	for (size_t i = 0; i < 2; i++)
		add_work(&sums[i], &sampled[i], (double)load->steps / (double)steps);
}

/* The cost of a token grows linearly with its sample's length, so this length gives the mean. */
static struct model_env typical_env(const struct job_load *load, const struct work *work)
{
	struct model_env env = load->model_env;

	env.input.dim[0] = env.labels = (size_t)lround(work->squares / work->tokens);
	return env;
}

/* Returns NAN if the model has no transformer blocks. */
static double flops_of(const struct job_load *load, const struct work *work, bool trains)
{
	struct model_env env;
	struct stage_flops parts;
	struct model_row row;
	struct model *model;
	double forward = 0, flops = NAN;

	if (work->tokens == 0)
		return 0;
	env = typical_env(load, work);
	if (job_model_new(&model, &load->job, &env, IGNORE_ERROR) < 0)
		return NAN;
	for (size_t i = 0; model_row(model, i, &row); i++)
		forward += row.flops;
	if (model_blocks(model) > 0) {
		parts = stage_flops(model);
		flops = (work->tokens * (parts.front + parts.blocks) + work->targets * parts.head) /
			(double)env.labels * (trains ? 1 : forward / model_flops(model));
	}
	model_free(model);
	return flops;
}

static size_t count_evaluations(const struct job_load *load)
{
	size_t every = job_eval_interval(&load->job, load->epoch_steps);

	return (every ? slice_pieces(load->steps, every) : 1) + job_fine_tunes(&load->job);
}

struct json *duration_estimate(const struct job_load *load, const struct dataset *train,
			       const struct dataset *test, const struct hosts *hosts,
			       size_t replicas)
{
	const struct job *job = &load->job;
	size_t ranks = hosts_slots(hosts);
	size_t evaluations = test->count ? count_evaluations(load) : 0;
	struct work training[2] = { 0 }, testing[2] = { 0 };
	double flops[2], rate, seconds;
	struct model_env env;
	struct json *json;

	if (train->token_width == 0 || replicas == 0)
		return NULL;
	add_steps(training, load, train, replicas);
	add_batch(testing, load, test, NULL, test->count, replicas);
	for (size_t i = 0; i < 2; i++)
		flops[i] = flops_of(load, &training[i], true) +
			   flops_of(load, &testing[i], false) * (double)evaluations;
	if (isnan(flops[0]))
		return NULL;
	env = typical_env(load, &training[0]);
	rate = calibrate_blocks(job, &env, hosts->entries[0].slots);
	seconds = flops[1] / rate * (double)replicas / (double)ranks;
	if (job->params.seconds > 0 && seconds > job->params.seconds)
		seconds = job->params.seconds;
	json = json_object_new();
	json_add_count(json, "steps", load->steps);
	json_add_count(json, "tokens", (uint64_t)llround(training[0].tokens));
	json_add_count(json, "evaluations", evaluations);
	json_add_count(json, "test_tokens", (uint64_t)testing[0].tokens);
	json_add_real(json, "flops", flops[0]);
	json_add_real(json, "flops_per_s", rate);
	json_add_real(json, "seconds", seconds);
	return json;
}

void duration_print(const struct json *estimate, size_t ranks)
{
	unsigned long long evaluations = json_get_count(estimate, "evaluations", 0),
			   steps = json_get_count(estimate, "steps", 0);
	double seconds = json_get_real(estimate, "seconds", NAN);

	printf("whole run: %llu tokens in %llu step%s", json_get_count(estimate, "tokens", 0),
	       steps, steps == 1 ? "" : "s");
	if (evaluations)
		printf(", and %llu evaluation%s of %llu tokens", evaluations,
		       evaluations == 1 ? "" : "s", json_get_count(estimate, "test_tokens", 0));
	printf(": %sFLOP\n", units_show_count(json_get_real(estimate, "flops", 0)).text);
	if (!isnan(seconds))
		printf("estimated duration: %s at this machine's %sFLOP/s%s\n",
		       units_show_seconds(seconds).text,
		       units_show_count(json_get_real(estimate, "flops_per_s", 0)).text,
		       ranks > 1 ? " per rank, plus communication" : "");
}
