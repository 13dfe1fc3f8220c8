/* Switches the strategy or the plan of a run between steps. */
#include "runtime/train/controller.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_watch.h"
#include "lib/protocol/control.h"
#include "lib/protocol/rank_plan.h"
#include "lib/quality/estimate.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/coll_links.h"
#include "runtime/device/cpu.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_auto.h"
#include "runtime/train/gate.h"
#include "runtime/train/loop_state.h"
#include "runtime/train/replan.h"
#include "runtime/transport/transport.h"

enum { CONTROLLER = 253 }; /* group id */
enum { TIMED_STEPS = 2 };  /* before the first review; they follow a step that warms up */

enum { SKETCHES = 16 }; /* most in one message */
enum { SETTLED = 32 };	/* sketches before the step factor counts */

static const double RESTART_S = 5; /* longest wait for the orchestrator to end the attempt */
static const double SPARE_S = 1;   /* between readings of the free memory */
static const double SLOW_BYTES_PER_S = 60e6; /* on faster links, a script's encoding does not pay */

/* A rank's report and sketches for one interval. */
struct interval {
	struct choice_report report;
	struct sketch sketches[SKETCHES]; /* the most recent, in a ring */
	uint64_t sketched;
	struct choice_ranks rank;
};

struct verdict {
	uint64_t action;   /* enum choice_action */
	uint64_t interval; /* steps */
};

struct controller {
	struct controller_env env;
	uint64_t tag;		       /* of reports and verdicts */
	struct choice_watch *watch;    /* NULL unless this is rank 0, and it makes decisions */
	struct interval now;	       /* since the last one was sent */
	struct estimate estimate;      /* of the setting in force */
	size_t review_at;	       /* completed steps at the end of the interval */
	bool reviewed;		       /* the first review is over */
	bool reports_due, verdict_due; /* messages that the next review receives */
	struct verdict verdict;	       /* the last that was received */
	struct choice next;	       /* for CHOICE_SWITCH; it takes effect at next.step */
	size_t replayed;	       /* decisions of the plan that are past */
	double spare_at;	       /* clock_now of the next reading */

	struct verdict sent_verdict; /* these two are the buffers of `sends` */
	struct interval sent;
	struct coll_lane sends;
};

const struct choice *controller_inherited(const struct rank_plan *plan, size_t step)
{
	const struct choice *choice = choices_at(&plan->choices, step);

	if (!choice || !choice->settings[0]) /* see controller_end */
		return NULL;
	if (plan->replays && step > 0 && plan->choices.entries[0].step == step)
		return NULL; /* it follows a restart, so the checkpoint lacks its state */
	return choice->world == plan->world && !choice->keeps ? choice : NULL;
}

static int measure_links(struct links *links, const struct rank_plan *plan, const struct loop *loop,
			 struct error *err)
{
	links_release(links);
	links_init(links, (const char *const *)plan->links.names, plan->links.hosts);
	return coll_links(loop->net, &loop->world, plan->host_of, COLL_LINKS_BUDGET_S, links, err);
}

int controller_links(struct links *links, const struct rank_plan *plan, const struct loop *loop,
		     struct error *err)
{
	if (!plan->replays && links_slowest(&plan->links, 0) == plan->links.hosts)
		return measure_links(links, plan, loop, err);
	links_copy(links, &plan->links);
	return 0;
}

void controller_free(struct controller *controller)
{
	if (!controller)
		return;
	coll_lanes_end(controller->env.net, &controller->sends, 1, 0, IGNORE_ERROR);
	choice_watch_free(controller->watch);
	choice_release(&controller->next);
	free(controller);
}

static bool leads(const struct controller *controller)
{
	return controller->env.group.index == 0;
}

/* Only `--auto` needs more than the times. */
static size_t interval_bytes(const struct controller *controller)
{
	return controller->env.replan ? sizeof(struct choice_report) : sizeof(struct interval);
}

/* The message counts as control traffic. */
static void post(struct controller *controller, int member, const void *bytes, size_t length)
{
	net_post_send(controller->env.net, controller->env.group.ranks[member], controller->tag,
		      bytes, length, coll_lane_next(&controller->sends));
	controller->env.loop->metrics.start += length;
}

