/* Sections of a recipe, with their options. */
#include "lib/plan/choice.h"
#include "runtime/job/job.h"

#include "lib/checkpoint/best.h"
#include "lib/metrics/metrics.h"
#include "lib/schedule/schedule.h"
#include "runtime/compress/core/compress.h"
#include "runtime/gpu/device.h"
#include "runtime/job/job_lora.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/share_rule.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/transport.h"

#define ROW(field) offsetof(struct job_params, field)

static const struct opt top_options[] = {
	{ "name", OPT_TEXT, ROW(name), "run", "name of the run and its directory" },
	{ "version", OPT_COUNT, ROW(version), "2",
	  "version of dstrain's default settings to use; a resumed run keeps its original version",
	  .min = 1, .max = 2 },
	{ "hosts", OPT_TEXT, ROW(hosts), "local:1", "hosts to train on; overridden by --hosts" },
	{ 0 }
};

static const struct opt trained_options[] = {
	{ "seed", OPT_COUNT, ROW(seed), "42", "random seed" },
	{ "metrics", OPT_TEXTS, ROW(metrics), "jsonl",
	  "extra formats for the metrics in the run directory" },
	{ 0 }
};

static const struct opt output_options[] = {
	{ "inputs", OPT_TEXTS, ROW(inputs), "",
	  "further files and directories that the program reads, to send to the hosts and cache "
	  "there" },
	{ "outputs", OPT_TEXTS, ROW(outputs), "",
	  "files and directories that the program writes, to copy to the run directory and restore "
	  "before a restart; by default all, up to outputs_limit" },
	{ "outputs_limit", OPT_BYTES, ROW(outputs_limit), "10GiB",
	  "size of the program's files to copy if outputs names none, besides the newest "
	  "checkpoint and model; 0: copy nothing" },
	{ "outputs_every", OPT_SECONDS, ROW(outputs_s), "30s",
	  "time between copies of the outputs while the program runs; 0: only at the end", .min = 0,
	  .max = 1e9 },
	{ 0 }
};

static const struct opt variable_options[] = {
	{ "env", OPT_TEXTS, ROW(env), "",
	  "variables for the program: NAME=VALUE, or NAME to pass a value without storing it" },
	{ 0 }
};

static const struct opt stall_options[] = {
	{ "stall_timeout", OPT_SECONDS, ROW(stall_s), "0s",
	  "fail if no rank of a script completes a step or communicates for this long; 0: never",
	  .min = 0, .max = 1e9 },
	{ 0 }
};

static const struct opt restart_options[] = {
	{ "max_restarts", OPT_COUNT, ROW(max_restarts), "3",
	  "with --ranks, how often to restart the script after a failure", .min = 0, .max = 1e6 },
	{ 0 }
};

static const char *const failure_rules[] = { "restart", "continue", NULL }; /* enum on_failure */

static const struct opt failure_options[] = {
	{ "on_failure", OPT_CHOICE, ROW(on_failure), "restart",
	  "with --ranks, whether the other ranks restart or continue when a host is lost",
	  .choices = failure_rules },
	{ 0 }
};

#define ENVIRONMENT_HELP \
	"Python packages to install on the hosts: auto, none, or a requirements file"

static const struct opt environment_options[] = {
	{ "environment", OPT_TEXT, ROW(environment), "none", ENVIRONMENT_HELP }, { 0 }
};

static const struct opt command_environment_options[] = {
	{ "environment", OPT_TEXT, ROW(environment), "auto", ENVIRONMENT_HELP }, { 0 }
};

static const struct opt launch_options[] = {
	{ "command", OPT_TEXTS, offsetof(struct launch_params, command), "",
	  "command line to run in each slot instead of training" },
	{ "directory", OPT_TEXT, offsetof(struct launch_params, directory), "",
	  "working directory of the program; default: the current directory" },
	{ 0 }
};

static const struct opt command_options[] = {
	{ "command", OPT_TEXTS, offsetof(struct launch_params, command), "",
	  "command line that starts an unchanged PyTorch script; see dstrain-pytorch(7)" },
	{ "directory", OPT_TEXT, offsetof(struct launch_params, directory), "",
	  "working directory of the program; default: the current directory" },
	{ 0 }
};

static const char *const init_rules[] = { "default", "kaiming", "xavier", "critical", NULL };
static const char *const bases[] = { "stored", "int8", NULL }; /* enum model_base */

