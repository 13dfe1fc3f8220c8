/* Sections of a recipe, with their options. */
#include "runtime/job/job.h"

#include "lib/checkpoint/best.h"
#include "lib/metrics/metrics.h"
#include "lib/schedule/schedule.h"
#include "runtime/compress/core/compress.h"
#include "runtime/gpu/device.h"
#include "runtime/job/share_rule.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/transport.h"

#define ROW(field) offsetof(struct job_params, field)

static const struct opt top_options[] = {
	{ "name", OPT_TEXT, ROW(name), "run", "name of the run and of its directory" },
	{ "version", OPT_COUNT, ROW(version), "2", "version of the defaults; a run keeps its own",
	  .min = 1, .max = 2 },
	{ "hosts", OPT_TEXT, ROW(hosts), "local:1", "hosts to train on; --hosts overrides" },
	{ 0 }
};

static const struct opt trained_options[] = {
	{ "seed", OPT_COUNT, ROW(seed), "42", "random seed" },
	{ "metrics", OPT_TEXTS, ROW(metrics), "jsonl",
	  "formats to write losses and other metrics in, to the run directory" },
	{ 0 }
};

static const struct opt launch_options[] = {
	{ "command", OPT_TEXTS, offsetof(struct launch_params, command), "",
	  "program to run in each slot instead of training, with its arguments" },
	{ "directory", OPT_TEXT, offsetof(struct launch_params, directory), "",
	  "its working directory; default: that of dstrain" },
	{ 0 }
};

static const char *const init_rules[] = { "default", "kaiming", "xavier", "critical", NULL };

static const struct opt model_options[] = {
	{ "init", OPT_CHOICE, offsetof(struct model_params, init), "default",
	  "initialisation of weights; default: each layer's own", .choices = init_rules },
	{ "init_from", OPT_PATH, offsetof(struct model_params, init_from), "",
	  "file of initial weights: safetensors, such as PyTorch writes; for gpt also as llm.c "
	  "does" },
	{ 0 }
};

static const struct opt script_options[] = {
	{ "script", OPT_PATH, offsetof(struct script_params, file), "",
	  "your own training script, which imports dstrain; see dstrain-script(7)" },
	{ "arguments", OPT_TEXTS, offsetof(struct script_params, arguments), "",
	  "arguments of the script" },
	{ "python", OPT_TEXT, offsetof(struct script_params, python), "python3",
	  "program that runs the script, unless the hosts file names another" },
	{ 0 }
};

static const char *const eval_ranks_names[] = { "end", "no", "always", NULL };

const char *const job_precisions[] = { "tf32", "float32", "bf16", NULL };

static const struct opt train_options[] = {
	{ "epochs", OPT_COUNT, ROW(epochs), "10", "passes over the training data", .min = 1,
	  .max = 1e6 },
	{ "steps", OPT_COUNT, ROW(steps), "0", "steps to train instead of epochs", .min = 0,
	  .max = 1e12 },
	{ "seconds", OPT_SECONDS, ROW(seconds), "0s", "time limit of training; 0: none", .min = 0,
	  .max = 1e9 },
	{ "batch", OPT_COUNT, ROW(batch), "128",
	  "global batch size: samples per step over all ranks", .min = 1, .max = 1e7 },
	{ "share", OPT_CHOICE, ROW(share), "equal",
	  "split of a batch over the ranks: equal, or in proportion to measured speed",
	  .choices = share_rules },
	{ "threads", OPT_COUNT, ROW(threads), "0",
	  "threads of one rank; 0: the processors of its host, divided among its ranks", .min = 0,
	  .max = 1024 },
	{ "eval_every", OPT_COUNT, ROW(eval_every), "1",
	  "epochs between evaluations on the test data; 0: only at the end", .min = 0, .max = 1e6 },
	{ "patience", OPT_COUNT, ROW(patience), "0",
	  "early stopping: training ends after as many evaluations without a better one, by "
	  "checkpoint.best; 0: never",
	  .min = 0, .max = 1e6 },
	{ "eval_ranks", OPT_CHOICE, ROW(eval_ranks), "end",
	  "evaluation of each rank's own weights, where these differ",
	  .choices = eval_ranks_names },
	{ 0 }
};

static const struct opt pass_options[] = {
	{ "micro_batch", OPT_COUNT, ROW(micro_batch), "0",
	  "gradient accumulation: maximum samples that a rank computes at once; 0: its whole share",
	  .min = 0, .max = 1e7 },
	{ "class_weights", OPT_TEXTS, ROW(class_weights), "none",
	  "weights of classes in the loss: none, balanced (rare ones count more), or {no: 1, yes: "
	  "20}" },
	{ "recompute", OPT_BOOL, ROW(recompute), "no",
	  "compute activations again in the backward pass instead of keeping them: less memory" },
	{ "clip", OPT_REAL, ROW(clip), "0", "gradient clipping: maximum 2-norm; 0: none", .min = 0,
	  .max = 1e9 },
	{ "libraries", OPT_PATHS, ROW(libraries), "",
	  "libraries for GPUs of hosts without them, such as cuBLAS and NCCL" },
	{ "precision", OPT_CHOICE, ROW(precision), "tf32",
	  "factors of matrix products on a GPU; the processor has float32",
	  .choices = job_precisions },
	{ 0 }
};

