/* Probes the links between two steps and plans again. */
#include "runtime/train/replan.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/rank_plan.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job_plan.h"
#include "runtime/probe/probe_step.h"
#include "runtime/train/gate.h"
#include "runtime/train/loop_state.h"

enum { FIRST_INTERVAL = 4, LIKELY_STEPS = 200 }; /* steps; the latter if the length is unknown */

static const double REPORT_S = 0.25; /* between reports; longer than a round trip */
/* A probe takes about this time and these round trips for each host. */
static const double HOST_S = 2.5, HOST_TRIPS = 40;
static const double PRECISION = 0.05;
static const double RELIEF = 0.75; /* ratio of communication times that is worth a return */
static const double SEARCH_S = 1;
static const double PAUSE = 2; /* least training between measurements, relative to their duration */

static double estimate_probe(const struct links *links)
{
	double rtt_s = 0;

	for (size_t i = 0; i < links_cells(links); i++)
		rtt_s = fmax(rtt_s, fmin(links->pairs[i].rtt_s, links->pairs[i].rtt_min_s));
	return (HOST_S + HOST_TRIPS * rtt_s) * (double)links->hosts;
}

/* Links from a file may differ from the real ones on purpose. Without a plan, any wait is
 * unexpected. */
void replan_begin(struct replan *replan)
{
	const char *source = replan->job->plan.links;
	bool measured = strcmp(source, "auto") == 0 || strcmp(source, "probe") == 0;

	replan->watch = (struct replan_watch){ .patience = job_replan_steps(replan->job,
									    &replan->current->plan),
					       .probe_s = estimate_probe(&replan->current->links) };
	replan_watch_expect(&replan->watch, measured ? &replan->current->plan : NULL);
	if (replan->current->plan.schedule.phases)
		plan_copy(&replan->first, &replan->current->plan);
}

static double count_steps_left(const struct replan *replan, size_t step)
{
	const struct replan_watch *watch = &replan->watch;
	double steps = (double)replan->loop->steps, limit_s = replan->job->params.seconds;
	double left = steps > 0 ? steps - (double)step : fmax((double)step, LIKELY_STEPS);

	if (limit_s > 0 && watch->last.step_s > 0)
		return fmin(left, (limit_s - watch->slowdown.elapsed_s) / watch->last.step_s);
	return left;
}

enum choice_action replan_decide(struct replan *replan, size_t step, struct choice *out)
{
	if (replan->next.world) {
		*out = replan->next;
		replan->next = (struct choice){ 0 };
		return CHOICE_SWITCH;
	}
	if (replan_watch_is_due(&replan->watch, count_steps_left(replan, step)))
		return CHOICE_MEASURE;
	return CHOICE_KEEP;
}

/* Intervals cover whole periods, whose steps take different times. */
size_t replan_interval(const struct replan *replan)
{
	double period = fmax(replan->current->plan.schedule.phases, 1);
	double step_s = replan->watch.last.step_s;
	double steps = step_s > 0 ? fmax(REPORT_S / step_s, 2) : FIRST_INTERVAL;

	return (size_t)(ceil(fmin(steps, (double)replan->watch.patience) / period) * period);
}

static void warn_user(const struct replan *replan, const char *text)
{
	const struct metrics *metrics = &replan->loop->metrics;
	SCOPED_FREE char *line =
		xasprintf("step %llu: %s", (unsigned long long)metrics->last.step, text);

	outbox_send_text(metrics->outbox, CONTROL_WARNING, 0, line);
}

/* Runs a step of the survey on the first rank of each host. */
static int probe_hosts(const struct replan *replan, struct probe_team *team,
		       struct survey_step step, struct survey_result *results, struct error *err)
{
	SCOPED_FREE struct survey_flow *flows = xcalloc(step.count, sizeof(*flows));
	SCOPED_FREE int *first = xcalloc(replan->current->links.hosts, sizeof(*first));

	for (int rank = replan->current->world; rank-- > 0;)
		first[replan->current->host_of[rank]] = rank;
	for (size_t i = 0; i < step.count; i++) {
		flows[i] = step.flows[i];
		flows[i].from = first[flows[i].from];
		flows[i].to = first[flows[i].to];
	}
	step.flows = flows;
	return probe_team_lead(team, &step, results, err);
}

