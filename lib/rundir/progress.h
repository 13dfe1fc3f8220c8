/* Aggregates the ranks' reports into rows of metrics, the live line on the terminal (plain lines
 * elsewhere), and the totals for the final summary. */
#ifndef DSTRAIN_LIB_RUNDIR_PROGRESS_H
#define DSTRAIN_LIB_RUNDIR_PROGRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/units.h"
#include "lib/checkpoint/best.h"
#include "lib/protocol/traffic.h"
#include "lib/rundir/progress_totals.h"

struct buf;
struct class_scores;
struct control_ready;
struct control_step;
struct error;
struct json;
struct control_server;
struct metrics;
struct plan;
struct progress;
struct rundir;

struct progress_env {
	struct metrics *metrics;     /* gets a row for each step and evaluation; borrowed */
	const struct rundir *rundir; /* checked for removal; may be NULL */
	uint32_t world;
	uint32_t most;		   /* maximum ranks, for the live line; 0: same as `world` */
	const char *const *hosts;  /* [world] host of each rank; NULL: unknown */
	const struct json *census; /* of the training hosts, if each has its own data; else NULL */
	const struct plan *plan;   /* predicts the step time; NULL: none */
	bool live;		   /* rewrites one line; needs a terminal on stderr */
	bool quiet;		   /* neither live nor plain lines */
	bool of_command;	   /* the steps are those of model.command: no epochs or samples */
	bool validates;		   /* the evaluations select the best model */
	bool adapts;		   /* the ranks change their strategy as they train */
	bool unprotected;	   /* the ranks' epsilon does not hold for the whole run */
	bool test_changed;	   /* the test data differ from those at step 0 */
	bool restarted;		   /* this command has already described the data and the steps */
	uint64_t start_step;	   /* steps completed by earlier attempts */
	double elapsed_s;	   /* training time of earlier attempts */
	struct best best;	   /* best earlier evaluation */
	/* Receives the reports of each step, [world]. Returns advice that outlives the totals, or
	 * NULL. May be NULL. */
	const char *(*advise)(void *arg, const struct control_step *parts,
			      const struct progress_totals *totals);
	void *advise_arg;
	/* Returns the privacy loss up to a step. NULL: the ranks report it. */
	double (*epsilon)(const void *arg, uint64_t step);
	const void *epsilon_arg;
};

/* The model that a command has built on one rank. */
struct progress_model {
	uint64_t parameters;
	bool several;		       /* the parameters are those of all its models so far */
	const char *device, *software; /* as in struct control_ready */
};

struct progress *progress_open(const struct progress_env *env);
/* Records a ready rank's GPU and the package versions of its script. */
void progress_rank(struct progress *progress, uint32_t rank, const struct control_ready *ready);
void progress_model(struct progress *progress, uint32_t rank, const struct progress_model *model);
void progress_plan(struct progress *progress, const struct plan *plan); /* replaces env.plan */
void progress_begin(struct progress *progress,
		    const struct control_ready *ready); /* starts the clock */
/* A step or evaluation is complete once every rank has reported it. Sums are taken in rank order.
 */
int progress_step(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err);
int progress_eval(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err);
/* Completes all steps up to `step` from the reports received, although some ranks were lost or
 * have taken fewer steps. */
int progress_settle(struct progress *progress, uint64_t step, struct error *err);
/* Completes the steps, from now on, without waiting for this rank's reports. */
int progress_drop(struct progress *progress, unsigned rank, struct error *err);
/* Adds a rank's per-class scores. Call it before that rank's progress_eval. */
int progress_classes(struct progress *progress, uint64_t step, const struct class_scores *part,
		     struct error *err);
/* Notes that a part of a checkpoint arrived. Steps may be slow meanwhile without a warning. */
void progress_checkpoint(struct progress *progress);
double progress_elapsed(const struct progress *progress);
/* The best evaluation up to a step. */
struct best progress_best(const struct progress *progress, uint64_t step);
struct progress_totals progress_totals(const struct progress *progress);
/* Sends the live line to attached clients, at its interval. */
void progress_server(const struct progress *progress, struct control_server *server);
/* Shows `full` as the live line on a terminal. If it is too long, shows as many of the
 * tab-separated fields of `narrow` as fit. */
void progress_show(const char *full, const char *narrow);
/* Returns "1200 samples/s", or "0.24 samples/s, 123 tokens/s" if tokens_per_s is positive. */
struct units_text progress_speed(double samples_per_s, double tokens_per_s);
/* Likewise, for samples of the mean length so far. */
struct units_text progress_show_speed(const struct progress_totals *totals, double samples_per_s);
/* Adds `gap` and the main score of the last evaluation, if there is one. */
void progress_add_score(struct buf *line, const char *gap, const struct progress_totals *totals);
void progress_add_bar(struct buf *line, const struct progress_totals *totals);
/* Logs a finished epoch or evaluation, which attached clients also receive. Leaves out the test
 * loss if `totals` has no evaluations, and the speed if it is NAN. An evaluation is not printed,
 * because the screen has a table of them. */
void progress_log_epoch(const struct progress_totals *totals, const struct progress_eval *eval,
			double samples_per_s);
/* Adds a row of the table of evaluations, after headings for the scores in `heading` unless that is
 * NULL. */
void progress_add_row(struct buf *out, const struct progress_totals *totals,
		      const struct progress_eval *eval, const struct progress_eval *heading);
/* Prints an evaluation above the live line, if stdout is a terminal too. */
void progress_print_row(const struct progress_totals *totals, const struct progress_eval *eval);
bool progress_has_rows(void); /* true once it has printed one */
/* Clears the live line on the terminal before other output. */
void progress_hide(void);
void progress_close(struct progress *progress); /* may be NULL */
/* Logs the size of the run. `scripted`: a script defines the model. */
void progress_log_header(const struct progress_env *env, const struct control_ready *ready,
			 bool scripted);

#endif
