/* Aggregates the reports of the ranks. */
#include "lib/rundir/progress.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/metrics/metrics.h"
#include "lib/protocol/control.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/evaluations.h"
#include "lib/rundir/history.h"
#include "lib/rundir/quality.h"
#include "lib/rundir/rank_times.h"
#include "lib/rundir/result.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/speed.h"
#include "lib/rundir/step_row.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define LIVE_S	    0.1 /* seconds between two updates of the live line */
#define PLAIN_S	    10.0
#define CHECK_S	    0.5
#define LONG_SUMS_S 0.1 /* warns if they take longer in a step */

enum { FIRST_EVALS = 100 };

/* A step or evaluation that some ranks have not reported yet. */
struct record {
	bool eval;
	uint64_t step;
	uint32_t reported;
	bool *arrived;		    /* [world] */
	struct control_step *parts; /* [world]; once it ends, [reported] */
};

struct progress {
	struct progress_env env;
	struct rank_times *rank_times; /* NULL without a run directory */
	struct speed *speed;
	struct record *records;
	size_t record_count;
	bool *dropped; /* [world]; NULL: no rank is */
	struct progress_totals totals;
	double began, shown, logged, rated, checked;
	uint64_t loss_epoch; /* epoch that totals.epoch_loss belongs to */
	uint64_t rated_bytes;
	double rate_bytes_per_s;
	uint32_t gpus; /* ranks that compute on one */
	bool accuracy;
	bool asynchronous; /* a step is any group of as many reports as there are ranks */
	uint64_t reports;
	struct drift drift; /* drift of the last step */
	struct evaluations evaluations;
	struct quality quality;
};

struct progress *progress_open(const struct progress_env *env)
{
	struct progress *progress = xcalloc(1, sizeof(*progress));

	progress->env = *env;
	progress->quality.adapts = env->adapts;
	progress->totals.last_loss = NAN;
	progress->totals.best = env->best;
	progress->totals.step = progress->totals.start_step = env->start_step;
	progress->env.validates |= env->rundir && result_is_validation(env->rundir->path);
	progress->totals.validation = progress->env.validates || env->best.by != BEST_NONE;
	progress->speed = speed_new(env->world, env->hosts, env->plan);
	if (env->rundir)
		progress->rank_times =
			rank_times_open(env->rundir, env->hosts, env->world, env->start_step);
	if (env->live)
		log_before_line(progress_hide);
	return progress;
}

static void note_platform(struct progress *progress, uint32_t rank, const char *device,
			  const char *software)
{
	progress->gpus += device[0] != '\0';
	if (device[0] && !progress->totals.device)
		progress->totals.device = xstrdup(device);
	if (software[0] && !progress->totals.software) {
		progress->totals.software = xstrdup(software);
		log_info("the script runs with %s", progress->totals.software);
	} else if (software[0] && strcmp(progress->totals.software, software) != 0) {
		log_warn("rank %u runs the script with %s; mixing versions may change the results",
			 rank, software);
	}
}

void progress_rank(struct progress *progress, uint32_t rank, const struct control_ready *ready)
{
	if (rank == 0)
		evaluations_name(&progress->evaluations, ready);
	note_platform(progress, rank, ready->device, ready->software);
}

void progress_model(struct progress *progress, uint32_t rank, const struct progress_model *model)
{
	note_platform(progress, rank, model->device, model->software);
	if (model->parameters <= progress->totals.parameters)
		return;
	log_info("the %s %llu parameters%s%s", model->several ? "models have" : "model has",
		 (unsigned long long)model->parameters, model->device[0] ? " and computes on " : "",
		 model->device);
	progress->totals.parameters = model->parameters;
}

void progress_plan(struct progress *progress, const struct plan *plan)
{
	speed_predict(progress->speed, plan);
}

/* Continues the epoch's mean loss, and keeps the scores of a model that was evaluated earlier. */
static void restore_history(struct progress *progress)
{
	struct history history = history_read(progress->env.rundir->path, progress->env.best.step);

	progress->loss_epoch = json_get_count(history.last_step, "epoch", 0);
	progress->totals.epoch_loss = json_get_real(history.last_step, "epoch_loss", NAN);
	progress->totals.epoch_targets = json_get_count(history.last_step, "epoch_targets", 0);
	quality_restore(&progress->quality, progress->env.start_step,
			json_get_real(history.last_step, "step_factor", 0));
	progress->quality.rise.first = history.first_loss;
	progress->totals.step_factor = quality_factor(&progress->quality);
	if (history.model)
		evaluations_restore(&progress->evaluations, history.model,
				    progress->env.best.step > 0);
	if (history.initial && !progress->env.test_changed)
		evaluations_keep_initial(&progress->evaluations, history.initial);
	history_release(&history);
}