static int receive(struct controller *controller, int member, void *bytes, size_t length,
		   struct error *err)
{
	struct net *net = controller->env.net;
	struct net_request request;

	net_post_recv(net, controller->env.group.ranks[member], controller->tag, bytes, length,
		      &request);
	return net_wait(net, &request, err);
}

/* Only a GPU that encodes a script's messages needs memory for that. */
static void read_abilities(struct controller *controller, struct choice_ranks *rank)
{
	const struct backend *backend = controller->env.loop->backend;
	double count = (double)model_count(backend->model);

	*rank = controller->sent.rank;
	rank->needs_equal = backend->needs_equal;
	rank->gpus = backend->offloads && backend->report.device[0];
	rank->gpu_spare = rank->gpus ? backend->gpu_spare_bytes / count : INFINITY;
	if (clock_now() >= controller->spare_at) {
		struct limit_memory limit = limit_memory();
		uint64_t share = limit.available_bytes / controller->env.ranks_here;

		rank->host_spare =
			(double)numbers_min(share, limit.process_available_bytes) / count;
		controller->spare_at = controller->reviewed ? clock_now() + SPARE_S : 0;
	}
}

static int send_report(struct controller *controller, struct error *err)
{
	struct net *net = controller->env.net;

	if (!leads(controller) && coll_lane_wait(net, &controller->sends, 1, err) < 0)
		return -1;
	if (!controller->env.replan)
		read_abilities(controller, &controller->now.rank);
	controller->sent = controller->now;
	controller->now = (struct interval){ 0 };
	controller->reports_due = true;
	if (!leads(controller))
		post(controller, 0, &controller->sent, interval_bytes(controller));
	return 0;
}

/* intervals[group.count], of which the first are those of the replicas. */
static void add_intervals(struct controller *controller, const struct interval *intervals)
{
	size_t ranks = (size_t)controller->env.loop->world.count;
	SCOPED_FREE struct choice_report *reports = xcalloc(ranks, sizeof(*reports));
	uint64_t end = intervals->sketched;
	struct choice_ranks all = { INFINITY, INFINITY, INFINITY };

	for (size_t rank = 0; rank < ranks; rank++) {
		reports[rank] = intervals[rank].report;
		all.gpus += intervals[rank].rank.gpus;
	}
	if (controller->env.replan) {
		replan_watch_add(&controller->env.replan->watch, reports, (int)ranks);
		return;
	}
	for (int member = 0; member < controller->env.group.count; member++) {
		all.host_spare = fmin(all.host_spare, intervals[member].rank.host_spare);
		all.gpu_spare = fmin(all.gpu_spare, intervals[member].rank.gpu_spare);
		all.flops_per_s = fmin(all.flops_per_s, intervals[member].rank.flops_per_s);
		all.needs_equal |= intervals[member].rank.needs_equal;
	}
	choice_watch_ranks(controller->watch, &all);
	choice_watch_add(controller->watch, reports);
	for (uint64_t i = end > SKETCHES ? end - SKETCHES : 0; i < end; i++)
		estimate_add(&controller->estimate,
			     &(struct estimate_step){ &intervals->sketches[i % SKETCHES],
						      sizeof(*intervals), ranks, NAN });
	if (controller->estimate.steps >= SETTLED)
		choice_watch_factor(controller->watch,
				    estimate_factor(&controller->estimate, NULL));
}

static int receive_reports(struct controller *controller, struct error *err)
{
	SCOPED_FREE struct interval *intervals = NULL;

	controller->reports_due = false;
	if (!leads(controller))
		return 0;
	intervals = xcalloc((size_t)controller->env.group.count, sizeof(*intervals));
	intervals[0] = controller->sent;
	for (int rank = 1; rank < controller->env.group.count; rank++)
		if (receive(controller, rank, &intervals[rank], interval_bytes(controller), err) <
		    0)
			return -1;
	if (controller->verdict.action != CHOICE_SWITCH)
		add_intervals(controller, intervals);
	return 0;
}

