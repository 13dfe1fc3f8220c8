/* dstrain plan: predicts step times on a network and chooses the fastest communication plan. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/layout_text.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/plan/query.h"
#include "cmd/planning/mesh_layout.h"
#include "cmd/planning/network.h"
#include "cmd/recipe/discarded.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/inputs/train_memory.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/links/links.h"
#include "lib/plan/plan.h"
#include "lib/protocol/rank_plan.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_private.h"
#include "runtime/model/stage.h"

enum { PERIOD = 8, DEFAULT_BYTES = 4 << 20 };
enum { OVERLAY_RANKS = 4096 }; /* the time grows with the cube, and memory with the square */

struct plan_flags {
	struct flags common;
	struct job_flags job;
	char *rtt;
	size_t bytes, period; /* 0: not given */
	double compute_s;     /* 0: not given */
	double search_s;
	bool all;
};

static bool has_speeds(const struct links *links)
{
	for (size_t h = 0; h < links->hosts; h++)
		if (!isnan(links->machines[h].block_flops_per_s))
			return true;
	return false;
}

static void print_layout(const struct json *layout, const struct plan_env *env)
{
	struct table ranks = { 0 }, candidates = { 0 };
	SCOPED_BUF struct buf out = { 0 };

	printf("%d rank%s on %zu host%s, with the speed %s\n\n", env->world,
	       env->world == 1 ? "" : "s", env->links->hosts, env->links->hosts == 1 ? "" : "s",
	       has_speeds(env->links) ? "in the links file" : "of this machine");
	layout_table(layout, &ranks);
	output_table(&ranks);
	printf("\n");
	layout_candidates(layout, &candidates);
	output_table(&candidates);
	layout_describe(layout, &out);
	printf("\nchosen: %s\n", buf_text(&out));
}

/* Returns the members that begin every JSON result. Caller frees. */
static struct json *result_new(const struct rank_plan *network)
{
	struct json *result = json_object_new(), *ranks;

	json_add_count(result, "world", (uint64_t)network->world);
	ranks = json_add_array(result, "ranks");
	for (int rank = 0; rank < network->world; rank++)
		json_add_text(ranks, NULL, network->links.names[network->host_of[rank]]);
	return result;
}

/* Like a run, it cuts a given number of stages without timing this machine. */
static struct json *plan_and_time(struct mesh_request *request, size_t ranks_here,
				  struct error *err)
{
	struct job_load *load = request->load;
	struct json *layout;

	if (job_stages(&load->job) > 0 && !has_speeds(request->links)) {
		layout = mesh_layout_plan(request, err);
		if (!layout)
			return NULL;
		job_mesh_apply(load, layout);
		json_free(layout);
	}
	request->ranks_here = ranks_here;
	return mesh_layout_plan(request, err);
}

static const struct plan_flags *flags_of(const struct query *query)
{
	return FLAGS_AS(query->common, struct plan_flags);
}

/* True if the links file has the compute time of a host. */
static bool links_have_compute(const struct links *links)
{
	for (size_t h = 0; links->compute_s && h < links->hosts; h++)
		if (!isnan(links->compute_s[h]))
			return true;
	return false;
}

static int find_overlay(struct query *query, const struct job *job, struct error *err)
{
	const struct sync_planning *sync = &job_strategy(job)->planning;
	double bytes = flags_of(query)->bytes ? (double)flags_of(query)->bytes
					      : query->workload.plan.bytes;
	struct compress_network network = { .links = &query->network.links,
					    .host_of = query->network.host_of,
					    .world = query->network.world,
					    .count = (size_t)bytes / sizeof(float) };

	if (network.world > OVERLAY_RANKS && sync->describe && sync->wants_links(job->sync.params))
		return error_set(err,
				 "too many ranks to plan an overlay graph: %d; the limit is %d",
				 network.world, OVERLAY_RANKS);
	job_network_describe_sync(&job->sync, &network, &query->overlay);
	return 0;
}

