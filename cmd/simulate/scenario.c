/* Jobs, hosts and assumptions of a simulation. */
#include "cmd/simulate/scenario.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/network_flags.h"
#include "lib/base/buf.h"
#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/plan/plan_scaling.h"
#include "lib/protocol/rank_plan.h"

enum { SPEEDS = 16, CROWD = 100, STREAM_ELASTIC = 1, STREAM_ROAMING };

static const double LENT_LOW = 0.05, LENT_HIGH = 0.5;

/* A job needs its slots for that long a day, in addition to a pause. */
static const double OWNED_S = 3600;

/* Median speed-ups of doubling the GPUs, from 1 to 2 up to 8 to 16, of the applications that were
 * measured for "Pollux" (Qiao et al., OSDI 2021); beyond that, a guess. */
static const double doublings[] = { 1.73, 1.68, 1.27, 1.16, 1.1 };

/* Returns the relative time of a step for 1 to `most` slots, at those indices. Caller frees. */
static double *scaling_usual(size_t most)
{
	double *step_s = xcalloc(most + 1, sizeof(*step_s));
	double speed = 1; /* of `whole` slots, the power of two below i */
	size_t whole = 1, row = 0;

	for (size_t i = 1; i <= most; i++) {
		if (i == 2 * whole) {
			speed *= doublings[row];
			row += row + 1 < ARRAY_SIZE(doublings);
			whole = i;
		}
		step_s[i] = 1 / (speed * pow(doublings[row], log2((double)i / (double)whole)));
	}
	return step_s;
}

/* Likewise from the planner's predictions, filling the hosts in order. Returns NULL on error. */
static double *scaling_planned(size_t most, const struct hosts *hosts,
			       const struct simulate_flags *flags, struct error *err)
{
	SCOPED(links_release) struct links all = { 0 }, links = { 0 };
	SCOPED_FREE int *host_of = rank_plan_host_of(hosts);
	const struct plan_scaling scaling = { .links = &links,
					      .host_of = host_of,
					      .ranks = numbers_min(hosts_slots(hosts), most),
					      .bytes = (double)flags->job_bytes,
					      .compute_s = flags->job_s };
	int status = network_flags_links(&all, flags->links, flags->rtt, err);

	if (status == 0 && network_flags_select(&links, &all, hosts, err) < 0)
		status = error_prefix(err, "%s", flags->links);
	return status == 0 ? plan_scaling_build(&scaling, most, err) : NULL;
}

static void add_owned(struct scenario *scenario, const struct host *host)
{
	const struct owner *owner = &host->owner;

	scenario->watched += owner->cpu > 0 || owner->gpu_bytes || owner->idle_s > 0;
	if (owner->from == owner->until)
		return;
	ARRAY_APPEND(scenario->owned, scenario->env.owned_count,
		     (struct capacity_owned){ *owner, host->slots });
	scenario->env.owned = scenario->owned;
}

/* Slots of the hosts, and the median of them, which hosts on loan have. */
static int read_hosts(struct scenario *scenario, struct error *err)
{
	const struct hosts *hosts = &scenario->hosts;
	SCOPED_FREE double *slots = NULL;

	if (!scenario->flags->hosts)
		return error_set(err, "no hosts given: use --hosts with a hosts file, or --hosts "
				      "local:8 for 8 slots");
	if (network_flags_hosts(&scenario->hosts, scenario->flags->hosts, err) < 0)
		return -1;
	network_flags_keep_numbers(&scenario->hosts, NULL, scenario->flags->links);
	scenario->env.slots = hosts_slots(hosts);
	slots = xcalloc(hosts->count, sizeof(*slots));
	for (size_t i = 0; i < hosts->count; i++) {
		slots[i] = (double)hosts->entries[i].slots;
		add_owned(scenario, &hosts->entries[i]);
	}
	scenario->most_slots = scenario->env.slots -
			       capacity_least_away(scenario->owned, scenario->env.owned_count,
						   OWNED_S + scenario->flags->pause_s);
	scenario->env.loans.each = (size_t)numbers_median(slots, hosts->count);
	return 0;
}