/* `step` is when a switch would take effect. */
static int send_verdict(struct controller *controller, size_t step, struct error *err)
{
	struct net *net = controller->env.net;
	struct verdict *verdict = &controller->sent_verdict;
	SCOPED_FREE char *warning = NULL;

	controller->verdict_due = true;
	if (!leads(controller))
		return 0;
	if (coll_lane_wait(net, &controller->sends, SIZE_MAX, err) < 0)
		return -1;
	if (controller->env.replan) {
		verdict->action = replan_decide(controller->env.replan, step, &controller->next);
		verdict->interval = replan_interval(controller->env.replan);
	} else {
		verdict->action = choice_watch_judge(controller->watch, step, &controller->next);
		verdict->interval = choice_watch_interval(controller->watch);
		warning = choice_watch_warning(controller->watch);
	}
	if (warning)
		outbox_send_text(controller->env.loop->metrics.outbox, CONTROL_WARNING, 0, warning);
	for (int rank = 1; rank < controller->env.group.count; rank++)
		post(controller, rank, verdict, sizeof(*verdict));
	return 0;
}

static int receive_verdict(struct controller *controller, struct error *err)
{
	controller->verdict_due = false;
	controller->verdict = controller->sent_verdict;
	if (leads(controller))
		return 0;
	return receive(controller, 0, &controller->verdict, sizeof(controller->verdict), err);
}

/* Gives rank 0's controller->next to all ranks. */
static int broadcast_choice(struct controller *controller, struct error *err)
{
	struct net *net = controller->env.net;
	SCOPED_JSON struct json *json = leads(controller) ? choice_json(&controller->next) : NULL;
	SCOPED_BUF struct buf text = { 0 };

	if (json)
		json_print(json, 0, &text);
	if (coll_broadcast_buf(net, &controller->env.group, 0, &text, err) < 0)
		return -1;
	if (json)
		return 0;
	json = json_parse(text.data, text.length, err);

	return json ? choice_from_json(&controller->next, json, err) : -1;
}

static void announce(const struct controller *controller, const struct choice *choice)
{
	const struct metrics *metrics = &controller->env.loop->metrics;
	const double *compute_s =
		controller->watch ? choice_watch_compute(controller->watch) : NULL;
	SCOPED_JSON struct json *json = json_object_new();
	SCOPED_BUF struct buf text = { 0 };
	SCOPED(links_release) struct links links = { 0 };
	struct choice decision = *choice;
	/* A measurement without a lost host would not serve the next start. */
	bool is_partial = net_is_tolerant(controller->env.net) &&
			  !links_have_all_rates(controller->env.links);

	decision.world = net_world(controller->env.net);
	links_copy(&links, is_partial ? &controller->env.plan->links : controller->env.links);
	if (compute_s) {
		free(links.compute_s);
		links.compute_s = xcalloc(links.hosts, sizeof(*links.compute_s));
		for (int rank = 0; rank < choice->world; rank++)
			links.compute_s[controller->env.plan->host_of[rank]] = compute_s[rank];
	}
	json_add(json, "decision", choice_json(&decision));
	json_add(json, "links", links_json(&links));
	json_print(json, 0, &text);
	outbox_send_text(metrics->outbox, CONTROL_DECISION, metrics->rank, buf_text(&text));
}

/* Ranks that sum gradients need the same optimizer state, or their weights differ for good. */
static int average_optimizer(struct loop *loop, struct error *err)
{
	struct backend *backend = loop->backend;
	size_t count = model_count(backend->model);
	SCOPED_FREE float *mean = xmalloc(count * sizeof(*mean));

	backend->shares_state = true;
	for (size_t i = 0; i < backend_slots(backend); i++) {
		float *slot = backend_slot(backend, i);

		memcpy(mean, slot, count * sizeof(*mean));
		if (coll_allreduce(loop->net, &loop->world, COLL_AUTO, mean, count, err) < 0)
			return -1;
		cpu_scale(mean, 1 / (float)loop->world.count, count);
		memcpy(slot, mean, count * sizeof(*mean));
	}
	return 0;
}

/* An unchanged script provides its weights only if they differ, or are about to. It has no
 * checkpoint that could need the old strategy's state. */
static int average_weights(const struct controller_env *env, const struct choice *choice,
			   struct error *err)
{
	struct backend *backend = env->loop->backend;
	struct sync *sync = env->loop->sync;
	struct sync_range all = { .count = model_count(backend->model),
				  .slots = true,
				  .writes = true };
	const float *mean;