/* Frees the model if a host cannot hold it. */
static int require_memory(const struct query *query, struct model *model, struct error *err)
{
	struct error why;

	if (flags_of(query)->bytes ||
	    train_memory_check_links(&query->load, &query->network.links, query->slots,
				     (size_t)query->network.world, &why) == 0)
		return 0;
	error_set(err, "%s%s", why.text,
		  model_blocks(model) > 0 && query->network.world > 1
			  ? "; to divide the model among the hosts, set parallel.stages=auto"
			  : "");
	model_free(model);
	return -1;
}

static int describe_recipe(struct query *query, struct error *err)
{
	struct job_load *load = &query->load;
	const struct job *job = &load->job;
	struct workload *workload = &query->workload;
	struct plan_env *env = &workload->plan;
	size_t world = (size_t)env->world;
	struct model *model;

	if (job_load_fits(load, world, err) < 0 || job_load_build(load, world, &model, err) < 0)
		return -1;
	if (!model)
		return 0; /* reported with the recipe's other problems */
	if (require_memory(query, model, err) < 0)
		return -1;
	workload->env.ranks_here = job->params.emulate ? world : query->slots[0];
	workload_describe(workload, model);
	if (find_overlay(query, job, err) < 0)
		return -1;
	query->measured = isnan(env->compute_s) && !links_have_compute(env->links);
	if (query->measured && calibrate_job(job, world, query->slots[0], &env->compute_s, err) < 0)
		return -1;
	if (!job_selects_tensors(job))
		query->rank_s = workload_rank_seconds(workload, env->compute_s);
	if (job_divides_model(job))
		log_warn("the plans below exchange the whole model, so they do not predict '%s'; "
			 "to measure it on this network, use `dstrain run --emulate`",
			 job->sync.entry->name);
	if (job->plan.hosts.count)
		log_warn("plan.hosts applies only to runs; to plan for fewer hosts, use --hosts");
	workload_add_faults(workload, env);
	return 0;
}