/* "40", or "4@19:00-08:00". */
static int read_loans(struct capacity_loans *loans, const char *text, struct error *err)
{
	unsigned hosts, hours[2], minutes[2];
	int end = 0;

	if (!text)
		return 0;
	loans->low = LENT_LOW;
	loans->high = LENT_HIGH;
	if (sscanf(text, "%6u%n", &hosts, &end) == 1 && text[0] != '-' && !text[end]) {
		loans->hosts = hosts;
		return 0;
	}
	end = 0;
	if (sscanf(text, "%6u@%2u:%2u-%2u:%2u%n", &hosts, &hours[0], &minutes[0], &hours[1],
		   &minutes[1], &end) == 5 &&
	    text[0] != '-' && end && !text[end] && hours[0] <= 24 && hours[1] <= 24 &&
	    minutes[0] < 60 && minutes[1] < 60) {
		loans->hosts = hosts;
		loans->from_h = hours[0] + minutes[0] / 60.0;
		loans->to_h = hours[1] + minutes[1] / 60.0;
		if (loans->from_h < loans->to_h || loans->from_h > loans->to_h)
			return 0;
	}
	return error_set(err,
			 "invalid --lent '%s'; use a host count such as 40, or a count with hours "
			 "such as 4@19:00-08:00",
			 text);
}

/* "2", or "0.5..4". */
static int read_stretch(struct scenario *scenario, const char *text, struct error *err)
{
	const char *dots = strstr(text, "..");
	SCOPED_FREE char *low = dots ? xstrndup(text, (size_t)(dots - text)) : xstrdup("1");

	if (units_real(&scenario->low, low, err) < 0 ||
	    units_real(&scenario->high, dots ? dots + 2 : text, err) < 0 || scenario->low < 0 ||
	    scenario->low > 1 || scenario->high < 1 || scenario->high > 1000)
		return error_set(err,
				 "invalid --stretch '%s'; use a number of at least 1, such as 2, "
				 "or a range that includes 1, such as 0.5..4",
				 text);
	return 0;
}

static bool is_drawn(const struct scenario *scenario, uint64_t stream, size_t job, double part)
{
	const struct draw draw = { scenario->flags->seed, stream };

	return (double)(draw_u64(&draw, job) >> 11) * 0x1p-53 < part;
}

/* Leaves out jobs that need more slots than there are, and draws those that are elastic or may use
 * borrowed hosts. */
static void prepare_jobs(struct scenario *scenario)
{
	const struct simulate_flags *flags = scenario->flags;
	struct trace *trace = &scenario->trace;
	size_t kept = 0;

	for (size_t i = 0; i < trace->count; i++) {
		struct replay_job job = trace->jobs[i];

		if (job.slots > scenario->most_slots) {
			scenario->too_large++;
			continue;
		}
		job.elastic &=
			flags->largest || is_drawn(scenario, STREAM_ELASTIC, i, flags->elastic);
		job.roams = is_drawn(scenario, STREAM_ROAMING, i, flags->roaming);
		scenario->roaming += job.roams;
		trace->jobs[kept++] = job;
	}
	trace->count = kept;
	scenario->env.jobs = trace->jobs;
	scenario->env.job_count = kept;
}

struct sized_job {
	struct replay_job *job;
	double slot_s;
};

/* The largest job goes first, and of equal ones the earliest. */
static int compare_sizes(const void *left, const void *right)
{
	const struct sized_job *a = left, *b = right;
	int order = numbers_compare(&b->slot_s, &a->slot_s);

	return order ? order : (a->job > b->job) - (a->job < b->job);
}

/* Only the largest `part` of the elastic jobs stay elastic. */
static void keep_largest(struct trace *trace, double part)
{
	SCOPED_FREE struct sized_job *sized = xcalloc(trace->count, sizeof(*sized));
	size_t count = 0;

	for (size_t i = 0; i < trace->count; i++) {
		struct replay_job *job = &trace->jobs[i];
		double slots = trace->by_application ? 1 : (double)job->slots;

		if (job->elastic)
			sized[count++] = (struct sized_job){ job, job->seconds * slots };
	}
	qsort(sized, count, sizeof(*sized), compare_sizes);
	for (size_t i = (size_t)round(part * (double)count); i < count; i++)
		sized[i].job->elastic = false;
}

