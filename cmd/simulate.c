/* dstrain simulate: replays a trace of jobs under several scheduling policies. */
#include <stdio.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/simulate/outcome.h"
#include "cmd/simulate/page.h"
#include "cmd/simulate/scenario.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/system/file.h"

enum { POLICIES = 32 };

struct policies {
	const struct schedule_policy *items[POLICIES];
	size_t count;
};

/* "fifo,least" */
static int read_policies(struct policies *policies, const char *text, struct error *err)
{
	for (;;) {
		size_t length = strcspn(text, ",");
		SCOPED_FREE char *name = xstrndup(text, length);
		const struct entry *entry = output_find(&schedule_policies, name, err);

		if (!entry)
			return -1;
		if (policies->count == POLICIES)
			return error_set(err, "--policy lists more than %d policies", POLICIES);
		policies->items[policies->count++] =
			(const struct schedule_policy *)(const void *)entry;
		if (!text[length])
			return 0;
		text += length + 1;
	}
}

static void print_text(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		       size_t count, const char *notes)
{
	struct table table = { 0 };
	SCOPED_FREE char *title = scenario_title(scenario);

	printf("%s\n\n", title);
	outcome_table(&table, outcomes, count);
	output_table(&table);
	printf("\n");
	output_paragraph(
		"wait is the time in the queue, and JCT (job completion time) the time from "
		"submission to finish. speedup compares the mean JCT with the first policy's.");
	printf("\nassumptions:\n%s", notes);
}

static void print_json(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		       size_t count, const char *notes)
{
	SCOPED_JSON struct json *json = json_object_new();

	json_add_count(json, "hosts", scenario->hosts.count);
	json_add_count(json, "slots", scenario->env.slots);
	json_add_count(json, "jobs", scenario->env.job_count);
	json_add_count(json, "jobs_too_large", scenario->too_large);
	json_add(json, "policies", outcome_json(outcomes, count));
	json_add(json, "assumed", output_lines_json(notes));
	output_json(json);
}

static int write_page(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		      size_t count, const char *notes)
{
	SCOPED_BUF struct buf page = { 0 };
	struct error err;

	simulate_page(scenario, outcomes, count, notes, &page);
	if (file_save(scenario->flags->output, page.data, page.length, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return EXIT_DONE;
}

static int simulate(const struct flags *common)
{
	const struct simulate_flags *flags = FLAGS_AS(common, struct simulate_flags);
	struct policies policies = { 0 };
	SCOPED(scenario_release) struct scenario scenario = { 0 };
	struct simulation_outcome outcomes[POLICIES];
	SCOPED_BUF struct buf notes = { 0 };
	struct error err;
	int status = EXIT_DONE;

	if (read_policies(&policies, flags->policy, &err) < 0 ||
	    scenario_open(&scenario, flags, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	for (size_t i = 0; i < policies.count; i++) {
		scenario.env.policy = policies.items[i];
		outcome_make(&outcomes[i], &scenario.env);
	}
	scenario_explain(&scenario, &notes);
	(flags->common.json ? print_json : print_text)(&scenario, outcomes, policies.count,
						       buf_text(&notes));
	if (flags->output)
		status = write_page(&scenario, outcomes, policies.count, buf_text(&notes));
	for (size_t i = 0; i < policies.count; i++)
		replay_release(&outcomes[i].replay);
	return status;
}

#define TO(field) offsetof(struct simulate_flags, field)

static const struct flag simulate_flag_table[] = {
	{ FLAG_HOSTS(TO(hosts)) },
	{ FLAG_LINKS(TO(links)) },
	{ FLAG_RTT(TO(rtt)) },
	{ { "policy", OPT_TEXT, TO(policy), "fifo,sjf,least",
	    "policies to compare; see `dstrain list policy`" },
	  "NAMES" },
	{ { "elastic", OPT_REAL, TO(elastic), "1", "fraction of jobs that are elastic", .min = 0,
	    .max = 1 },
	  "FRACTION" },
	{ { "largest", OPT_BOOL, TO(largest), "no",
	    "with --elastic: choose the jobs with the most slot time, instead of random ones" } },
	{ { "stretch", OPT_TEXT, TO(stretch), "2",
	    "slots that an elastic job can use, as a multiple of its request, such as 2 or "
	    "0.5..4" },
	  "RANGE" },
	{ { "lent", OPT_TEXT, TO(lent), "",
	    "extra borrowed hosts: 40 for a pool whose availability varies over the day, or "
	    "4@19:00-08:00 for fixed hours" },
	  "HOSTS" },
	{ { "roaming", OPT_REAL, TO(roaming), "1", "fraction of jobs that may use borrowed hosts",
	    .min = 0, .max = 1 },
	  "FRACTION" },
	{ { "pause", OPT_SECONDS, TO(pause_s), "10s", "time a job loses whenever it is resized",
	    .min = 0, .max = 86400 },
	  "TIME" },
	{ { "compute", OPT_SECONDS, TO(job_s), "0s",
	    "with --links: compute time per step on one slot", .min = 0, .max = 86400 },
	  "TIME" },
	{ { "bytes", OPT_BYTES, TO(job_bytes), "4MiB", "with --links: size of a job's parameters",
	    .min = 1, .max = 1e15 },
	  "SIZE" },
	{ { "seed", OPT_COUNT, TO(seed), "0",
	    "random seed for choosing which jobs are elastic or may use borrowed hosts (default: "
	    "0)",
	    .min = 0, .max = 1e15 },
	  "COUNT" },
	{ { "output", OPT_TEXT, TO(output), "", "write an HTML page with charts" }, "FILE", 'o' },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item simulate_examples[] = {
	{ "simulate trace.csv -H local:64", "Compare the default policies on 64 slots" },
	{ "simulate trace.csv -H hosts.yaml --policy fifo,aryl -o policies.html",
	  "Compare two policies and write charts" },
	{ 0 },
};

const struct command simulate_command = {
	.name = "simulate",
	.operands = "TRACE",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = simulate_flag_table,
	.flags_size = sizeof(struct simulate_flags),
	.summary = "Compare scheduling policies on a trace of jobs",
	.details = "TRACE is a CSV file with the submission time, duration and slot count of each "
		   "job, such as the columns timestamp,duration,num_gpus. An optional column named "
		   "elastic marks the jobs that may be elastic. Other columns are "
		   "ignored. Does not start jobs or connect to hosts.",
	.examples = simulate_examples,
	.manual = "dstrain-network",
	.publishes = true,
	.run = simulate,
};