static const struct opt transport_options[] = {
	{ "timeout", OPT_SECONDS, ROW(timeout_s), "60s",
	  "silence of another rank's host after which it counts as lost", .min = 0.1,
	  .max = 86400 },
	{ "emulate", OPT_PATH, ROW(emulate), "",
	  "links to emulate between the ranks: topology file, links.json or table of rates" },
	{ "emulate_rtt", OPT_PATH, ROW(emulate_rtt), "",
	  "table of round-trip times for a table of rates" },
	{ 0 }
};

static const struct opt port_options[] = {
	{ "port", OPT_TEXT, ROW(port), "0",
	  "listening port of a worker: 0 (any), one port, or a range such as 40000-40100" },
	{ 0 }
};

static const struct opt checkpoint_options[] = {
	{ "every", OPT_INTERVAL, ROW(checkpoint_every), "500",
	  "steps or time between checkpoints; 0: only at the end", .min = 0, .max = 1e12 },
	{ "keep", OPT_COUNT, ROW(checkpoint_keep), "3", "checkpoints to keep", .min = 1,
	  .max = 1e6 },
	{ "best", OPT_CHOICE, ROW(best), "none",
	  "also keep the checkpoint with the best result on the test data, by this figure",
	  .choices = best_names },
	{ 0 }
};

static const struct opt plan_options[] = {
	{ "links", OPT_TEXT, offsetof(struct job_plan, links), "auto",
	  "bandwidth of the links: measured (probe), from a file, or unknown (none); auto: "
	  "measured if the plan depends on it" },
	{ "consensus_period", OPT_COUNT, offsetof(struct job_plan, consensus_period), "8",
	  "steps within which the weights of all ranks are averaged, where exact averages are "
	  "possible",
	  .min = 1, .max = 1000 },
	{ "probe_seconds", OPT_SECONDS, offsetof(struct job_plan, probe_s), "20s",
	  "time limit of measuring the links, approximately", .min = 0.1, .max = 86400 },
	{ 0 }
};

#define IN_JOB(field) offsetof(struct job, field)

const struct job_section job_sections[] = {
	{ JOB_ANY, "", top_options, IN_JOB(params) },
	{ JOB_TRAINS, "", trained_options, IN_JOB(params) },
	{ JOB_LAUNCH, "launch", launch_options, IN_JOB(launch) },
	{ JOB_BUILTIN, "data", loader_options, IN_JOB(loader_params), &data_formats, "format", NULL,
	  IN_JOB(data) },
	{ JOB_BUILTIN, "model", model_options, IN_JOB(model_params), &models, "preset", NULL,
	  IN_JOB(model) },
	{ JOB_SCRIPT, "model", script_options, IN_JOB(script) },
	{ JOB_TRAINS, "train", train_options, IN_JOB(params) },
	{ JOB_BUILTIN, "train", pass_options, IN_JOB(params) },
	{ JOB_BUILTIN, "train", NULL, IN_JOB(params), &devices, "device", "cpu", IN_JOB(device) },
	{ JOB_BUILTIN, "train.optimizer", optim_options, IN_JOB(optim_params), &optimizers, "name",
	  "sgd", IN_JOB(optimizer) },
	{ JOB_BUILTIN, "train.schedule", schedule_options, IN_JOB(schedule_params), &schedules,
	  "name", "constant", IN_JOB(schedule) },
	{ JOB_TRAINS, "sync", sync_options, IN_JOB(sync_params), &sync_strategies, "strategy",
	  "bsp", IN_JOB(sync) },
	{ JOB_TRAINS, "plan", plan_options, IN_JOB(plan) },
	{ JOB_TRAINS, "compress", exchange_options, IN_JOB(exchange_params), &compressors, "scheme",
	  "none", IN_JOB(compressor) },
	{ JOB_TRAINS, "transport", transport_options, IN_JOB(params), &transports, "name", "tcp",
	  IN_JOB(transport) },
	{ JOB_ANY, "transport", port_options, IN_JOB(params) },
	{ JOB_TRAINS, "checkpoint", checkpoint_options, IN_JOB(params) },
	{ JOB_TRAINS, "fault", fault_options, IN_JOB(fault) },
	{ 0 }
};

const struct registry *const job_registries[] = {
	&sync_strategies, &compressors,	      &transports, &models,	  &layers,
	&losses,	  &optimizers,	      &schedules,  &data_formats, &devices,
	&metrics_sinks,	  &schedule_policies, NULL
};