static const struct opt model_options[] = {
	{ "init", OPT_CHOICE, offsetof(struct model_params, init), "default",
	  "weight initialisation; default: depends on the layer", .choices = init_rules },
	{ "init_from", OPT_PATH, offsetof(struct model_params, init_from), "",
	  "initial weights: a safetensors file, or an llm.c checkpoint for gpt" },
	{ "pretrained", OPT_TEXT, offsetof(struct model_params, pretrained), "",
	  "language model to fine-tune: a folder, or a name on the Hugging Face hub" },
	{ "pretrained_commit", OPT_TEXT, offsetof(struct model_params, pretrained_commit), "",
	  "commit of the model on the hub; default: the cached or newest one" },
	{ "pretrained_folder", OPT_TEXT, offsetof(struct model_params, pretrained_folder), "",
	  "folder in which the model was found; set automatically" },
	{ "pretrained_weights", OPT_PATHS, offsetof(struct model_params, pretrained_weights), "",
	  "weight files in that folder; set automatically" },
	{ "seed_offset", OPT_COUNT, offsetof(struct model_params, seed_offset), "0",
	  "added to the seed for the initial weights and dropout", .max = 1e9 },
	{ "lora.rank", OPT_COUNT, offsetof(struct model_params, lora_rank), "0",
	  "rank of the LoRA adapters; 0: train all weights", .max = 4096 },
	{ "lora.alpha", OPT_REAL, offsetof(struct model_params, lora_alpha), "0",
	  "the adapters are scaled by alpha / rank; 0: twice the rank", .max = 1e6 },
	{ "lora.targets", OPT_TEXTS, offsetof(struct model_params, lora_targets), "",
	  "matrices to adapt, such as q_proj; default: all matrices of the blocks" },
	{ "lora.tokens", OPT_TEXTS, offsetof(struct model_params, lora_tokens), "auto",
	  "IDs of tokens whose embeddings are trained too, or none; auto: unlearned end tokens" },
	{ "base", OPT_CHOICE, offsetof(struct model_params, base), "stored",
	  "format of the frozen matrices under LoRA", .choices = bases },
	{ 0 }
};

static const struct opt script_options[] = {
	{ "script", OPT_PATH, offsetof(struct script_params, file), "",
	  "attached script, which calls dstrain.attach; see dstrain-script(7)" },
	{ "arguments", OPT_TEXTS, offsetof(struct script_params, arguments), "",
	  "arguments passed to the attached script" },
	{ "python", OPT_TEXTS, offsetof(struct script_params, python), "python3",
	  "interpreter for the attached script, unless the hosts file sets one" },
	{ 0 }
};

static const char *const eval_ranks_names[] = { "end", "no", "always", NULL };

static const char *const recomputes[] = { "no", "yes", "auto", NULL }; /* enum model_recompute */
const char *const job_precisions[] = { "tf32", "float32", "bf16", NULL };

static const struct opt train_options[] = {
	{ "epochs", OPT_COUNT, ROW(epochs), "10", "passes over the training data", .min = 1,
	  .max = 1e6 },
	{ "steps", OPT_COUNT, ROW(steps), "0", "number of training steps; overrides epochs",
	  .min = 0, .max = 1e12 },
	{ "seconds", OPT_SECONDS, ROW(seconds), "0s", "training time limit; 0: none", .min = 0,
	  .max = 1e9 },
	{ "batch", OPT_COUNT, ROW(batch), "128",
	  "global batch size: samples per step over all ranks", .min = 1, .max = 1e7 },
	{ "share", OPT_CHOICE, ROW(share), "equal",
	  "how the batch is split across ranks: equally, or by measured speed",
	  .choices = share_rules },
	{ "threads", OPT_COUNT, ROW(threads), "0",
	  "threads per rank; 0: divide the host's CPU cores among its ranks", .min = 0,
	  .max = 1024 },
	{ "eval_every", OPT_COUNT, ROW(eval_every), "1",
	  "epochs between evaluations on the test data; 0: only at the end", .min = 0, .max = 1e6 },
	{ "eval_steps", OPT_COUNT, ROW(eval_steps), "0",
	  "steps between evaluations on the test data; overrides eval_every", .min = 0,
	  .max = 1e12 },
	{ "patience", OPT_COUNT, ROW(patience), "0",
	  "early stopping: stop after this many evaluations without improvement in "
	  "checkpoint.best; 0: never",
	  .min = 0, .max = 1e6 },
	{ "eval_ranks", OPT_CHOICE, ROW(eval_ranks), "end",
	  "when to also evaluate each rank's own weights, if they differ between ranks",
	  .choices = eval_ranks_names },
	{ 0 }
};

