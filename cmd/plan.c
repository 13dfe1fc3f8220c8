/* dstrain plan: predicts step times on a network and chooses the fastest communication plan. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/commands.h"
#include "cmd/plan/plan_auto.h"
#include "cmd/plan/plan_candidates.h"
#include "cmd/plan/plan_links.h"
#include "cmd/plan/plan_stages.h"
#include "cmd/recipe/job_aggregation.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/train_memory.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/links/links.h"
#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"
#include "lib/plan/speedup.h"
#include "lib/protocol/rank_plan.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_ist.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_private.h"
#include "runtime/model/stage.h"
#include "runtime/sync/core/sync.h"

#define WORTH_NOTE 1.5 /* minimum gain of `--auto` for a note */

enum { PERIOD = 8, TEXT = 32, DEFAULT_BYTES = 4 << 20, GROUPS_SHOWN = 8, RANKS_SHOWN = 8 };
enum { OVERLAY_RANKS = 4096 }; /* the time grows with the cube, and memory with the square */

struct plan_flags {
	struct flags common;
	struct job_flags job;
	char *rtt;
	size_t bytes, period; /* 0: not given */
	double compute_s;     /* 0: not given */
	double search_s;
};

/* Request and result. */
struct planning {
	const struct plan_flags *flags;
	struct job_load load;
	struct links links; /* links of the hosts that take part */
	size_t *slots;	    /* [hosts] */
	int *host_of;	    /* [world] */
	struct plan_env env;
	struct plan_list list;
	char *advice, *verdict; /* NULL: none */
	bool measured;		/* compute_s, on this machine */
	bool adapts;		/* the recipe has both sync and compress auto */
	double *compute_s;	/* [world]; NULL without a recipe */
	struct choice_env choice_env;
	struct choices choices; /* of `--auto`; empty without a recipe */
	char *speedup;		/* NULL: none */
	struct buf overlay;	/* of the recipe's strategy; empty: none */
	struct aggregation_env rounds;
	struct aggregation aggregation; /* zeroed unless the recipe may have aggregators */
};

/* True if the links file has the compute time of a host. */
static bool links_have_compute(const struct links *links)
{
	for (size_t h = 0; links->compute_s && h < links->hosts; h++)
		if (!isnan(links->compute_s[h]))
			return true;
	return false;
}

static int find_overlay(struct planning *planning, const struct job *job, struct error *err)
{
	const struct sync_planning *sync = &job_strategy(job)->planning;
	double bytes =
		planning->flags->bytes ? (double)planning->flags->bytes : planning->env.bytes;
	struct compress_network network = { .links = &planning->links,
					    .host_of = planning->host_of,
					    .world = planning->env.world,
					    .count = (size_t)bytes / sizeof(float) };

	if (network.world > OVERLAY_RANKS && sync->describe && sync->wants_links(job->sync.params))
		return error_set(err,
				 "too many ranks to plan an overlay graph: %d; the limit is %d",
				 network.world, OVERLAY_RANKS);
	job_network_describe_sync(&job->sync, &network, &planning->overlay);
	return 0;
}

/* Frees the model if a host cannot hold it. */
static int require_memory(const struct planning *planning, struct model *model, struct error *err)
{
	struct error why;

	if (planning->flags->bytes ||
	    train_memory_check_links(&planning->load, &planning->links, planning->slots,
				     (size_t)planning->env.world, &why) == 0)
		return 0;
	error_set(err, "%s%s", why.text,
		  model_blocks(model) > 0 && planning->env.world > 1
			  ? "; to divide the model among the hosts, set parallel.stages=auto"
			  : "");
	model_free(model);
	return -1;
}

static int judge_recipe(struct planning *planning, struct job_load *load, struct error *err)
{
	const struct job *job = &load->job;
	size_t world = (size_t)planning->env.world;
	struct model *model;

	if (job_load_fits(load, world, err) < 0 || job_load_build(load, world, &model, err) < 0)
		return -1;
	if (!model)
		return 0; /* reported with the recipe's other problems */
	if (require_memory(planning, model, err) < 0)
		return -1;
	model = job_shared_part(job, model);
	job_plan_inputs(job, model, &planning->env);
	if (find_overlay(planning, job, err) < 0) {
		model_free(model);
		return -1;
	}
	calibrate_buckets(&planning->env, job, model);
	planning->choice_env.world = planning->env.world;
	job_choice_model(job, model, &planning->choice_env);
	if (!job_chooses_scheme(job))
		calibrate_codec(&planning->env.codec, job, model, load->steps,
				job->params.emulate ? world : planning->slots[0]);
	model_free(model);
	planning->measured =
		isnan(planning->env.compute_s) && !links_have_compute(&planning->links);
	if (planning->measured &&
	    calibrate_job(job, world, planning->slots[0], &planning->env.compute_s, err) < 0)
		return -1;
	planning->adapts = job_adapts(job);
	planning->rounds = job_aggregation(job);
	planning->compute_s = calibrate_ranks(&planning->env, job);
	job_choice_steps(job, load->steps, load->epoch_steps, &planning->choice_env);
	if (job_trains_subnets(job))
		log_warn("the plans below exchange the whole model, so they do not predict 'ist'; "
			 "to measure it on this network, use `dstrain run --emulate`");
	if (job->plan.hosts.count)
		log_warn("plan.hosts applies only to runs; to plan for fewer hosts, use --hosts");
	calibrate_faults(&planning->env, job);
	return 0;
}

