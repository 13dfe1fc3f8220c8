/* Validates the combination of a recipe's values. */
#include "runtime/job/job_check.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/checkpoint/best.h"
#include "lib/config/setting.h"
#include "lib/metrics/metrics.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_command.h"
#include "runtime/job/job_ist.h"
#include "runtime/job/job_methods.h"
#include "runtime/job/job_private.h"
#include "runtime/job/job_solver.h"
#include "runtime/job/job_vertical.h"
#include "runtime/job/share_rule.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/transport.h"

enum { NAME_BYTES = 200 }; /* file systems allow 255, and "-2" may be appended */

/* Strategies that replace the usual training step, as a bit set. */
enum { SOLVER = 1, IST = 2, FEDBCD = 4 };

/* A feature of a recipe that some of those strategies do not support. */
struct conflict {
	unsigned strategies;
	bool used;
	const char *feature, *remedy;
};

/* Parses "40000-40100"; one number is a range of one. */
static int check_port_range(const char *text)
{
	unsigned low, high;
	char rest;
	int fields = sscanf(text, "%5u-%5u%c", &low, &high, &rest);

	if (fields == 1 && strspn(text, "0123456789") == strlen(text))
		return low <= 65535 ? 0 : -1;
	return fields == 2 && low > 0 && low <= high && high <= 65535 ? 0 : -1;
}

static bool names_a_directory(const char *name)
{
	if (!name || name[0] == '.' || strlen(name) > NAME_BYTES)
		return false;
	for (; *name; name++)
		if (*name == '/' || (unsigned char)*name < ' ')
			return false;
	return true;
}

static void check_emulation(const struct job *job, const struct settings *resolved,
			    struct problems *problems)
{
	const struct setting *where = settings_find(resolved, "transport.emulate");
	const struct transport *transport = PART_AS(&job->transport, struct transport);

	if (job->params.emulate && job->transport.entry && !transport->threads)
		problems_add(problems, where->value_location,
			     "transport.emulate: network emulation works only when all ranks run "
			     "in one process; set transport.name to inproc");
	where = settings_find(resolved, "transport.emulate_rtt");
	if (job->params.emulate_rtt && !job->params.emulate)
		problems_add(problems, where->value_location,
			     "transport.emulate_rtt: requires transport.emulate");
}

/* Returns why the strategy cannot send the payloads of the scheme, or NULL. */
static const char *objection(const struct sync_strategy *strategy, const struct part *scheme)
{
	const struct compressor *compressor = PART_AS(scheme, struct compressor);
	enum payload payload = compressor ? compressor->payload : PAYLOAD_SUMS;

	if (payload == PAYLOAD_SUMS)
		return NULL;
	switch (strategy->payload) {
	case SYNC_PAYLOAD_RAW_WEIGHTS:
		return "does not support compression; remove the compress section, or use 'choco' "
		       "or 'push_sum_compressed'";
	case SYNC_PAYLOAD_RAW_UPDATES:
		return "does not support compression with aggregators, a quorum or a deadline; "
		       "remove the compress section, or use sync.aggregation=allreduce alone";
	case SYNC_PAYLOAD_RAW_GRADIENTS:
		return "does not support compression; remove the compress section";
	case SYNC_PAYLOAD_UPDATES:
	case SYNC_PAYLOAD_NEIGHBOUR_DELTAS:
		if (payload != PAYLOAD_FACTORS)
			return NULL;
		return "does not support low-rank compression, which requires an allreduce; choose "
		       "another scheme";
	default: return NULL;
	}
}

static void check_schemes(const struct job *job, const struct settings *resolved,
			  struct problems *problems)
{
	struct sync_strategy strategy;

	if (!job->compressor.entry || !job->sync.entry)
		return;
	strategy = sync_specialised(&job->sync);
	for (size_t i = 0; job_scheme_at(job, i); i++) {
		const char *text = objection(&strategy, job_scheme_at(job, i));
		struct location place;
		const char *key = job_scheme_key(job, i, resolved, &place);

		if (text)
			problems_add(problems, place, "%s: sync.strategy '%s' %s", key,
				     strategy.entry.name, text);
	}
}

static void check_fault(const struct job *job, const struct settings *resolved,
			struct problems *problems)
{
	const struct fault_params *fault = &job->fault;

	if (fault->ranks.count && fault->kind == FAULT_NONE)
		problems_add(problems, settings_find(resolved, "fault.rank")->value_location,
			     "fault.rank: requires fault.kind, which sets how the gradients are "
			     "corrupted");
	if (fault->kind != FAULT_NONE && fault->ranks.count == 0)
		problems_add(problems, settings_find(resolved, "fault.kind")->value_location,
			     "fault.kind: requires fault.rank, which lists the ranks that send "
			     "corrupted gradients");
}

static void check_patience(const struct job *job, const struct settings *resolved,
			   struct problems *problems)
{
	const struct setting *where = settings_find(resolved, "train.patience");

	if (job->params.patience == 0)
		return;
	if (job->params.best == BEST_NONE)
		problems_add(problems, where->value_location,
			     "train.patience needs a metric to monitor; set checkpoint.best to "
			     "accuracy, loss or r2");
	if (job->params.eval_every == 0)
		problems_add(problems, where->value_location,
			     "train.patience: early stopping needs periodic evaluations; set "
			     "train.eval_every to 1 or more");
}