void progress_begin(struct progress *progress, const struct control_ready *ready)
{
	if (!progress->env.of_command && !progress->env.restarted)
		progress_log_header(&progress->env, ready, progress->totals.software);
	if (!progress->env.of_command && progress->gpus)
		log_info("%u of %u ranks compute on GPUs: %s", progress->gpus, progress->env.world,
			 progress->totals.device);
	evaluations_begin(&progress->evaluations, ready, progress->totals.validation);
	if (progress->env.rundir && progress->env.start_step > 0)
		restore_history(progress);
	progress->totals.steps = ready->steps;
	progress->totals.steps_per_epoch = ready->steps_per_epoch;
	progress->totals.parameters = ready->parameters;
	progress->accuracy = ready->accuracy;
	progress->totals.tokens_per_sample = ready->labels > 1 ? ready->labels : 0;
	progress->totals.perplexity = ready->perplexity;
	progress->asynchronous = ready->asynchronous;
	progress->drift = drift_none();
	if (ready->sums_s >= LONG_SUMS_S)
		log_warn("synchronised batch norm adds a network round trip to every layer, %.2g s "
			 "per step on these links; to avoid that, set `sync: no` on each "
			 "batch_norm layer, or use group_norm",
			 ready->sums_s);
	progress->began = progress->shown = progress->rated = clock_now();
	if (!progress->env.of_command)
		speed_start(progress->speed, progress->began);
}

double progress_elapsed(const struct progress *progress)
{
	return progress->env.elapsed_s + (progress->began > 0 ? clock_now() - progress->began : 0);
}

struct best progress_best(const struct progress *progress, uint64_t step)
{
	for (size_t i = progress->totals.eval_count; i-- > 0;)
		if (progress->totals.evals[i].step <= step)
			return progress->totals.evals[i].best;
	return progress->env.best;
}

static uint64_t epoch_of(const struct progress *progress, uint64_t step)
{
	uint64_t per_epoch = progress->totals.steps_per_epoch;

	return per_epoch && step ? (step - 1) / per_epoch + 1 : 0;
}

/* Frees `json`. Checks at intervals that the run directory still exists. */
static int write_row(struct progress *progress, struct json *json, struct error *err)
{
	int status = 0;

	if (progress->env.rundir && clock_now() >= progress->checked + CHECK_S) {
		progress->checked = clock_now();
		status = rundir_check(progress->env.rundir, err);
	}
	if (status == 0)
		metrics_write(progress->env.metrics, json);
	json_free(json);
	return status;
}

static int write_step(struct progress *progress, const struct control_step *sum, uint32_t reported,
		      struct error *err)
{
	struct json *json = progress->env.of_command ? step_row_of_command(sum)
						     : step_row(sum, epoch_of(progress, sum->step),
								&progress->totals);

	if (progress->totals.step_factor > 0)
		json_add_real(json, "step_factor", progress->totals.step_factor);
	if (reported < progress->env.world)
		json_add_count(json, "ranks", reported);
	json_add_real(json, "elapsed_s", progress_elapsed(progress));
	return write_row(progress, json, err);
}

static void add_common(const struct progress *progress, const char *gap, struct buf *line)
{
	const struct progress_totals *t = &progress->totals;

	progress_add_bar(line, t);
	buf_addf(line, "epoch %llu/%llu%sstep %llu/%llu%sloss %s",
		 (unsigned long long)epoch_of(progress, t->step),
		 (unsigned long long)epoch_of(progress, t->steps), gap, (unsigned long long)t->step,
		 (unsigned long long)t->steps, gap,
		 isnan(t->last_loss) ? "-" : units_show_loss(t->last_loss).text);
}

static void measure_rate(struct progress *progress)
{
	uint64_t all = traffic_sent(&progress->totals.traffic);
	uint64_t sent = all - progress->rated_bytes;
	double now = clock_now();

	if (now < progress->rated + LIVE_S)
		return;
	progress->rate_bytes_per_s =
		0.8 * progress->rate_bytes_per_s + 0.2 * (double)sent / (now - progress->rated);
	progress->rated = now;
	progress->rated_bytes = all;
}

static double time_left(const struct progress *progress)
{
	const struct progress_totals *t = &progress->totals;

	return speed_left_s(progress->speed, t->steps > t->step ? t->steps - t->step : 0,
			    clock_now());
}