/* Without --links and --hosts, the recipe names the hosts whose probe is reused. */
static int read_network(struct query *query)
{
	const struct plan_flags *flags = flags_of(query);
	SCOPED(job_load_release) struct job_load load = { 0 };
	struct job_flags job = flags->job;
	struct error err;

	if (!job.links && !job.hosts && flags->common.operand_count > 0) {
		if (job_load(&load, flags->common.operands[0], &job) < 0) {
			job_load_report(&load);
			return EXIT_USAGE;
		}
		job.hosts = load.job.params.hosts;
	}
	if (network_from_flags(&query->network, &query->slots, &job, flags->rtt, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	return EXIT_DONE;
}

static int read_recipe(struct query *query, const char *path)
{
	struct job_load *load = &query->load;
	struct error err;
	int status = EXIT_DONE;

	if (job_load(load, path, &flags_of(query)->job) == 0 && !job_has_layout(&load->job) &&
	    describe_recipe(query, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	if (load->problems.count > 0)
		status = EXIT_USAGE;
	else
		discarded_warn(load);
	job_load_report(load);
	return status;
}

static const struct query_report *report_of(const struct query *query)
{

	return job_adapts(&query->load.job) ? &plan_auto_report : &plan_candidates_report;
}

/* Prints the candidates, the chosen one first. */
static void plan_print_table(const struct query *query)
{
	struct style style = terminal_style(STDOUT_FILENO, query->common->color);
	SCOPED(table_release)
	struct table table = { .width = query->all ? 0 : terminal_width(STDOUT_FILENO) };
	SCOPED_BUF struct buf out = { 0 };
	char *choice, *rest;

	report_of(query)->table(&table, query);
	output_fit(&table);
	table_print(&table, &out);
	choice = strchr(out.data, '\n') + 1;
	rest = strchr(choice, '\n');
	*rest++ = '\0';
	printf("%.*s", (int)(choice - out.data), out.data);
	terminal_print_styled(style.bold, choice);
	printf("\n%s", rest);
}

static void plan_print_text(const struct query *query)
{
	double compute_s = query->survey.list.plans[0].compute_s;
	const char *source = compute_s > 0 ? "" : " (set it with --compute)";

	if (query->measured)
		source = " (measured on this machine)";
	query_print(query,
		    "%d rank%s on %zu host%s, %s of parameters, %s of compute per rank and step%s",
		    query->network.world, query->network.world == 1 ? "" : "s",
		    query->network.links.hosts, query->network.links.hosts == 1 ? "" : "s",
		    units_show_bytes(query->workload.plan.bytes).text,
		    units_show_step(compute_s).text, source);
	printf("\n");
	report_of(query)->print_diagram(query);
	printf("\n");
	if (query->survey.aggregation.world) {
		SCOPED_FREE char *why =
			aggregation_explain(&query->survey.aggregation, &query->survey.rounds);

		query_print(query, "aggregation: %s", why);
		return;
	}
	plan_print_table(query);
	report_of(query)->print_choice(query);
}

/* Ratio and speed of the recipe's compressor, measured here. */
static struct json *codec_json(const struct query *query)
{
	const struct cost_codec *codec = &query->workload.plan.codec;
	struct json *json = json_object_new();

	json_add_text(json, "scheme", query->workload.plan.scheme);
	json_add_real(json, "ratio", codec->ratio);
	json_add_real(json, "encode_bytes_per_s", 1 / codec->encode_s);
	json_add_real(json, "decode_bytes_per_s", 1 / codec->decode_s);
	json_add_text(json, "verdict", query->survey.verdict);
	return json;
}

static void plan_print_json(const struct query *query)
{
	SCOPED_JSON struct json *result = result_new(&query->network);
	struct json *candidates = json_array_new();

	for (size_t i = 0; i < query->survey.list.count; i++)
		json_add(candidates, NULL, plan_json(&query->survey.list.plans[i]));
	json_add_real(result, "bytes", query->workload.plan.bytes);
	json_add_real(result, "compute_s", query->survey.list.plans[0].compute_s);
	json_add_count(result, "consensus_period", (uint64_t)query->workload.plan.consensus_period);
	json_add(result, "chosen", plan_json(&query->survey.list.plans[0]));
	json_add_real(result, "gain", query_gain(query));
	json_add_text(result, "note", query->survey.advice);
	if (query->survey.verdict)
		json_add(result, "codec", codec_json(query));
	json_add(result, "candidates", candidates);
	if (query->overlay.length)
		json_add_text(result, "overlay", query->overlay.data);
	if (query->survey.aggregation.world)
		json_add(result, "aggregation", aggregation_json(&query->survey.aggregation));
	report_of(query)->add_json(result, query);
	output_json(result);
}

/* Exit status. */
static int make_plan(struct query *query)
{
	const struct plan_flags *flags = flags_of(query);
	struct rank_plan *network = &query->network;
	struct plan_env *env = &query->workload.plan;
	int status = EXIT_DONE;

	if (read_network(query) != EXIT_DONE)
		return EXIT_USAGE;
	if (network->world > UINT16_MAX)
		return output_misuse("too many ranks: %d; the limit is %d", network->world,
				     UINT16_MAX);
	query->workload = workload_new(&(struct workload_env){ .load = &query->load,
							       .links = &network->links,
							       .host_of = network->host_of,
							       .world = network->world,
							       .faults = &query->load.job.fault });
	env->bytes = DEFAULT_BYTES;
	env->consensus_period = PERIOD;
	env->islands = true;
	env->search_s = flags->search_s;
	if (flags->compute_s > 0)
		env->compute_s = flags->compute_s;
	if (flags->common.operand_count > 0)
		status = read_recipe(query, flags->common.operands[0]);
	if (status != EXIT_DONE || job_has_layout(&query->load.job))
		return status;
	if (flags->bytes > 0)
		env->bytes = (double)flags->bytes;
	if (flags->period > 0)
		env->consensus_period = (int)flags->period;
	return planning_survey(&query->survey, &query->workload, query->rank_s);
}

/* For a recipe with the section `parallel`. If the links have no speeds, it times this machine. */
static int plan_layout(struct query *query)
{
	const struct plan_flags *flags = flags_of(query);
	struct mesh_request request = { .load = &query->load,
					.links = &query->network.links,
					.host_of = query->network.host_of,
					.world = (size_t)query->network.world,
					.faults = &query->load.job.fault,
					.search_s = flags->search_s };
	SCOPED_JSON struct json *result = result_new(&query->network);
	struct json *layout = NULL;
	struct error err;

	if (flags->bytes > 0 || flags->compute_s > 0)
		return output_misuse(
			"%s cannot be used with parallel.stages or parallel.tensor; the recipe "
			"gives the "
			"model's size, and the links file may give the speed of each host",
			flags->bytes ? "--bytes" : "--compute");
	if (job_load_fits(&query->load, request.world, &err) == 0)
		layout = plan_and_time(&request, query->slots[0], &err);
	if (!layout) {
		job_load_report(&query->load);
		return output_failure(EXIT_USAGE, &err);
	}
	json_add(result, "layout", layout);
	if (flags->common.json)
		output_json(result);
	else
		print_layout(layout, &query->workload.plan);
	return EXIT_DONE;
}

/* True if the recipe has bsp, which would not follow the best plan, and allows any plan. */
static bool needs_other_plan(const struct query *query)
{
	const struct job *job = &query->load.job;
	const struct plan_list *list = &query->survey.list;

	return list->count > 0 && job_strategy(job)->only_sums && !job_selects_tensors(job) &&
	       job_allows_fixed_plan(job) && job_choose_plan(job, list) != &list->plans[0];
}

static void print_plan_flags(const struct plan *plan, const struct job *job)
{
	if (plan->kind == PLAN_DS_SYNC)
		printf(" --sync ds_sync");
	else
		printf(" --set sync.allreduce=%s --set sync.order=planned",
		       plan_kind_name(plan->kind));
	if (job_compresses(job) && !plan->compressed)
		printf(" --compress none");
}

static void suggest_exact(const struct plan_list *list, const struct job *job)
{
	for (const struct plan *plan = list->plans; plan < list->plans + list->count; plan++)
		if (plan_is_allreduce(plan) && !plan->compressed && !plan->on_request) {
			if (plan == job_choose_plan(job, list))
				return;
			printf("\nfor an exact plan:");
			print_plan_flags(plan, job);
			return;
		}
}

static void suggest_run(const struct query *query)
{
	const struct plan_flags *flags = flags_of(query);
	const char *hosts = recipe_value(&query->load.given, "hosts", "local");
	bool local = strcmp(hosts, "local") == 0 || strncmp(hosts, "local:", strlen("local:")) == 0;

	if (needs_other_plan(query) && query->survey.list.plans[0].kind == PLAN_DS_SYNC)
		suggest_exact(&query->survey.list, &query->load.job);
	printf("\nnext: dstrain run %s", shell_path(flags->common.operands[0]).text);
	if (flags->job.hosts || (local && !query->load.job.params.emulate))
		printf(" --hosts %s",
		       shell_quote(flags->job.hosts ? flags->job.hosts : "HOSTS").text);
	if (flags->job.links)
		printf(" --links %s", shell_path(flags->job.links).text);
	if (flags->job.adapts)
		printf(" --auto");
	for (size_t i = 0; i < flags->job.set.count; i++)
		printf(" --set %s", shell_quote(flags->job.set.values[i]).text);
	if (flags->period > 0)
		printf(" --set plan.consensus_period=%zu", flags->period);
	if (needs_other_plan(query))
		print_plan_flags(&query->survey.list.plans[0], &query->load.job);
	printf("\n");
}

static int plan_main(const struct flags *common)
{
	const struct plan_flags *flags = FLAGS_AS(common, struct plan_flags);
	struct query query = { .common = common, .all = flags->all };
	int status;

	if ((flags->job.set.count > 0 || flags->job.adapts) && flags->common.operand_count == 0)
		return output_misuse("%s needs a RECIPE argument",
				     flags->job.adapts ? "--auto" : "--set");
	status = make_plan(&query);
	if (status == EXIT_DONE && job_has_layout(&query.load.job))
		status = plan_layout(&query);
	else if (status == EXIT_DONE && flags->common.json)
		plan_print_json(&query);
	else if (status == EXIT_DONE)
		plan_print_text(&query);
	if (status == EXIT_DONE && common->operand_count > 0 && !common->json && !common->quiet)
		suggest_run(&query);
	free(query.slots);
	free(query.rank_s);
	buf_release(&query.overlay);
	planning_survey_release(&query.survey);
	workload_release(&query.workload);
	rank_plan_release(&query.network);
	job_load_release(&query.load);
	return status;
}

#define TO(field) offsetof(struct plan_flags, field)

static const struct flag plan_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_SYNC(TO(job.set)) },
	{ FLAG_COMPRESS(TO(job.set)) },
	{ FLAG_AUTO(TO(job.adapts)) },
	{ FLAG_LINKS(TO(job.links)) },
	{ FLAG_RTT(TO(rtt)) },
	{ { "bytes", OPT_BYTES, TO(bytes), "0",
	    "size of the model's parameters (default: from the recipe, or 4MiB)", .min = 0,
	    .max = 1e15 },
	  "SIZE" },
	{ { "compute", OPT_SECONDS, TO(compute_s), "0s",
	    "compute time per step (default: from the links file, or measured on this machine)",
	    .min = 0, .max = 86400 },
	  "TIME" },
	{ { "period", OPT_COUNT, TO(period), "0",
	    "maximum number of steps for an update to be averaged over all ranks (default: from "
	    "the recipe, or 8)",
	    .max = 1024 },
	  "COUNT" },
	{ { "search", OPT_SECONDS, TO(search_s), "1s",
	    "time limit for searching for a better rank order", .min = 0, .max = 86400 },
	  "TIME" },
	{ { "all", OPT_BOOL, TO(all), "no", "show every plan and column, with a full legend" } },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item plan_examples[] = {
	{ "plan recipe.yaml --links links.json", "Plan a recipe on a measured network" },
	{ "plan recipe.yaml --links links.json --all", "List every plan, with its bottleneck" },
	{ "plan recipe.yaml --links links.json --auto", "Show what --auto would choose, and why" },
	{ "plan --links links.json --bytes 100MiB --compute 200ms",
	  "Plan for a model size and compute time" },
	{ 0 },
};

const struct command plan_command = {
	.name = "plan",
	.operands = "[RECIPE]",
	.least = 0,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = plan_flag_table,
	.flags_size = sizeof(struct plan_flags),
	.summary = "Choose the fastest way to synchronise on a network",
	.details = "Predicts the step time and bottleneck of each allreduce algorithm, and of "
		   "ds_sync (averaging in small groups that change every step), on the network in "
		   "--links, or in the latest probe of the hosts. Does not start workers or "
		   "connect to hosts, so it also works for "
		   "networks you do not have. --hosts selects hosts and sets their slots.\n"
		   "The compute time per step comes from --compute, the links file, or a short "
		   "measurement on this machine. If the recipe has a compression scheme, its ratio "
		   "and speed are measured too, and each plan is listed with and without it.\n"
		   "With --auto, also compares compression, overlap, longer periods and fewer "
		   "hosts, by their time to reach the same loss.",
	.examples = plan_examples,
	.manual = "dstrain-network",
	.run = plan_main,
};