	if (env->replan && plan_is_allreduce(&choice->plan)) /* the strategy keeps its state */
		return 0;
	if (!job_kind(env->job)->has_checkpoints) {
		SCOPED(job_chosen_release) struct job next = { 0 };

		if (!env->replan && job_chosen(&next, env->job, choice->settings, err) < 0)
			return -1;
		if (sync_is_replicated(sync) && job_strategy(&next)->replicated)
			return 0;
		if (sync_retire(sync, err) < 0 || backend_fetch(backend, err) < 0)
			return -1;
	}
	if (backend_lend(backend, &all, err) < 0 ||
	    sync_mean(sync, backend->weight, &mean, err) < 0)
		return -1;
	if (mean != backend->weight)
		memcpy(backend->weight, mean, all.count * sizeof(*mean));
	return 0;
}

static int apply(struct controller *controller, const struct choice *choice, struct error *err)
{
	struct loop *loop = controller->env.loop;
	bool relaxed = !sync_is_replicated(loop->sync);
	bool sums = controller->env.replan && choice->plan.islands;

	if (!choice->keeps) {
		if (average_weights(&controller->env, choice, err) < 0 ||
		    controller->env.rebuild(controller->env.arg, choice, err) < 0)
			return -1;
		sums |= sync_is_replicated(loop->sync);
		if (relaxed && sums && average_optimizer(loop, err) < 0)
			return -1;
	}
	if (leads(controller))
		announce(controller, choice);
	if (choice->keeps)
		gate_sleep(loop->gate, clock_now() + RESTART_S);
	return 0;
}

static void schedule_review(struct controller *controller, size_t step)
{
	controller->review_at = step;
	if (!controller->reviewed || controller->verdict.action != CHOICE_KEEP)
		sync_expect_replace(controller->env.loop->sync, step);
}

/* Measures the links, and waits for another verdict. */
static int measure_again(struct controller *controller, size_t completed, struct error *err)
{
	struct controller_env *env = &controller->env;
	uint64_t before;

	if (sync_drain(env->loop->sync, err) < 0)
		return -1;
	if (env->replan) /* a checkpoint on its way would look like congestion */
		outbox_wait(env->loop->metrics.outbox, 0, clock_now() + net_timeout(env->net) / 2);
	before = net_payload_sent(env->loop->net);
	if (env->group.index < env->loop->world.count && /* the first slice */
	    measure_links(env->links, env->plan, env->loop, err) < 0)
		return -1;
	if (env->replan && replan_measure(env->replan, env->links, err) < 0)
		return -1;
	env->loop->metrics.start += net_payload_sent(env->loop->net) - before;
	if (controller->watch)
		choice_watch_measured(controller->watch);
	return send_verdict(controller, completed, err) < 0 ? -1 : receive_verdict(controller, err);
}

int controller_veto(const struct controller_env *env, const struct choice *next, struct error *err)
{
	float objections = env->loop->backend->needs_equal;

	if (next->level <= CHOICE_QUANTISED || job_kind(env->job)->has_checkpoints)
		return 0;
	if (coll_allreduce(env->net, &env->group, COLL_AUTO, &objections, 1, err) < 0)
		return -1;
	return objections > 0;
}

/* Carries out CHOICE_SWITCH. Returns 1 if a script has vetoed it. */
static int try_switch(struct controller *controller, size_t completed, struct error *err)
{
	int status;

	controller->next.step = completed;
	controller->estimate = (struct estimate){ 0 };
	if (broadcast_choice(controller, err) < 0)
		return -1;
	status = controller_veto(&controller->env, &controller->next, err);
	if (status == 0)
		status = apply(controller, &controller->next, err);
	choice_release(&controller->next);
	return status;
}

static int decide_now(struct controller *controller, size_t completed, struct error *err);