static void check_metrics(const struct job *job, const struct settings *resolved,
			  struct problems *problems)
{
	const struct opt_texts *names = &job->params.metrics;

	for (size_t i = 0; i < names->count; i++)
		if (!registry_find(&metrics_sinks, names->values[i]))
			registry_report_unknown(&metrics_sinks, settings_find(resolved, "metrics"),
						names->values[i], problems);
}

static void report_conflict(const struct job *job, const struct conflict *conflict,
			    const struct settings *resolved, struct problems *problems)
{
	unsigned own = job_solver(job)		 ? SOLVER
		       : job_trains_subnets(job) ? IST
		       : job_is_vertical(job)	 ? FEDBCD
						 : 0;
	const char *alternative = own == SOLVER ? ", or set sync.strategy=bsp"
				  : own == IST	? ", or set sync.strategy=local_sgd"
						: "";

	if (conflict->used && (conflict->strategies & own))
		problems_add(problems, settings_find(resolved, "sync.strategy")->value_location,
			     "sync.strategy: %s'%s' does not support %s; %s%s",
			     own == SOLVER ? "the solver " : "", job->sync.entry->name,
			     conflict->feature, conflict->remedy, alternative);
}

static void check_conflicts(const struct job *job, const struct settings *resolved,
			    struct problems *problems)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	const struct augment_params *augment = &job->loader_params.augment;
	bool parallel = job_has_layout(job) || job->parallel.shard != PARALLEL_SHARD_NONE;
	const struct conflict conflicts[] = {
		{ SOLVER, job_has_program(job), "scripts", "use a built-in model" },
		{ IST, job_has_program(job), "scripts", "set model.preset=mlp" },
		{ IST, job->base != NULL, "pretrained models", "set model.preset=mlp" },
		{ FEDBCD, !job_starts_linear(job), "this model",
		  "use logistic, softmax, svm, mlp, or untied layers in sequence that start with "
		  "linear" },
		{ SOLVER | IST | FEDBCD,
		  job->device.entry && strcmp(job->device.entry->name, "cpu") != 0, "GPUs",
		  "set train.device=cpu" },
		{ IST, parallel || job->parallel.order.count, "the section parallel", "remove it" },
		{ FEDBCD, parallel, "the section parallel", "remove it" },
		{ FEDBCD, optimizer && optimizer->update_matrix, "optimizers of whole matrices",
		  "use sgd or adamw" },
		{ FEDBCD, job->params.clip > 0, "gradient clipping", "remove train.clip" },
		{ FEDBCD, job->params.micro_batch > 0, "micro-batches",
		  "remove train.micro_batch" },
		{ SOLVER, augment->crop || augment->flip, "augmentation", "remove data.augment" },
		{ SOLVER | FEDBCD, !class_weights_none(&job->params.class_weights), "class weights",
		  "remove train.class_weights" },
		{ IST, job_chooses_scheme(job), "compress.scheme=auto", "remove it" },
		{ IST, job->shard.kind == SHARD_HOSTS, "data that stays on the hosts",
		  "remove data.where" },
		{ IST | FEDBCD, job->sync_params.only.count > 0, "private layers",
		  "remove sync.only" },
		{ IST, job->sync_params.order == SYNC_ORDER_PLANNED, "a planned order",
		  "remove sync.order" },
		{ IST, job->sync_params.allreduce != COLL_AUTO, "a choice of allreduce",
		  "remove sync.allreduce" },
		{ SOLVER | IST | FEDBCD, job->params.share != SHARE_EQUAL, "measured batch shares",
		  "remove train.share" },
		{ SOLVER | IST | FEDBCD, job->fault.kind != FAULT_NONE, "corrupted gradients",
		  "remove fault.kind" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(conflicts); i++)
		report_conflict(job, &conflicts[i], resolved, problems);
}

void job_check(const struct job *job, const struct settings *resolved, struct problems *problems)
{
	const char *name = job->params.name;
	const struct setting *where =
		settings_find(resolved, job->launch.adopted ? "model.command" : "launch.command");

	if (where && !job_has_command(job))
		problems_add(problems, where->value_location, "%s: the program name is empty",
			     where->key);
	where = settings_find(resolved, "name");
	if (!names_a_directory(name))
		problems_add(problems, where->value_location,
			     "name: '%s' is not a valid directory name", name ? name : "");
	where = settings_find(resolved, "plan.links");
	if (!job->plan.links && !where->values[0][0])
		problems_add(problems, where->value_location,
			     "plan.links: must be auto, probe, none or a file name");
	where = settings_find(resolved, "transport.port");
	if (job->params.port && check_port_range(job->params.port) < 0)
		problems_add(problems, where->value_location,
			     "transport.port: invalid port '%s'; expected a port or a range such "
			     "as 40000-40100",
			     job->params.port);
	check_metrics(job, resolved, problems);
	check_emulation(job, resolved, problems);
	feedback_check(job, resolved, problems);
	check_schemes(job, resolved, problems);
	sync_report_conflicts(&job->sync, resolved, problems);
	if (job_adopts(job))
		job_command_check(job, resolved, problems);
	job_private_check(job, resolved, problems);
	check_fault(job, resolved, problems);
	job_methods_check(job, resolved, problems);
	job_vertical_check(job, resolved, problems);
	check_conflicts(job, resolved, problems);
	job_parallel_check(job, resolved, problems);
	check_patience(job, resolved, problems);
	class_weights_check(&job->params.class_weights, resolved, problems);
}
