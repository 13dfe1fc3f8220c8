/* Compares the memory that a job needs with the limits of hosts. */
#include "runtime/job/job_fit.h"

#include <math.h>
#include <stdio.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/limit.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job.h"
#include "runtime/job/job_lora.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_parallel.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/transport.h"

enum { TEXT = 80, LORA_RANK = 16, MOST_STAGES = 128, RANK_THREADS = 6 };

#define SAFE_SHARE 0.9 /* of a limit; the prediction may be wrong by the rest */

struct need {
	double bytes, process_bytes; /* peak of all ranks, and of the largest */
	double least, process_least; /* likewise, without what is uncertain */
};

/* A job with changed settings. It borrows from the original job. */
struct trial {
	struct job job;
	struct model_env model;
	struct fit_host host;
	const struct part *bsp, *uncompressed;
	char stages[TEXT];
};

static bool shares_process(const struct job *job)
{
	return PART_AS(&job->transport, struct transport)->threads;
}

bool job_locate_host(struct fit_host *host, const struct job *job, const struct position *position,
		     size_t index_here)
{
	if (!job_divides_model(job))
		return true;
	if (position_world(position) == 0)
		return false;
	host->first = job_rank_at(job, position) - index_here;
	host->world = position_world(position);
	return true;
}

double job_fit_reserved(const struct job *job, size_t ranks_here)
{
	size_t stacks =
		(RANK_THREADS + job->params.threads) * (shares_process(job) ? ranks_here : 1);

	return (double)(stacks * LIMIT_STACK_BYTES +
			(ranks_here > 1) * ranks_here * NET_REGION_BYTES);
}

/* Returns false if the model cannot be built. */
static bool add_up(struct need *need, const struct trial *trial)
{
	const struct job *job = &trial->job;
	const struct fit_host *host = &trial->host;
	size_t parts = host->world / job_replicas(job, host->world);
	struct memory_env env = { .gpu = host->gpu, .elastic = host->elastic };
	struct job_memory memory = { 0 };

	*need = (struct need){ 0 };
	for (size_t i = 0; i < host->count; i++) {
		double least, frozen, on_gpu;

		env.position = job_position(job, host->first + i, host->world);
		if ((i == 0 || parts > 1) &&
		    job_memory_at(&memory, job, &trial->model, &env, IGNORE_ERROR) < 0)
			return false;
		frozen = i < parts && !host->gpu ? memory.frozen : 0;
		least = memory.host - memory.messages - memory.process;
		on_gpu = host->integrated ? memory.gpu : 0;
		need->bytes += memory.host + frozen + on_gpu;
		need->least += least + frozen + on_gpu;
		need->process_bytes = fmax(need->process_bytes, memory.host + memory.frozen);
		need->process_least = fmax(need->process_least, least);
	}
	if (shares_process(job)) {
		need->process_bytes = need->bytes;
		need->process_least = need->least;
	}
	need->process_bytes += job_fit_reserved(job, host->count) + host->mapped_bytes;
	return true;
}

/* Returns the fraction of the tighter limit that a trial needs. */
static double load_of(const struct trial *trial)
{
	struct need need;

	if (!add_up(&need, trial))
		return INFINITY;
	return fmax(need.bytes / trial->host.bytes, need.process_bytes / trial->host.process_bytes);
}

/* A remedy changes a trial, and names the change in text[TEXT]. Returns false if it does not
 * apply. */
typedef bool remedy(struct trial *trial, char *text);

static bool use_micro_batches(struct trial *trial, char *text)
{
	struct job *job = &trial->job;
	size_t *size = &job->params.micro_batch;

	*size = job_part_batch(job, job_rank_batch(job, job_replicas(job, trial->host.world)));
	while (*size > 1 && load_of(trial) > SAFE_SHARE)
		*size /= 2;
	return snprintf(text, TEXT, "train.micro_batch=%zu", *size);
}

static bool use_recomputation(struct trial *trial, char *text)
{
	trial->model.recompute = MODEL_RECOMPUTE_YES;
	return snprintf(text, TEXT, "train.recompute=yes");
}

static bool use_bsp(struct trial *trial, char *text)
{
	struct job *job = &trial->job;

	if (job_method(job)->full_batch || job_adapts(job))
		return false;
	snprintf(text, TEXT, "sync.strategy=bsp%s",
		 job_compresses(job) ? " without compression" : "");
	job->sync = *trial->bsp;
	job->compressor = *trial->uncompressed;
	job->compress_rules.count = 0;
	job->exchange_params.feedback = 0;
	return true;
}

static bool use_shards(struct trial *trial, char *text)
{
	trial->job.parallel.shard = PARALLEL_SHARD_OPTIMIZER;
	return job_allows(&trial->job, FEATURE(SHARDED_STATE)) &&
	       snprintf(text, TEXT, "parallel.shard=optimizer");
}

static bool use_lora(struct trial *trial, char *text)
{
	struct model_params *params = &trial->job.model_params;

	if (!params->pretrained || params->lora_rank)
		return false;
	params->lora_rank = LORA_RANK;
	trial->model.lora = job_lora(&trial->job);
	return snprintf(text, TEXT, "model.lora.rank=%d", LORA_RANK);
}

static bool use_int8(struct trial *trial, char *text)
{
	trial->job.model_params.base = MODEL_BASE_INT8;
	return trial->job.model_params.lora_rank && snprintf(text, TEXT, "model.base=int8");
}

static bool use_fewer_slots(struct trial *trial, char *text)
{
	struct fit_host *host = &trial->host;

	if (job_divides_model(&trial->job))
		return false;
	for (; host->count > 1 && load_of(trial) > SAFE_SHARE; host->count--)
		host->world--;
	return snprintf(text, TEXT, "%zu slot%s on this host", host->count,
			host->count == 1 ? "" : "s");
}