static void set_ranges(struct scenario *scenario)
{
	for (size_t i = 0; i < scenario->trace.count; i++) {
		struct replay_job *job = &scenario->trace.jobs[i];
		double asked = (double)job->slots;

		job->least = job->most = job->slots;
		if (!job->elastic)
			continue;
		job->least = (size_t)fmax(1, ceil(asked * scenario->low));
		job->most = numbers_min(scenario->most_slots, (size_t)(asked * scenario->high));
		scenario->elastic++;
	}
}

static int read_scaling(struct scenario *scenario, struct error *err)
{
	const struct simulate_flags *flags = scenario->flags;
	struct trace *trace = &scenario->trace;
	size_t most = 1;

	for (size_t i = 0; i < trace->count; i++)
		most = trace->jobs[i].most > most ? trace->jobs[i].most : most;
	scenario->most = most;
	if (flags->links && !(flags->job_s > 0))
		return error_set(err, "--links needs --compute, the compute time per step on one "
				      "slot, such as 400ms");
	scenario->step_s = flags->links ? scaling_planned(most, &scenario->hosts, flags, err)
					: scaling_usual(most);
	if (!scenario->step_s)
		return -1;
	for (size_t i = 0; i < trace->count && trace->by_application; i++)
		trace->jobs[i].seconds *=
			scenario->step_s[trace->jobs[i].slots] / scenario->step_s[1];
	scenario->env.step_s = scenario->step_s;
	scenario->env.pause_s = flags->pause_s;
	return 0;
}

int scenario_open(struct scenario *scenario, const struct simulate_flags *flags, struct error *err)
{
	*scenario = (struct scenario){ .flags = flags };
	if (read_hosts(scenario, err) < 0 ||
	    read_loans(&scenario->env.loans, flags->lent, err) < 0 ||
	    read_stretch(scenario, flags->stretch, err) < 0 ||
	    trace_read(&scenario->trace, flags->common.operands[0], err) < 0)
		return -1;
	if (!scenario->trace.count)
		return error_set(err, "%s: the trace has no jobs %s", flags->common.operands[0],
				 scenario->trace.without_slots ? "that use slots"
							       : "after the header row");
	prepare_jobs(scenario);
	if (!scenario->trace.count)
		return error_set(
			err,
			"every job needs more than the %zu available slots; add slots with --hosts",
			scenario->most_slots);
	if (flags->largest)
		keep_largest(&scenario->trace, flags->elastic);
	set_ranges(scenario);
	return read_scaling(scenario, err);
}

char *scenario_title(const struct scenario *scenario)
{
	size_t jobs = scenario->env.job_count, slots = scenario->env.slots;

	return xasprintf("%zu job%s on %zu host%s with %zu slot%s", jobs, jobs == 1 ? "" : "s",
			 scenario->hosts.count, scenario->hosts.count == 1 ? "" : "s", slots,
			 slots == 1 ? "" : "s");
}

static void explain_jobs(const struct scenario *scenario, struct buf *out)
{
	const struct trace *trace = &scenario->trace;

	if (scenario->too_large)
		buf_addf(out, "%zu job%s skipped for needing more than the %zu available slots\n",
			 scenario->too_large, scenario->too_large == 1 ? " is" : "s are",
			 scenario->most_slots);
	if (trace->without_slots)
		buf_addf(out, "%zu job%s with 0 slots in the trace %s skipped\n",
			 trace->without_slots, trace->without_slots == 1 ? "" : "s",
			 trace->without_slots == 1 ? "is" : "are");
	if (trace->unordered)
		buf_addf(out,
			 "%zu job%s appeared out of order; the trace was sorted by submission "
			 "time\n",
			 trace->unordered, trace->unordered == 1 ? "" : "s");
	if (trace->like_days)
		buf_addf(out, "timestamps are read as seconds, not as spreadsheet dates\n");
	if (trace->by_application)
		buf_addf(out, "the trace has no durations, so each job is assumed to take 0.3 to "
			      "300 slot-hours, depending on its application's size class in the "
			      "Pollux paper\n");
	else
		buf_addf(out, "job durations in the trace are assumed to be for the requested "
			      "number of slots\n");
}