/* Carries out the verdict. A veto is reported at once, and followed by another verdict. */
static int act(struct controller *controller, size_t completed, struct error *err)
{
	int status = 0;

	if (controller->verdict.action == CHOICE_MEASURE &&
	    measure_again(controller, completed, err) < 0)
		return -1;
	if (controller->verdict.action == CHOICE_SWITCH)
		status = try_switch(controller, completed, err);
	controller->verdict.action = CHOICE_KEEP;
	if (status > 0) {
		controller->now = (struct interval){ 0 };
		return decide_now(controller, completed, err);
	}
	controller->now = (struct interval){ .report.steps = -1 };
	schedule_review(controller, completed + 1 + controller->verdict.interval);
	return status;
}

/* Waits for a verdict on the steps so far. */
static int decide_now(struct controller *controller, size_t completed, struct error *err)
{
	if (send_report(controller, err) < 0 || receive_reports(controller, err) < 0 ||
	    send_verdict(controller, completed, err) < 0 || receive_verdict(controller, err) < 0)
		return -1;
	return act(controller, completed, err);
}

/* A verdict is carried out a step later, because a script provides its weights only on request. */
static int review(struct controller *controller, size_t completed, struct error *err)
{
	bool judges = controller->reports_due;

	if (!controller->reviewed) {
		controller->reviewed = true;
		return decide_now(controller, completed, err);
	}
	if (controller->verdict.action != CHOICE_KEEP)
		return act(controller, completed, err);
	if ((controller->verdict_due && receive_verdict(controller, err) < 0) ||
	    (judges && receive_reports(controller, err) < 0))
		return -1;
	if (controller->verdict.action != CHOICE_KEEP) {
		schedule_review(controller, completed + 1);
		return 0;
	}
	schedule_review(controller, completed + controller->verdict.interval);
	if (judges && send_verdict(controller, controller->review_at, err) < 0)
		return -1;
	return send_report(controller, err);
}

static int replay(struct controller *controller, size_t completed, struct error *err)
{
	const struct choices *choices = &controller->env.plan->choices;

	for (; controller->replayed < choices->count; controller->replayed++) {
		const struct choice *choice = &choices->entries[controller->replayed];

		if (choice->step > completed) {
			sync_expect_replace(controller->env.loop->sync, choice->step);
			return 0;
		}
		if (choice->step == completed && choice->world == controller->env.plan->world &&
		    choice->settings[0] && apply(controller, choice, err) < 0)
			return -1;
	}
	return 0;
}

static struct choice_watch *new_watch(const struct controller_env *env)
{
	const struct loop *loop = env->loop;
	const struct choice *last = choices_at(&env->plan->choices, loop->first_step);
	struct choice_env inputs = { .links = env->links,
				     .host_of = env->plan->host_of,
				     .world = env->plan->world };

	job_choice_model(env->job, backend_undivided(loop->backend), &inputs);
	job_choice_factors(loop->backend->model, &inputs);
	inputs.halves = loop->backend->halves;
	inputs.adam &= !loop->backend->plain_sgd;
	job_choice_steps(env->job, loop->steps,
			 loop->backend->report.test_samples ? loop->backend->steps_per_epoch : 0,
			 &inputs);
	inputs.slices = (int)loop->backend->layout.slices;
	inputs.fewest = env->plan->fewest;
	inputs.restart_s = env->start_s;
	inputs.excludes[CHOICE_WEIGHTS] |= loop->backend->hides_state; /* it could not return */
	if (last && last->most < inputs.most)
		inputs.most = last->most;
	return choice_watch_new(
		&inputs,
		last && last->keeps ? last : controller_inherited(env->plan, loop->first_step));
}

/* Makes the first decision unless there is one. */
static int controller_start(void *arg, struct error *err)
{
	struct controller *controller = arg;
	const struct rank_plan *plan = controller->env.plan;
	size_t first = controller->env.loop->first_step;
	const struct choice *inherited = controller_inherited(plan, first);

	if (plan->replays) {
		if (first > 0 && inherited)
			controller->replayed = (size_t)(inherited - plan->choices.entries) + 1;
		return replay(controller, first, err);
	}
	if (leads(controller))
		controller->watch = new_watch(&controller->env);
	if (inherited && first == 0 &&
	    controller->env.rebuild(controller->env.arg, inherited, err) < 0)
		return -1;
	if (!inherited && decide_now(controller, first, err) < 0)
		return -1;
	controller->now = (struct interval){ .report.steps = -1 };
	schedule_review(controller, first + 1 + TIMED_STEPS);
	return 0;
}