/* Replaces `links`. They stay incomplete after `limit_s`, or a request to stop the run. */
static int probe_links(struct replan *replan, struct probe_team *team, struct links *links,
		       double limit_s, struct error *err)
{
	struct survey_params params = { .seconds =
						ldexp(replan->job->plan.probe_s, replan->failures),
					.adaptive = true,
					.precision = PRECISION };
	struct survey *survey =
		survey_new((const char *const *)links->names, links->hosts, &params);
	double began = clock_now();
	struct survey_step step;
	bool abandoned = false;
	int status = 0;

	while (status == 0 && survey_next(survey, &step)) {
		SCOPED_FREE struct survey_result *results = xcalloc(step.count, sizeof(*results));

		abandoned = gate_closes(replan->loop->gate) || clock_now() > began + limit_s;
		if (abandoned)
			break;
		outbox_send_text(replan->loop->metrics.outbox, CONTROL_SURVEY, 0, "{}");
		status = probe_hosts(replan, team, step, results, err);
		if (status == 0)
			survey_take(survey, results);
		survey_clock(survey, clock_now() - began, team->bytes);
	}
	links_release(links);
	links_copy(links, survey_links(survey));
	links->incomplete |= abandoned;
	survey_free(survey);
	replan->failures += links->incomplete;
	replan->watch.probe_s = clock_now() - began;
	return status;
}

/* Returns the plan in force with its times on env->links. It borrows that plan's members. */
static struct plan price_current(const struct replan *replan, const struct plan_env *env)
{
	struct plan plan = replan->current->plan;

	plan_reprice(&plan, env);
	log_info("steps take %s; on the links as measured now, they should take %s",
		 units_show_step(replan->watch.last.step_s).text,
		 units_show_step(plan.step_s).text);
	return plan;
}

/* True if the first plan would be faster again. */
static bool has_recovered(const struct replan *replan, const struct plan *current,
			  const struct plan_env *env)
{
	struct plan first = replan->first;

	plan_reprice(&first, env);
	return replan_is_faster(&first, current);
}

static void plan_again(struct replan *replan, const struct plan_env *env)
{
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	struct plan current = price_current(replan, env);
	const struct plan *next = NULL;
	SCOPED_FREE char *why = NULL;

	if (plan_build(&list, env, IGNORE_ERROR) == 0)
		next = job_choose_plan(replan->job, &list);
	if (!replan_watch_choose(&replan->watch, &current, next) || !next) {
		warn_user(replan, "keeping the plan, because no other is clearly faster");
		return;
	}
	replan->watch.may_return =
		replan->first.comm_s > 0 && replan->first.comm_s < RELIEF * next->comm_s;
	why = xasprintf("steps took %s; bottleneck: %s",
			units_show_step(replan->watch.last.step_s).text, next->bottleneck);
	choice_of_plan(&replan->next, next, env->world, why);
}

/* Returns the runnable threads per CPU, now or in the last minute; 0: unknown. */
static double read_load(void)
{
	SCOPED_BUF struct buf text = { 0 };
	double mean, now;

	if (file_read(&text, "/proc/loadavg", 4096, IGNORE_ERROR) < 0 ||
	    sscanf(buf_text(&text), "%lf %*f %*f %lf", &mean, &now) != 2)
		return 0;
	return fmax(mean, now) / (double)limit_cpus();
}

static int lead_probe(struct replan *replan, struct probe_team *team, struct links *links,
		      struct error *err)
{
	struct plan_env env = { .links = links,
				.host_of = replan->current->host_of,
				.world = replan->current->world,
				.compute_s = replan->watch.last.compute_s,
				.search_s = SEARCH_S };
	SCOPED_FREE char *text = NULL;
	struct plan current;
	double saving_s;

	replan->watch.measured_step_s = replan->watch.last.step_s;
	replan->watch.load = read_load();
	replan->describe(replan, &env);
	current = price_current(replan, &env);
	replan->watch.recovered = replan->watch.may_return && has_recovered(replan, &current, &env);
	if (!replan_watch_explains(&replan->watch, &current))
		return 0;
	saving_s = REPLAN_SAVED * (current.step_s - current.compute_s) *
		   count_steps_left(replan, replan->loop->metrics.last.step);
	if (saving_s < estimate_probe(links))
		return 0;
	text = xasprintf("the network is %s than expected; pausing to measure the links",
			 replan->watch.slowdown.quick ? "faster" : "slower");
	warn_user(replan, text);
	if (probe_links(replan, team, links, saving_s, err) < 0)
		return -1;
	if (links->incomplete)
		warn_user(replan, "keeping the plan, because the probe was incomplete");
	else
		plan_again(replan, &env);
	return 0;
}

int replan_measure(struct replan *replan, struct links *links, struct error *err)
{
	SCOPED(probe_team_release) struct probe_team team = { .net = replan->loop->net };
	double began = clock_now();

	probe_team_begin(&team);
	if (replan->loop->world.index > 0)
		return probe_team_follow(&team, err);
	if (lead_probe(replan, &team, links, err) < 0)
		return -1;
	slowdown_measured(&replan->watch.slowdown, PAUSE * (clock_now() - began));
	return probe_team_dismiss(&team, err);
}

void replan_release(struct replan *replan)
{
	plan_release(&replan->first);
	choice_release(&replan->next);
}
