/* A rank that measures links instead of training. Rank 0 runs the survey. */
#include "runtime/worker/probe.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/survey/survey.h"
#include "lib/survey/survey_text.h"
#include "lib/system/clock.h"
#include "runtime/backend/calibrate.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/probe/probe_step.h"
#include "runtime/transport/emulate.h"
#include "runtime/transport/transport.h"
#include "runtime/worker/rank.h"

#define LINKS_S	      1.0  /* minimum time between complete reports */
#define LINKS_BYTES_S 2e-7 /* plus this time for each byte of the last one */
#define OUTBOX_S      0.5  /* time for a report to leave before the next measurement */

/* State of the rank. Zeroed is valid. */
struct probe {
	struct rank *rank;
	struct probe_team team;
	size_t hosts;
	char **names, **groups; /* [hosts] */
	struct survey *survey;	/* NULL except on rank 0 */
	bool compute_only;
	struct survey_report report;
	double *compute_s;	    /* [hosts] of a training step; NULL: not measured */
	struct link_host *machines; /* [hosts], instead of compute_s for stages; may be NULL */
	double began, links_due;
};

/* Name of the emulated host, if links are emulated. */
static const char *host_of(const struct rank_env *env, size_t rank)
{
	const struct emulator *emulator = env->hub ? net_hub_emulator(env->hub) : NULL;

	return emulator ? emulator_host(emulator, (int)rank) : env->peers[rank].host;
}

/* Names the ranks of one host by their number there. */
static char *probe_name_of(const struct rank_env *env, size_t rank)
{
	const char *host = host_of(env, rank);
	size_t here = 0, before = 0;

	for (size_t i = 0; i < env->plan->world; i++) {
		bool same = strcmp(host_of(env, i), host) == 0;

		here += same;
		before += same && i < rank;
	}
	return here > 1 ? xasprintf("%s/%zu", host, before) : xstrdup(host);
}

static int build_survey(struct probe *probe, struct error *err)
{
	const struct rank_env *env = probe->rank->env;
	struct survey_params params;

	if (survey_params_parse(&params, probe->groups, probe->hosts, env->plan->probe, err) < 0)
		return -1;
	for (size_t i = 0; i < probe->hosts; i++)
		probe->names[i] = probe_name_of(env, i);
	probe->compute_only = params.compute_only;
	probe->survey = survey_new((const char *const *)probe->names, probe->hosts, &params);
	return 0;
}

static int probe_set_up(struct probe *probe, struct error *err)
{
	probe->hosts = probe->rank->env->plan->world;
	probe->names = xcalloc(probe->hosts, sizeof(*probe->names));
	probe->groups = xcalloc(probe->hosts, sizeof(*probe->groups));
	if (probe->rank->rank == 0 && build_survey(probe, err) < 0)
		return -1;
	probe->team.net = rank_connect(probe->rank, err);
	if (!probe->team.net)
		return -1;
	probe_team_begin(&probe->team);
	return 0;
}

/* Sends progress, and from time to time all results so far. `why` NULL: the final report. */
static void probe_report(struct probe *probe, const char *why)
{
	struct survey_report *report = &probe->report;
	double now = clock_now();
	bool links = !why || now >= probe->links_due;
	struct outbox *outbox = probe->rank->env->outbox;
	struct buf text = { 0 };
	struct links known = { 0 }; /* borrows its arrays */

	report->why = why ? xstrdup(why) : NULL;
	report->done_s = now - probe->began;
	report->left_s = why ? survey_left(probe->survey) : 0;
	report->bytes = probe->team.bytes;
	report->searched = survey_searched(probe->survey);
	if (links)
		known = *survey_links(probe->survey);
	if (probe->compute_s)
		known.compute_s = probe->compute_s;
	if (probe->machines)
		known.machines = probe->machines;
	survey_report_print(report, links ? &known : NULL, survey_streams(probe->survey), &text);
	if (links)
		probe->links_due = now + LINKS_S + LINKS_BYTES_S * (double)text.length;
	outbox_send_text(outbox, CONTROL_SURVEY, 0, buf_text(&text));
	outbox_wait(outbox, 0, now + OUTBOX_S);
	free(report->why);
	report->why = NULL;
	buf_release(&text);
}

static int run_survey(struct probe *probe, struct error *err)
{
	struct survey_step step;
	int status = 0;

	probe->began = clock_now();
	while (status == 0 && !probe->compute_only && survey_next(probe->survey, &step)) {
		SCOPED_FREE struct survey_result *results = xcalloc(step.count, sizeof(*results));

		probe_report(probe, step.why);
		status = probe_team_lead(&probe->team, &step, results, err);
		probe->report.steps++;
		probe->report.flows += step.count;
		if (status == 0) {
			survey_take(probe->survey, results);
			survey_clock(probe->survey, clock_now() - probe->began, probe->team.bytes);
		}
	}
	if (status < 0)
		return -1;
	probe_report(probe, NULL);
	return probe_team_dismiss(&probe->team, err);
}