static const struct opt command_train_options[] = {
	{ "steps", OPT_COUNT, ROW(steps), "0",
	  "expected number of steps, for progress and schedules; the script decides when to end",
	  .min = 0, .max = 1e12 },
	{ "share", OPT_CHOICE, ROW(share), "auto",
	  "how each global batch is split across ranks; auto: as in the hosts file, by speed under "
	  "--auto, or else equally",
	  .choices = command_share_rules },
	{ "max_share", OPT_REAL, ROW(max_share), "2",
	  "largest batch of a rank, as a multiple of the script's batch size", .min = 1,
	  .max = 64 },
	{ "threads", OPT_COUNT, ROW(threads), "0",
	  "threads per rank; 0: divide the host's CPU cores among its ranks", .min = 0,
	  .max = 1024 },
	{ 0 }
};

static const struct opt pass_options[] = {
	{ "micro_batch", OPT_COUNT, ROW(micro_batch), "0",
	  "gradient accumulation: maximum samples per forward pass on a rank; 0: no limit",
	  .min = 0, .max = 1e7 },
	{ "class_weights", OPT_TEXTS, ROW(class_weights), "none",
	  "class weights for the loss: none, balanced (inverse frequency), or a map such as {no: "
	  "1, yes: 20}" },
	{ "recompute", OPT_CHOICE, ROW(recompute), "no",
	  "recompute activations in the backward pass to save memory", .choices = recomputes },
	{ "clip", OPT_REAL, ROW(clip), "0", "gradient clipping: maximum L2 norm; 0: none", .min = 0,
	  .max = 1e9 },
	{ "libraries", OPT_PATHS, ROW(libraries), "",
	  "GPU libraries, such as cuBLAS and NCCL, to upload to hosts that lack them" },
	{ "precision", OPT_CHOICE, ROW(precision), "tf32",
	  "input precision of GPU matrix multiplications; the CPU always uses float32",
	  .choices = job_precisions },
	{ 0 }
};

static const struct opt transport_options[] = {
	{ "timeout", OPT_SECONDS, ROW(timeout_s), "60s",
	  "time without a response after which a peer's host is considered lost", .min = 0.1,
	  .max = 86400 },
	{ "emulate", OPT_PATH, ROW(emulate), "",
	  "network to emulate between ranks: a topology file, links.json or a bandwidth table" },
	{ "emulate_rtt", OPT_PATH, ROW(emulate_rtt), "",
	  "table of round-trip times to use with a bandwidth table" },
	{ 0 }
};

static const struct opt port_options[] = {
	{ "port", OPT_TEXT, ROW(port), "0",
	  "port that workers listen on: 0 (any), a port, or a range such as 40000-40100" },
	{ 0 }
};

static const struct opt checkpoint_options[] = {
	{ "every", OPT_INTERVAL, ROW(checkpoint_every), "500",
	  "steps or time between checkpoints; 0: only at the end", .min = 0, .max = 1e12 },
	{ "max_interval", OPT_SECONDS, ROW(max_interval_s), "10m",
	  "also save after this much training time; 0, the default if `every` is set: never",
	  .min = 0, .max = 1e9 },
	{ "keep", OPT_COUNT, ROW(checkpoint_keep), "3", "number of checkpoints to keep", .min = 1,
	  .max = 1e6 },
	{ "best", OPT_CHOICE, ROW(best), "none",
	  "also keep the checkpoint with the best value of this metric on the test data",
	  .choices = best_names },
	{ 0 }
};