/* The plan is known, so no rank waits for a first decision. */
static int controller_start_planned(void *arg, struct error *err)
{
	struct controller *controller = arg;

	(void)err;
	replan_begin(controller->env.replan);
	controller->reviewed = true;
	controller->verdict.interval = replan_interval(controller->env.replan);
	controller->now = (struct interval){ .report.steps = -1 };
	schedule_review(controller,
			controller->env.loop->first_step + 1 + controller->verdict.interval);
	return 0;
}

/* Skips the first step after a pause, in which ranks wait for each other. A script's pauses would
 * count against the setting as if every step had them. */
static void add_step(struct choice_report *report, const struct control_step *step, double paused_s)
{
	if (++report->steps == 0)
		return;
	report->step_s += fmax(step->step_s - paused_s, 0);
	report->compute_s += fmax(step->data_s + step->compute_s - paused_s, 0);
	report->comm_s += step->comm_s;
	report->loss += step->loss_sum;
	report->samples += (double)step->count;
}

/* The steps of a round that have no updates would displace those that do. */
static void add_sketch(struct interval *interval, const struct sketch *sketch)
{
	if (sketch->flags && (sketch_has(sketch, SKETCH_WANTED) || interval->sketched < SKETCHES))
		interval->sketches[interval->sketched++ % SKETCHES] = *sketch;
}

static int controller_step(void *arg, size_t completed, struct error *err)
{
	struct controller *controller = arg;
	struct loop *loop = controller->env.loop;

	if (completed == loop->steps)
		return 0;
	if (controller->env.plan->replays)
		return replay(controller, completed, err);
	add_step(&controller->now.report, &loop->metrics.last, loop->backend->paused_s);
	if (controller->watch)
		choice_watch_pause(controller->watch, loop->backend->paused_s + loop->averaged_s);
	loop->averaged_s = 0;
	add_sketch(&controller->now, &loop->metrics.last.sketch);
	return completed == controller->review_at ? review(controller, completed, err) : 0;
}

static bool has_slow_link(const struct links *links)
{
	for (size_t from = 0; from < links->hosts; from++) {
		size_t to = links_slowest(links, from);

		if (to < links->hosts && links_rate(links, from, to) < SLOW_BYTES_PER_S)
			return true;
	}
	return false;
}

/* Records a last decision, which no settings correspond to. */
static int controller_end(void *arg, size_t completed, const char *why, bool *quantises,
			  struct error *err)
{
	static char no_settings[] = "", exact[] = "exact sums", quantised[] = "sums, 8 bits";
	struct controller *controller = arg;
	const struct controller_env *env = &controller->env;
	SCOPED_FREE char *reason = xstrdup(why);

	*quantises = env->job->plan.max_level > CHOICE_EXACT && has_slow_link(env->links);
	if (coll_broadcast(env->net, &env->group, 0, quantises, sizeof(*quantises), err) < 0)
		return -1;
	if (leads(controller))
		announce(controller,
			 &(struct choice){ .step = completed,
					   .world = env->plan->world,
					   .level = *quantises ? CHOICE_QUANTISED : CHOICE_EXACT,
					   .most = (enum choice_level)env->job->plan.max_level,
					   .settings = no_settings,
					   .step_s = NAN,
					   .exact_s = NAN,
					   .single_s = NAN,
					   .factor = 1,
					   .summary = *quantises ? quantised : exact,
					   .why = reason });
	return 0;
}

struct controller *controller_new(const struct controller_env *env)
{
	struct controller *controller = xcalloc(1, sizeof(*controller));

	controller->env = *env;
	controller->env.group.id = CONTROLLER;
	controller->tag = coll_tag(
		&(struct coll_call){ .group = &controller->env.group, .kind = COLL_PAIRS });
	controller->sends = coll_lane_new((size_t)controller->env.group.count);
	if (env->replan) {
		env->loop->hooks = (struct loop_hooks){ controller_start_planned, controller_step,
							NULL, controller };
		return controller;
	}
	controller->sent.rank.flops_per_s = job_flops_per_s(env->job, env->ranks_here);
	env->loop->hooks = (struct loop_hooks){ controller_start, controller_step, controller_end,
						controller };
	return controller;
}