/* Returns true if every stage fits on a host of its own, and leaves the trial at the largest. */
static bool spread_stages(struct trial *trial, size_t world)
{
	size_t largest = 0;
	double most = 0;

	trial->host.world = world;
	trial->host.count = 1;
	for (size_t rank = 0; rank < world && most <= SAFE_SHARE; rank++) {
		double load;

		trial->host.first = rank;
		load = load_of(trial);
		largest = load > most ? rank : largest;
		most = fmax(most, load);
	}
	trial->host.first = largest;
	return most <= SAFE_SHARE;
}

static bool use_stages(struct trial *trial, char *text)
{
	struct job *job = &trial->job;
	struct fit_host host = trial->host;

	if (!job_allows(job, FEATURE(STAGES)) || job->parallel.tensor > 1)
		return false;
	job->parallel.blocks.count = job->parallel.order.count = 0;
	job->parallel.blocks.values = NULL;
	for (size_t stages = job_stages(job) + 1; stages <= MOST_STAGES; stages++) {
		snprintf(job->parallel.stages = trial->stages, TEXT, "%zu", stages);
		trial->host = host;
		if (host.world % stages == 0 && load_of(trial) <= SAFE_SHARE)
			return snprintf(text, TEXT, "parallel.stages=%zu", stages);
		if (stages > host.world && !shares_process(job) && spread_stages(trial, stages))
			return snprintf(text, TEXT, "parallel.stages=%zu on %zu such hosts", stages,
					stages);
	}
	return false;
}

/* Remedies that leave the results unchanged come first. */
static remedy *const remedies[] = { use_micro_batches, use_recomputation, use_shards,
				    use_fewer_slots,   use_bsp,		  use_lora,
				    use_int8,	       use_stages };

/* Lists the remedies that suffice alone, or else one combination. */
static void list_remedies(struct buf *out, const struct trial *given)
{
	const double least_gain = 0.98;
	struct trial trial, combined = *given;
	char text[TEXT];

	for (size_t i = 0; i < ARRAY_SIZE(remedies); i++) {
		trial = *given;
		if (remedies[i](&trial, text) && load_of(&trial) <= SAFE_SHARE)
			buf_addf(out, "%s%s", out->length ? ", or " : "", text);
	}
	if (out->length)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(remedies); i++) {
		trial = combined;
		if (!remedies[i](&trial, text) || load_of(&trial) > least_gain * load_of(&combined))
			continue;
		buf_addf(out, "%s%s", out->length ? " and " : "", text);
		if (load_of(&trial) <= SAFE_SHARE)
			return;
		combined = trial;
	}
	buf_consume(out, out->length);
}

static void advise(struct buf *out, const struct trial *given)
{
	SCOPED(part_release) struct part bsp = part_default(&sync_strategies, "bsp");
	SCOPED(part_release) struct part uncompressed = part_default(&compressors, "none");
	struct trial trial = *given;
	SCOPED_BUF struct buf list = { 0 };

	trial.bsp = &bsp;
	trial.uncompressed = &uncompressed;
	list_remedies(&list, &trial);
	if (list.length)
		buf_addf(out, "; it would fit with %s", buf_text(&list));
	else
		buf_addf(out, "; use a smaller model, or a host with more memory");
}

int job_fit(const struct job *job, const struct model_env *whole, const struct fit_host *host,
	    struct error *err)
{
	struct trial trial = { *job, *whole, *host };
	SCOPED_BUF struct buf advice = { 0 };
	char ranks[TEXT] = "a rank needs";
	struct need need;
	bool fails, each;

	if (!add_up(&need, &trial) || (need.bytes <= SAFE_SHARE * host->bytes &&
				       need.process_bytes <= SAFE_SHARE * host->process_bytes))
		return 0;
	fails = need.least > host->bytes || need.process_least > host->process_bytes;
	each = need.process_bytes / host->process_bytes > need.bytes / host->bytes;
	if ((!each || shares_process(job)) && host->count > 1)
		snprintf(ranks, sizeof(ranks), "%zu ranks%s need", host->count,
			 each ? " in one process" : "");
	advise(&advice, &trial);
	error_set(err, "%s: %s %s, %s %s is %s%s", fails ? "out of memory" : "memory may run out",
		  ranks, units_show_bytes(each ? need.process_bytes : need.bytes).text,
		  fails ? "but" : "and",
		  each ? "the memory limit of a process (ulimit)" : "the host's memory limit",
		  units_show_bytes(each ? host->process_bytes : host->bytes).text,
		  buf_text(&advice));
	return fails ? -1 : 1;
}

int job_fit_total(const struct job *job, const struct model_env *whole, size_t world, double bytes,
		  struct error *err)
{
	size_t replicas = job_stages(job) ? job_replicas(job, world) : 1;
	struct memory_env env = { .position.count = { replicas, 1, 1 } };
	struct job undivided = *job;
	struct job_memory memory;
	double least;

	undivided.parallel = (struct parallel_params){ .shard = job->parallel.shard };
	if (job_memory_at(&memory, &undivided, whole, &env, err) < 0)
		return 0;
	least = (double)replicas * (memory.weights + memory.gradient + memory.slots + memory.sync);
	if (least <= bytes)
		return 0;
	return error_set(err,
			 "out of memory: the stages need at least %s, but the hosts' memory limits "
			 "add up to %s; %s",
			 units_show_bytes(least).text, units_show_bytes(bytes).text,
			 replicas > 1 ? "set parallel.stages=auto to train fewer replicas"
				      : "add hosts, and set parallel.stages=auto");
}
