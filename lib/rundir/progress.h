/* Aggregates the reports of the ranks: rows of metrics, the live line on the terminal (plain lines
 * elsewhere), and the figures for the table at the end. */
#ifndef DSTRAIN_LIB_RUNDIR_PROGRESS_H
#define DSTRAIN_LIB_RUNDIR_PROGRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/best.h"
#include "lib/protocol/traffic.h"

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
	const struct rundir *rundir; /* place of the metrics, checked for removal; may be NULL */
	uint32_t world;
	uint32_t most; /* ranks that the run could have, which the live line shows; 0: as many */
	const char *const *hosts; /* [world] host of each rank; NULL: unknown */
	const struct plan *plan;  /* predicts the step time; NULL: none */
	bool live;		  /* rewrites one line; needs a terminal on stderr */
	bool quiet;		  /* neither live nor plain lines */
	uint64_t start_step;	  /* done before */
	double elapsed_s;	  /* trained before */
	struct best best;	  /* of the evaluations before */
};

/* One evaluation, or the state at the end. Accuracies are fractions; NAN: not known. */
struct progress_eval {
	uint64_t step, epoch;
	double train_loss, loss, accuracy, elapsed_s;
	double r2;			   /* NAN: classification */
	double worst_loss, worst_accuracy; /* worst of the ranks' own weights, if they differ */
	struct best best;		   /* of all evaluations up to this one */
};

/* Figures of a run so far. samples_seen, traffic and evals cover the steps after start_step. */
struct progress_totals {
	uint64_t step, steps, steps_per_epoch, samples_seen, parameters;
	struct traffic traffic;
	uint64_t start_step; /* done before this attempt, as env->start_step */
	double elapsed_s;    /* over all resumes */
	double here_s;	     /* since the start of this attempt */
	double recent_steps_per_s, recent_samples_per_s; /* 0: no step yet */
	const char *slow; /* warning while steps are slow, else NULL; valid until the next step */
	uint64_t tokens_per_sample; /* 0: the samples are not token sequences */
	double last_loss;	    /* of the last batch */
	double epoch_loss;	    /* mean over the targets of the last step's epoch so far */
	uint64_t epoch_targets;	    /* their number; 0: epoch_loss is unknown */
	bool validation; /* the test data select the checkpoint, or the winner of a sweep */
	double epsilon;	 /* privacy loss over all resumes; 0: no private messages */
	struct progress_eval *evals; /* [eval_count], owned by the progress */
	size_t eval_count;
	struct best best;	      /* of all evaluations, over all resumes */
	struct json *model, *classes; /* as in struct evaluations; likewise owned */
	double *step_s; /* [step_count] durations of the latest attempt's steps; likewise */
	size_t step_count;
	const char *command; /* launched instead of training: only it and the times are known */
};

/* Adds the next attempt of an elastic run to `all`, which starts zeroed and owns copies of all that
 * it points to. Ignores an attempt that never began to train. */
void progress_totals_merge(struct progress_totals *all, const struct progress_totals *next);
void progress_totals_release(struct progress_totals *all); /* only for merged totals */

struct progress *progress_open(const struct progress_env *env);
/* A rank is ready: notes its GPU, and the versions that its script runs with. */
void progress_rank(struct progress *progress, uint32_t rank, const struct control_ready *ready);
void progress_begin(struct progress *progress,
		    const struct control_ready *ready); /* clock starts */
/* A step (an evaluation) is complete once every rank reported it; sums are made in rank order. */
int progress_step(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err);
int progress_eval(struct progress *progress, unsigned rank, const struct control_step *step,
		  struct error *err);
/* Steps up to this one count though lost ranks have not reported them: those that have make them
 * complete. */
int progress_settle(struct progress *progress, uint64_t step, struct error *err);
/* Adds the figures of the ranks' own weights; nothing if they are equal. */
void progress_add_worst(struct json *to, const struct progress_eval *eval);
void progress_add_r2(struct json *to, const struct progress_eval *eval); /* if it is known */
/* A rank's part of an evaluation by class, before its progress_eval. */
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
void progress_show(const char *full, const char *narrow); /* as the live line, on a terminal */
/* Clears the live line on the terminal before other output. */
void progress_hide(void);
void progress_close(struct progress *progress); /* may be NULL */

#endif