static void progress_draw(const struct progress *progress, struct buf *full, struct buf *narrow)
{
	const struct progress_totals *t = &progress->totals;
	char ratio_text[32], drift_text[112];
	struct units_text speed = progress_show_speed(t, speed_samples_per_s(progress->speed));
	struct units_text rate = units_show_rate(progress->rate_bytes_per_s);
	struct units_text left = units_show_seconds(time_left(progress));

	traffic_show_ratio(ratio_text, sizeof(ratio_text), &t->traffic);
	add_common(progress, "  ", full);
	add_common(progress, "\t", narrow); /* the least important fields come last */
	buf_addf(narrow, "\tleft %s\t%s", left.text, speed.text);
	progress_add_score(full, "  ", t);
	progress_add_score(narrow, "\t", t);
	if (progress->env.most)
		buf_addf(full, "  %u of %u ranks", progress->env.world, progress->env.most);
	buf_addf(full, "  %s  %s%s%s  left %s", speed.text, rate.text, ratio_text[0] ? "  " : "",
		 ratio_text, left.text);
	buf_addf(full, "%s", drift_show(drift_text, sizeof(drift_text), &progress->drift));
	buf_addf(narrow, "\t%s\t%s", rate.text, ratio_text);
}

void progress_server(const struct progress *progress, struct control_server *server)
{
	SCOPED_BUF struct buf full = { 0 }, narrow = { 0 };

	if (!control_server_wants_progress(server))
		return;
	progress_draw(progress, &full, &narrow);
	control_server_progress(server, buf_text(&full), buf_text(&narrow));
}

static void show_step(struct progress *progress)
{
	const struct progress_totals *t = &progress->totals;
	SCOPED_BUF struct buf full = { 0 }, narrow = { 0 }, score = { 0 };

	if (progress->env.quiet ||
	    clock_now() - progress->shown < (progress->env.live ? LIVE_S : PLAIN_S))
		return;
	if (progress->env.live) {
		progress_draw(progress, &full, &narrow);
		progress_show(buf_text(&full), buf_text(&narrow));
	} else {
		progress_add_score(&score, ", last ", t);
		log_progress("epoch %llu/%llu, step %llu/%llu: loss %s%s, %s",
			     (unsigned long long)epoch_of(progress, t->step),
			     (unsigned long long)epoch_of(progress, t->steps),
			     (unsigned long long)t->step, (unsigned long long)t->steps,
			     units_show_loss(t->last_loss).text, buf_text(&score),
			     progress_show_speed(t, speed_samples_per_s(progress->speed)).text);
	}
	progress->shown = clock_now();
}

/* Logs the first epochs or evaluations, then one every PLAIN_S seconds, and the last. `number`
 * counts them from 1. */
static void show_epoch(struct progress *progress, const struct progress_eval *eval, uint64_t number)
{
	bool live = progress->env.live; /* the live line has the speed, and is redrawn at once */
	bool evaluated = progress->totals.eval_count > 0 || eval->step == 0;

	if (progress->env.quiet || (number > FIRST_EVALS && eval->step < progress->totals.steps &&
				    clock_now() < progress->logged + PLAIN_S))
		return;
	progress_log_epoch(&progress->totals, eval,
			   live && !evaluated ? NAN : speed_samples_per_s(progress->speed));
	if (live && evaluated)
		progress_print_row(&progress->totals, eval);
	progress->logged = clock_now();
	if (live || !evaluated)
		progress->shown = live ? 0 : progress->logged;
}

/* A run without test data has no evaluations to show its epochs. */
static void show_untested_epoch(struct progress *progress)
{
	const struct progress_totals *t = &progress->totals;
	const struct progress_eval epoch = { .step = t->step,
					     .epoch = epoch_of(progress, t->step),
					     .train_loss = t->epoch_loss,
					     .accuracy = NAN,
					     .r2 = NAN,
					     .worst_accuracy = NAN };

	if (!progress->evaluations.constants.samples && !t->eval_count && t->steps_per_epoch &&
	    t->step % t->steps_per_epoch == 0)
		show_epoch(progress, &epoch, epoch.epoch - epoch_of(progress, t->start_step));
}

/* Keeps the mean and not the sum, so that a resumed run continues it exactly from the last row. */
static void add_to_epoch(struct progress *progress, const struct control_step *sum)
{
	struct progress_totals *t = &progress->totals;
	uint64_t epoch = epoch_of(progress, sum->step);
	uint64_t before = epoch == progress->loss_epoch ? t->epoch_targets : 0;
	double loss_sum = sum->loss_sum + (before ? t->epoch_loss * (double)before : 0);

	progress->loss_epoch = epoch;
	t->epoch_targets = before + sum->count;
	t->epoch_loss = loss_sum / (double)t->epoch_targets;
}