static int read_recipe(struct planning *planning, const char *path)
{
	struct job_load *load = &planning->load;
	struct error err;
	int status = EXIT_DONE;

	if (job_load(load, path, &planning->flags->job) == 0 && !job_has_layout(&load->job) &&
	    judge_recipe(planning, load, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	if (load->problems.count > 0)
		status = EXIT_USAGE;
	job_load_report(load);
	return status;
}

/* "h1", or "h1:0" where a host has several. */
static void plan_add_rank(const struct planning *planning, int rank, struct buf *out)
{
	int host = planning->host_of[rank], first = rank;

	buf_addf(out, "%s", planning->links.names[host]);
	while (first > 0 && planning->host_of[first - 1] == host)
		first--;
	if (planning->slots[host] > 1)
		buf_addf(out, ":%d", rank - first);
}

/* "h1 h2 | h3 h4", truncated unless --verbose. */
static void add_groups(const struct planning *planning, const struct partition *phase,
		       struct buf *out)
{
	const int *ranks = phase->ranks;
	bool all = planning->flags->common.verbose;

	PARTITION_GROUPS (phase, g, ranks) {
		if (g == GROUPS_SHOWN && !all) {
			buf_addf(out, " | and %d more", phase->groups - g);
			return;
		}
		buf_addf(out, "%s", g ? " | " : "");
		for (int i = 0; i < phase->sizes[g]; i++) {
			if (i == RANKS_SHOWN && phase->groups > 1 && !all) {
				buf_addf(out, " and %d more", phase->sizes[g] - i);
				break;
			}
			buf_addf(out, "%s", i ? " " : "");
			plan_add_rank(planning, ranks[i], out);
		}
	}
}

/* Prints all candidates, the chosen one first. */
static void plan_print_table(const struct planning *planning)
{
	struct style style = terminal_style(STDOUT_FILENO, planning->flags->common.color);
	struct table table = { 0 };
	struct buf out = { 0 };
	char *choice, *rest;

	if (planning->adapts)
		plan_auto_table(&table, &planning->choices);
	else
		plan_candidates_table(&table, &planning->list, planning->verdict);
	table_print(&table, &out);
	choice = strchr(out.data, '\n') + 1;
	rest = strchr(choice, '\n');
	*rest++ = '\0';
	printf("%.*s", (int)(choice - out.data), out.data);
	terminal_print_styled(style.bold, choice);
	printf("\n%s", rest);
	buf_release(&out);
	table_release(&table);
}

/* True for the baseline: a ring in rank order. */
static bool is_reference(const struct plan *plan)
{
	return plan->kind == PLAN_RING && !plan->compressed && plan_is_in_given_order(plan);
}

/* Speed-up of a step over the baseline. */
static double gain(const struct planning *planning)
{
	const struct plan_list *list = &planning->list;

	for (size_t i = 0; i < list->count; i++)
		if (is_reference(&list->plans[i]))
			return list->plans[0].step_s > 0
				       ? list->plans[i].step_s / list->plans[0].step_s
				       : 1;
	return 1;
}

static void print_groups(const struct planning *planning, const struct plan *chosen)
{
	struct buf out = { 0 };

	if (chosen->kind == PLAN_DS_SYNC)
		printf("averaging groups, separated by |:\n");
	for (int p = 0; p < chosen->schedule.phases; p++) {
		if (chosen->kind != PLAN_DS_SYNC)
			buf_addf(&out, "order: ");
		else if (!plan_label_steps(&chosen->schedule, p, &out))
			continue;
		add_groups(planning, &chosen->schedule.phase[p], &out);
		buf_addf(&out, "\n");
	}
	fputs(buf_text(&out), stdout);
	buf_release(&out);
}

static void print_choice(const struct planning *planning)
{
	const struct plan *chosen = &planning->list.plans[0];
	char *label = plan_label(chosen->name);

	printf("\nchosen: %s", label);
	free(label);
	if (!is_reference(chosen))
		printf(", %.2f times as fast as a ring in the given order", gain(planning));
	printf("\n");
	if (chosen->factor >= CHOICE_FREE)
		printf("quality: expect about %.0f %% more steps than bsp needs for the same "
		       "loss\n",
		       100 * (chosen->factor - 1));
	print_groups(planning, chosen);
	if (planning->overlay.length)
		printf("sync.graph: %s\n", planning->overlay.data);
	if (planning->verdict)
		printf("note: %s\n", planning->verdict);
	if (planning->advice)
		printf("note: %s\n", planning->advice);
	if (planning->speedup)
		printf("note: %s than the chosen plan; add --auto for details\n",
		       planning->speedup);
	if (!planning->flags->common.quiet)
		plan_label_legend(&planning->list);
}

static void print_decision(const struct planning *planning)
{
	const struct choice *choice = &planning->choices.entries[0];

	plan_auto_print_choice(&planning->choices, &planning->choice_env, &planning->list);
	if (choice->plan.schedule.phases && !choice->keeps)
		print_groups(planning, &choice->plan);
	if (!planning->flags->common.quiet)
		plan_auto_print_legend();
}

static void plan_print_text(const struct planning *planning)
{
	double compute_s = planning->list.plans[0].compute_s;
	const char *source = compute_s > 0 ? "" : " (set it with --compute)";
	char bytes[TEXT], compute[TEXT];

	if (planning->measured)
		source = " (measured on this machine)";
	printf("%d rank%s on %zu host%s, %s of parameters, %s of compute per step%s\n\n",
	       planning->env.world, planning->env.world == 1 ? "" : "s", planning->links.hosts,
	       planning->links.hosts == 1 ? "" : "s",
	       units_show_bytes(bytes, sizeof(bytes), planning->env.bytes),
	       units_show_step(compute, sizeof(compute), compute_s), source);
	if (planning->aggregation.world) {
		char *why = aggregation_explain(&planning->aggregation, &planning->rounds);

		printf("aggregation: %s\n", why);
		free(why);
		return;
	}
	plan_print_table(planning);
	if (planning->adapts)
		print_decision(planning);
	else
		print_choice(planning);
}

/* Ratio and speed of the recipe's compressor, measured here. */
static struct json *codec_json(const struct planning *planning)
{
	const struct cost_codec *codec = &planning->env.codec;
	struct json *json = json_object_new();

	json_add_text(json, "scheme", planning->env.scheme);
	json_add_real(json, "ratio", codec->ratio);
	json_add_real(json, "encode_bytes_per_s", 1 / codec->encode_s);
	json_add_real(json, "decode_bytes_per_s", 1 / codec->decode_s);
	json_add_text(json, "verdict", planning->verdict);
	return json;
}

static void plan_print_json(const struct planning *planning)
{
	struct json *result = json_object_new(), *ranks = json_array_new();
	struct json *candidates = json_array_new();

	for (int rank = 0; rank < planning->env.world; rank++)
		json_add_text(ranks, NULL, planning->links.names[planning->host_of[rank]]);
	for (size_t i = 0; i < planning->list.count; i++)
		json_add(candidates, NULL, plan_json(&planning->list.plans[i]));
	json_add_count(result, "world", (uint64_t)planning->env.world);
	json_add(result, "ranks", ranks);
	json_add_real(result, "bytes", planning->env.bytes);
	json_add_real(result, "compute_s", planning->list.plans[0].compute_s);
	json_add_count(result, "consensus_period", (uint64_t)planning->env.consensus_period);
	json_add(result, "chosen", plan_json(&planning->list.plans[0]));
	json_add_real(result, "gain", gain(planning));
	json_add_text(result, "note", planning->advice);
	if (planning->verdict)
		json_add(result, "codec", codec_json(planning));
	json_add(result, "candidates", candidates);
	if (planning->overlay.length)
		json_add_text(result, "overlay", planning->overlay.data);
	if (planning->aggregation.world)
		json_add(result, "aggregation", aggregation_json(&planning->aggregation));
	if (planning->speedup)
		json_add_text(result, "advice", planning->speedup);
	if (planning->adapts)
		plan_auto_add_json(result, &planning->choices, &planning->choice_env);
	output_json(result);
	json_free(result);
}

/* Finds the decision of `--auto`, or its gain if the recipe does not use it. */
static void search_choices(struct planning *planning)
{
	struct choice_env *env = &planning->choice_env;

	env->links = &planning->links;
	env->host_of = planning->host_of;
	env->world = planning->env.world;
	env->compute_s = planning->compute_s;
	env->bytes = planning->env.bytes;
	if (planning->links.hosts == 1) /* such a run is plain bsp */
		env->most = CHOICE_EXACT;
	choice_search(&planning->choices, env);
	if (!planning->adapts && planning->links.hosts > 1)
		planning->speedup =
			speedup_advice(&planning->choices.entries[0],
				       plan_seconds(&planning->list.plans[0]), WORTH_NOTE);
}

static int choose_aggregators(struct planning *planning, struct error *err)
{
	struct aggregation_env *env = &planning->rounds;

	if (env->mode == AGGREGATION_ALLREDUCE)
		return 0;
	env->links = &planning->links;
	env->host_of = planning->host_of;
	env->world = planning->env.world;
	env->bytes = planning->env.bytes;
	env->plan = job_choose_plan(&planning->load.job, &planning->list);
	return aggregation_choose(&planning->aggregation, env, err);
}

/* Exit status. */
static int make_plan(struct planning *planning)
{
	const struct plan_flags *flags = planning->flags;
	struct error err;
	int status = plan_links_read(&planning->links, &planning->slots, &flags->job, flags->rtt);

	if (status != EXIT_DONE)
		return status;
	planning->host_of =
		rank_plan_spread(planning->slots, planning->links.hosts, &planning->env.world);
	if (planning->env.world > UINT16_MAX) {
		log_error("too many ranks: %d; the limit is %d", planning->env.world, UINT16_MAX);
		return EXIT_USAGE;
	}
	planning->env.host_of = planning->host_of;
	planning->env.bytes = DEFAULT_BYTES;
	planning->env.compute_s = flags->compute_s > 0 ? flags->compute_s : NAN;
	if (flags->common.operand_count > 0)
		status = read_recipe(planning, flags->common.operands[0]);
	if (status != EXIT_DONE || job_has_layout(&planning->load.job))
		return status;
	if (flags->bytes > 0)
		planning->env.bytes = (double)flags->bytes;
	if (flags->period > 0)
		planning->env.consensus_period = (int)flags->period;
	if (plan_build(&planning->list, &planning->env, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (choose_aggregators(planning, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	planning->advice = plan_advice(&planning->env, &planning->list.plans[0]);
	planning->verdict = plan_verdict(planning->env.scheme, &planning->list);
	if (planning->compute_s && !job_selects_tensors(&planning->load.job))
		search_choices(planning);
	return EXIT_DONE;
}

static int plan_layout(struct planning *planning)
{
	const struct plan_flags *flags = planning->flags;

	if (flags->bytes == 0 && flags->compute_s == 0)
		return plan_stages(&planning->load, &planning->env, planning->slots[0],
				   flags->common.json);
	log_error("%s cannot be used with parallel.stages or parallel.tensor; the recipe gives the "
		  "model's size, and the links file may give the speed of each host",
		  flags->bytes ? "--bytes" : "--compute");
	return EXIT_USAGE;
}

static int plan_main(const struct flags *common)
{
	const struct plan_flags *flags = FLAGS_AS(common, struct plan_flags);
	struct planning planning = { .flags = flags,
				     .env = { .links = &planning.links,
					      .consensus_period = PERIOD,
					      .search_s = flags->search_s } };
	int status;

	if (!flags->job.links) {
		log_error("no network given; measure it with `dstrain probe --save links.json`, "
			  "and plan with --links links.json");
		return EXIT_USAGE;
	}
	if ((flags->job.set.count > 0 || flags->job.adapts) && flags->common.operand_count == 0) {
		log_error("%s needs a RECIPE argument", flags->job.adapts ? "--auto" : "--set");
		return EXIT_USAGE;
	}
	status = make_plan(&planning);
	if (status == EXIT_DONE && job_has_layout(&planning.load.job))
		status = plan_layout(&planning);
	else if (status == EXIT_DONE && flags->common.json)
		plan_print_json(&planning);
	else if (status == EXIT_DONE)
		plan_print_text(&planning);
	free(planning.slots);
	free(planning.host_of);
	free(planning.advice);
	free(planning.verdict);
	free(planning.compute_s);
	free(planning.speedup);
	buf_release(&planning.overlay);
	choices_release(&planning.choices);
	plan_list_release(&planning.list);
	aggregation_release(&planning.aggregation);
	links_release(&planning.links);
	job_load_release(&planning.load);
	return status;
}

#define TO(field) offsetof(struct plan_flags, field)

static const struct flag plan_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ FLAG_SET(TO(job.set)) },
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
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item plan_examples[] = {
	{ "plan recipe.yaml --links links.json", "Plan a recipe on a measured network" },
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
		   "--links. Does not start workers or connect to hosts, so it also works for "
		   "networks you do not have. --hosts selects hosts and sets their slots.\n"
		   "The compute time per step comes from --compute, the links file, or a short "
		   "measurement on this machine. If the recipe has a compressor, its ratio and "
		   "speed are measured too, and each plan is listed with and without it.\n"
		   "With --auto, also compares compression, overlap, longer periods and fewer "
		   "hosts, by their time to reach the same loss.",
	.examples = plan_examples,
	.manual = "dstrain-network",
	.run = plan_main,
};