static void explain_loans(const struct scenario *scenario, struct buf *out)
{
	const struct capacity_loans *loans = &scenario->env.loans;

	if (!loans->hosts)
		return;
	buf_addf(out, "%zu extra hosts with %zu slots each can be borrowed, ", loans->hosts,
		 loans->each);
	if (strchr(scenario->flags->lent, '@'))
		buf_addf(out, "available %s", strchr(scenario->flags->lent, '@') + 1);
	else
		buf_addf(out, "%.0f %% of them at 16:00 and %.0f %% at 4:00 (a synthetic pattern)",
			 100 * loans->low, 100 * loans->high);
	buf_addf(out, "; %zu job%s may use them\n", scenario->roaming,
		 scenario->roaming == 1 ? "" : "s");
}

static void explain_owners(const struct scenario *scenario, struct buf *out)
{
	size_t hosts = scenario->env.owned_count, slots = 0, watched = scenario->watched;

	for (size_t i = 0; i < hosts; i++)
		slots += scenario->owned[i].slots;
	if (hosts)
		buf_addf(out,
			 "%zu host%s with %zu slots %s available only during owner.hours, in the "
			 "trace's time\n",
			 hosts, hosts == 1 ? "" : "s", slots, hosts == 1 ? "is" : "are");
	if (watched)
		buf_addf(out,
			 "owner.cpu, owner.gpu and owner.idle are ignored on %zu host%s: the "
			 "trace does not record owner activity\n",
			 watched, watched == 1 ? "" : "s");
}

/* Returns the slot time that all jobs request, or only the elastic ones. */
static double slot_seconds(const struct replay_env *env, bool only_elastic)
{
	double sum = 0;

	for (size_t i = 0; i < env->job_count; i++)
		if (env->jobs[i].elastic || !only_elastic)
			sum += env->jobs[i].seconds * (double)env->jobs[i].slots;
	return sum;
}

static void explain_stretching(const struct scenario *scenario, struct buf *out)
{
	const struct simulate_flags *flags = scenario->flags;
	double all_s = slot_seconds(&scenario->env, false);

	if (scenario->trace.marks_elastic)
		buf_addf(out, "only jobs marked in the trace's elastic column can be elastic\n");
	if (!scenario->elastic)
		return;
	buf_addf(out, "%zu %s elastic and can use %g to %g times %s requested slots\n",
		 scenario->elastic, scenario->elastic == 1 ? "job is" : "jobs are", scenario->low,
		 scenario->high, scenario->elastic == 1 ? "its" : "their");
	if (scenario->elastic < scenario->env.job_count && all_s > 0)
		buf_addf(out, "elastic jobs account for %.0f %% of the requested slot time\n",
			 100 * slot_seconds(&scenario->env, true) / all_s);
	for (size_t slots = 2; slots <= scenario->most && slots <= SPEEDS; slots *= 2)
		buf_addf(out, "%s%zu slots are %.1f", slots > 2 ? ", " : "", slots,
			 scenario->step_s[1] / scenario->step_s[slots]);
	if (scenario->most > 1)
		buf_addf(out, " times as fast as one, ");
	if (scenario->most > 1 && flags->links)
		buf_addf(out, "as predicted for %s of parameters and steps of %s on these links\n",
			 units_show_bytes((double)flags->job_bytes).text,
			 units_show_seconds(flags->job_s).text);
	else if (scenario->most > 1)
		buf_addf(out,
			 "based on the median speedup of the applications in the Pollux paper\n");
}

/* Returns the slot time that all jobs need, divided by that available until the last submission. */
static double load_of(const struct replay_env *env)
{
	double span_s = env->jobs[env->job_count - 1].submitted - env->jobs[0].submitted;

	return span_s > 0 ? slot_seconds(env, false) / span_s / (double)env->slots : 0;
}

void scenario_explain(const struct scenario *scenario, struct buf *out)
{
	double load = load_of(&scenario->env);

	if (load > 1 && scenario->env.job_count >= CROWD)
		buf_addf(out,
			 "the cluster is overloaded: jobs arrive at %.1f times its capacity, so "
			 "the queue grows under every policy\n",
			 load);
	explain_jobs(scenario, out);
	explain_owners(scenario, out);
	explain_loans(scenario, out);
	explain_stretching(scenario, out);
	buf_addf(out, "resizing a job costs %s, and job durations are known in advance\n",
		 units_show_seconds(scenario->flags->pause_s).text);
}

void scenario_release(struct scenario *scenario)
{
	trace_release(&scenario->trace);
	hosts_release(&scenario->hosts);
	free(scenario->owned);
	free(scenario->step_s);
	*scenario = (struct scenario){ 0 };
}