static int progress_finish_step(struct progress *progress, const struct record *record,
				struct error *err)
{
	struct control_step sum = step_merge(record->parts, record->reported);
	struct progress_totals *t = &progress->totals;

	/* Asynchronous ranks without samples report too; a command's loss may be unknown. */
	if (sum.count + sum.ignored == 0 && !progress->env.of_command)
		return progress->asynchronous
			       ? 0
			       : error_set(err, "internal error: step %llu had no samples",
					   (unsigned long long)sum.step);
	if (sum.count + sum.ignored)
		add_to_epoch(progress, &sum);
	if (sum.count)
		t->last_loss = sum.loss_sum / (double)sum.count;
	t->step = sum.step;
	t->times.step_s += sum.step_s;
	t->times.comm_s += sum.comm_s;
	t->times.exposed_comm_s += sum.exposed_comm_s;
	t->samples_seen += step_samples(&sum, t);
	t->tokens_seen += step_tokens(&sum);
	traffic_add(&t->traffic, &sum.traffic);
	if (progress->env.epsilon)
		sum.epsilon = progress->env.epsilon(progress->env.epsilon_arg, sum.step);
	t->epsilon = sum.epsilon = progress->env.unprotected ? 0 : sum.epsilon;
	progress->drift = sum.drift;
	if (record->reported == progress->env.world)
		quality_add(&progress->quality, &sum, record->parts, record->reported, t->steps);
	t->step_factor = quality_factor(&progress->quality);
	speed_step(progress->speed, step_samples(&sum, t), clock_now());
	ARRAY_APPEND(t->step_s, t->step_count, sum.step_s);
	if (progress->rank_times)
		rank_times_pass(progress->rank_times, sum.step, progress_elapsed(progress));
	measure_rate(progress);
	if (progress->env.advise && record->reported == progress->env.world)
		t->advice = progress->env.advise(progress->env.advise_arg, record->parts, t);
	show_untested_epoch(progress);
	show_step(progress);
	return write_step(progress, &sum, record->reported, err);
}

static int finish_eval(struct progress *progress, const struct record *record, struct error *err)
{
	struct control_step sum = step_merge(record->parts, record->reported);
	struct progress_totals *t = &progress->totals;
	struct progress_eval eval;
	struct json *row;

	traffic_add(&progress->totals.traffic, &sum.traffic);
	if (sum.count == 0)
		return 0;
	eval = (struct progress_eval){
		.step = sum.step,
		.epoch = epoch_of(progress, sum.step),
		.train_loss = sum.step && t->epoch_targets ? t->epoch_loss : NAN,
		.loss = sum.loss_sum / (double)sum.count,
		.accuracy = progress->accuracy ? (double)sum.correct / (double)sum.count : NAN,
		.r2 = progress->accuracy ? NAN
					 : eval_r2(sum.loss_sum / (double)sum.count,
						   progress->evaluations.constants.label_variance),
		.elapsed_s = progress_elapsed(progress),
		.worst_loss = sum.drift.worst_loss,
		.worst_accuracy = progress->accuracy ? sum.drift.worst_accuracy : NAN,
		.best = record->parts[0].best,
	};
	if (eval.step == 0) {
		speed_restart(progress->speed, clock_now());
	} else {
		ARRAY_APPEND(t->evals, t->eval_count, eval);
		t->best = eval.best;
	}
	t->validation |= eval.best.by != BEST_NONE;
	show_epoch(progress, &eval, t->eval_count);
	if (progress->env.census && record->reported == progress->env.world)
		evaluations_add_hosts(&progress->evaluations, progress->env.census, record->parts,
				      progress->accuracy);
	row = evaluations_finish(&progress->evaluations, &eval, t->validation);
	traffic_add_json(row, &sum.traffic);
	json_add_real(row, "elapsed_s", eval.elapsed_s);
	return write_row(progress, row, err);
}

static struct record *find_record(struct progress *progress, bool eval, uint64_t step)
{
	struct record record = { .eval = eval, .step = step };

	for (size_t i = 0; i < progress->record_count; i++)
		if (progress->records[i].eval == eval && progress->records[i].step == step)
			return &progress->records[i];
	record.arrived = xcalloc(progress->env.world, sizeof(*record.arrived));
	record.parts = xcalloc(progress->env.world, sizeof(*record.parts));
	ARRAY_APPEND(progress->records, progress->record_count, record);
	return &progress->records[progress->record_count - 1];
}