/* Measures this host's computation of a step, on its first rank. */
static int try_step(struct probe *probe, const size_t *slots, double *seconds, struct error *err)
{
	const struct rank_env *rank = probe->rank->env;
	struct backend_env env = { .job = rank->job,
				   .train = rank->train,
				   .test = rank->test,
				   .ranks_here = slots[probe->rank->rank] };

	for (size_t i = 0; i < probe->hosts; i++) {
		env.rank += i < probe->rank->rank ? (unsigned)slots[i] : 0;
		env.world += (unsigned)slots[i];
	}
	return calibrate(&env, seconds, &probe->report.outline, err);
}

/* Sums all[hosts * count], in which each host has filled in its own `count` numbers. */
static int share_results(struct probe *probe, float *all, size_t count, struct error *err)
{
	SCOPED_FREE int *ranks = xcalloc(probe->hosts, sizeof(*ranks));
	struct group world = group_world(ranks, (int)probe->hosts, (int)probe->rank->rank);

	return coll_allreduce(probe->team.net, &world, COLL_FLAT, all, probe->hosts * count, err);
}

/* All hosts measure at the same time, then exchange the results. */
static int try_steps(struct probe *probe, const size_t *slots, struct error *err)
{
	SCOPED_FREE float *all = xcalloc(probe->hosts, sizeof(*all));
	double seconds;

	if (try_step(probe, slots, &seconds, err) < 0)
		return -1;
	all[probe->rank->rank] = (float)seconds;
	if (share_results(probe, all, 1, err) < 0)
		return -1;
	probe->compute_s = xcalloc(probe->hosts, sizeof(*probe->compute_s));
	for (size_t i = 0; i < probe->hosts; i++)
		probe->compute_s[i] = (double)all[i];
	return 0;
}

/* Like try_steps, for a model that may be too large for one host. */
static int try_stages(struct probe *probe, const size_t *slots, struct error *err)
{
	const struct rank_env *env = probe->rank->env;
	struct model_env outline = job_model_env(env->job, env->train);
	SCOPED_FREE float(*all)[6] = xcalloc(probe->hosts, sizeof(*all));
	float *own = all[probe->rank->rank];
	struct link_host host;

	if (calibrate_host(&host, env->job, &outline, slots[probe->rank->rank], err) < 0)
		return -1;
	own[0] = (float)host.block_flops_per_s;
	own[1] = (float)host.head_flops_per_s;
	own[2] = (float)host.memory_bytes;
	own[3] = (float)host.gpu_memory_bytes;
	own[4] = (float)host.rank_memory_bytes;
	own[5] = (float)host.gpu_integrated;
	if (share_results(probe, (float *)all, ARRAY_SIZE(*all), err) < 0)
		return -1;
	probe->machines = xcalloc(probe->hosts, sizeof(*probe->machines));
	for (size_t i = 0; i < probe->hosts; i++)
		probe->machines[i] = (struct link_host){ all[i][0], all[i][1], all[i][2],
							 all[i][3], all[i][4], all[i][5] };
	return 0;
}

/* Measures computation only for a recipe that is trained next. */
static int calibrate_hosts(struct probe *probe, struct error *err)
{
	SCOPED_FREE size_t *slots = survey_slots_parse(probe->rank->env->plan->probe, probe->hosts);
	int status = 0;

	if (slots)
		status = job_has_layout(probe->rank->env->job) ? try_stages(probe, slots, err)
							       : try_steps(probe, slots, err);
	if (slots && status == 0 && probe->rank->rank == 0)
		probe_report(probe, NULL);
	return status;
}

static void probe_release(struct probe *probe)
{
	net_close(probe->team.net);
	probe_team_release(&probe->team);
	survey_free(probe->survey);
	free(probe->compute_s);
	free(probe->machines);
	free(probe->report.outline);
	texts_free(probe->names, probe->hosts);
	texts_free(probe->groups, probe->hosts);
}

void *probe_main(void *arg)
{
	struct rank *rank = arg;
	struct probe probe = { .rank = rank };
	struct error err;
	int status = probe_set_up(&probe, &err);

	if (status == 0) {
		rank_await_start(rank, NULL);
		status = rank->rank == 0 ? run_survey(&probe, &err)
					 : probe_team_follow(&probe.team, &err);
	}
	if (status == 0)
		status = calibrate_hosts(&probe, &err);
	if (status == 0)
		rank_done(rank, 0);
	else
		rank_fail(rank, probe.team.net, &err);
	probe_release(&probe);
	return NULL;
}