static const struct opt plan_options[] = {
	{ "links", OPT_TEXT, offsetof(struct job_plan, links), "auto",
	  "source of link bandwidths: probe (measure), a file, or none; auto: probe if the plan "
	  "needs them" },
	{ "hosts", OPT_TEXTS, offsetof(struct job_plan, hosts), "",
	  "names of the hosts that train; empty: all" },
	{ "drop_hosts", OPT_BOOL, offsetof(struct job_plan, drop_hosts), "yes",
	  "let --auto leave out hosts if that is faster" },
	{ "replay", OPT_TEXT, offsetof(struct job_plan, replay), "",
	  "run directory or plan.json whose decisions --auto repeats" },
	{ "max_level", OPT_CHOICE, offsetof(struct job_plan, max_level), "sparse",
	  "most relaxed kind of synchronisation that --auto may choose", .choices = choice_levels },
	{ "consensus_period", OPT_COUNT, offsetof(struct job_plan, consensus_period), "8",
	  "maximum steps that the planned groups may take to average the weights of all ranks "
	  "exactly, where possible",
	  .min = 1, .max = 1000 },
	{ "probe_seconds", OPT_SECONDS, offsetof(struct job_plan, probe_s), "20s",
	  "approximate time limit for probing the network", .min = 0.1, .max = 86400 },
	{ 0 }
};

#define IN_JOB(field) offsetof(struct job, field)

const struct job_section job_sections[] = {
	{ JOB_ANY, "", top_options, IN_JOB(params) },
	{ JOB_SYNCS, "", trained_options, IN_JOB(params) },
	{ JOB_SCRIPT | JOB_COMMAND | JOB_LAUNCH, "", output_options, IN_JOB(params) },
	{ JOB_SCRIPT | JOB_COMMAND | JOB_LAUNCH, "", variable_options, IN_JOB(params) },
	{ JOB_SCRIPT | JOB_LAUNCH, "", environment_options, IN_JOB(params) },
	{ JOB_COMMAND, "", command_environment_options, IN_JOB(params) },
	{ JOB_COMMAND, "", failure_options, IN_JOB(params) },
	{ JOB_LAUNCH, "launch", launch_options, IN_JOB(launch) },
	{ JOB_BUILTIN, "data", loader_options, IN_JOB(loader_params), &data_formats, "format", NULL,
	  IN_JOB(data) },
	{ JOB_BUILTIN, "model", model_options, IN_JOB(model_params), &models, "preset", NULL,
	  IN_JOB(model), job_lora_check },
	{ JOB_SCRIPT, "model", script_options, IN_JOB(script) },
	{ JOB_COMMAND, "model", command_options, IN_JOB(launch) },
	{ JOB_COMMAND, "model", restart_options, IN_JOB(params) },
	{ JOB_TRAINS, "train", train_options, IN_JOB(params) },
	{ JOB_COMMAND, "train", command_train_options, IN_JOB(params) },
	{ JOB_SCRIPT | JOB_COMMAND, "train", stall_options, IN_JOB(params) },
	{ JOB_BUILTIN, "train", pass_options, IN_JOB(params) },
	{ JOB_BUILTIN, "train", NULL, IN_JOB(params), &devices, "device", "cpu", IN_JOB(device) },
	{ JOB_BUILTIN, "train.optimizer", optim_options, IN_JOB(optim_params), &optimizers, "name",
	  "sgd", IN_JOB(optimizer) },
	{ JOB_BUILTIN, "train.schedule", schedule_options, IN_JOB(schedule_params), &schedules,
	  "name", "constant", IN_JOB(schedule) },
	{ JOB_BUILTIN, "parallel", parallel_options, IN_JOB(parallel),
	  .check = job_parallel_check },
	{ JOB_SYNCS, "sync", sync_options, IN_JOB(sync_params), &sync_strategies, "strategy", "bsp",
	  IN_JOB(sync) },
	{ JOB_SYNCS, "plan", plan_options, IN_JOB(plan) },
	{ JOB_SYNCS, "compress", exchange_options, IN_JOB(exchange_params), &compressors, "scheme",
	  "none", IN_JOB(compressor) },
	{ JOB_SYNCS, "transport", transport_options, IN_JOB(params), &transports, "name", "tcp",
	  IN_JOB(transport) },
	{ JOB_ANY, "transport", port_options, IN_JOB(params) },
	{ JOB_TRAINS, "checkpoint", checkpoint_options, IN_JOB(params) },
	{ JOB_SYNCS, "fault", fault_options, IN_JOB(fault) },
	{ 0 }
};

const struct registry *const job_registries[] = {
	&sync_strategies, &compressors,	      &transports, &models,	  &layers,
	&losses,	  &optimizers,	      &schedules,  &data_formats, &devices,
	&metrics_sinks,	  &schedule_policies, NULL
};