static int finish_record(struct progress *progress, struct record *record, struct error *err)
{
	int status;

	for (uint32_t i = 0, count = 0; i < progress->env.world; i++)
		if (record->arrived[i])
			record->parts[count++] = record->parts[i];
	if (progress->dropped) /* the ranks cannot be compared */
		speed_exempt(progress->speed);
	status = record->eval ? finish_eval(progress, record, err)
			      : progress_finish_step(progress, record, err);
	free(record->arrived);
	free(record->parts);
	*record = progress->records[--progress->record_count];
	return status;
}

static bool is_complete(const struct progress *progress, const struct record *record)
{
	uint32_t count = record->reported;

	for (uint32_t i = 0; progress->dropped && i < progress->env.world; i++)
		count += progress->dropped[i] && !record->arrived[i];
	return count == progress->env.world;
}

int progress_drop(struct progress *progress, unsigned rank, struct error *err)
{
	if (!progress->dropped)
		progress->dropped = xcalloc(progress->env.world, sizeof(*progress->dropped));
	progress->dropped[rank] = true;
	for (;;) {
		struct record *record = find_record(progress, false, progress->totals.step + 1);

		if (!is_complete(progress, record))
			return 0;
		if (finish_record(progress, record, err) < 0)
			return -1;
	}
}

static int progress_report(struct progress *progress, bool eval, unsigned rank,
			   const struct control_step *step, struct error *err)
{
	struct record *record;

	if (rank >= progress->env.world || (step->step == 0 && !eval) ||
	    !(eval || progress->totals.steps_per_epoch || progress->env.of_command))
		return error_set(err, "invalid progress report from rank %u (protocol error)",
				 rank);
	record = find_record(progress, eval, step->step);
	if (record->arrived[rank])
		return error_set(err, "rank %u reported step %llu twice (protocol error)", rank,
				 (unsigned long long)step->step);
	record->parts[rank] = *step;
	record->arrived[rank] = true;
	record->reported++;
	return is_complete(progress, record) ? finish_record(progress, record, err) : 0;
}

int progress_settle(struct progress *progress, uint64_t step, struct error *err)
{
	while ((!progress->asynchronous || progress->env.of_command) &&
	       progress->totals.step < step) {
		struct record *record = find_record(progress, false, progress->totals.step + 1);

		if (record->reported == 0) /* nor is any later one */
			return 0;
		if (finish_record(progress, record, err) < 0)
			return -1;
	}
	return 0;
}

int progress_step(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err)
{
	if (progress->env.of_command) /* the script's startup does not count */
		speed_start(progress->speed, clock_now() - step->step_s);
	if (rank < progress->env.world)
		speed_add(progress->speed, rank, step);
	if (progress->rank_times && rank < progress->env.world)
		rank_times_add(progress->rank_times, rank, step);
	if (progress->asynchronous && rank < progress->env.world) {
		struct control_step next = *step;

		next.step = progress->env.start_step + progress->reports / progress->env.world + 1;
		rank = (unsigned)(progress->reports++ % progress->env.world);
		return progress_report(progress, false, rank, &next, err);
	}
	return progress_report(progress, false, rank, step, err);
}

int progress_eval(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err)
{
	return progress_report(progress, true, rank, step, err);
}

int progress_classes(struct progress *progress, uint64_t step, const struct class_scores *part,
		     struct error *err)
{
	return evaluations_add_classes(&progress->evaluations, step, part, err);
}

void progress_checkpoint(struct progress *progress)
{
	speed_exempt(progress->speed);
}

struct progress_totals progress_totals(const struct progress *progress)
{
	struct progress_totals totals = progress->totals;

	totals.here_s = progress->began > 0 ? clock_now() - progress->began : 0;
	totals.elapsed_s = progress->env.elapsed_s + totals.here_s;
	totals.recent_steps_per_s = speed_steps_per_s(progress->speed);
	totals.recent_samples_per_s = speed_samples_per_s(progress->speed);
	totals.left_s = time_left(progress);
	totals.slow = speed_warning(progress->speed);
	totals.model = progress->evaluations.model;
	totals.initial = progress->evaluations.initial;
	totals.classes = progress->evaluations.classes;
	return totals;
}

void progress_close(struct progress *progress)
{
	if (!progress)
		return;
	progress_hide();
	log_before_line(NULL);
	rank_times_close(progress->rank_times);
	speed_free(progress->speed);
	for (size_t i = 0; i < progress->record_count; i++) {
		free(progress->records[i].arrived);
		free(progress->records[i].parts);
	}
	free(progress->records);
	free(progress->dropped);
	free(progress->totals.evals);
	evaluations_release(&progress->evaluations);
	free(progress->totals.step_s);
	free(progress->totals.device);
	free(progress->totals.software);
	free(progress);
}
