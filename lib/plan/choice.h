/* A decision of `--auto`: how the ranks synchronise from a given step on, and what that is expected
 * to cost. JSON as in the "decisions" of plan.json. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_H
#define DSTRAIN_LIB_PLAN_CHOICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/plan/plan.h"

struct buf;

/* From the safest to the most relaxed. */
enum choice_level {
	CHOICE_EXACT,	  /* uncompressed gradients in every step */
	CHOICE_QUANTISED, /* quantised gradients, or their factors, in every step */
	CHOICE_OVERLAP,	  /* weights averaged in every step, during the next one */
	CHOICE_STREAM,	  /* weights averaged periodically, in the background */
	CHOICE_SPARSE,	  /* likewise, with sparse updates */
	CHOICE_LEVELS
};
extern const char *const choice_levels[]; /* NULL-terminated */

/* The contents of the messages, which determine a setting's memory and its loss of quality. */
enum choice_kind { CHOICE_GRADIENTS, CHOICE_FACTORS, CHOICE_WEIGHTS };

#define CHOICE_FREE	   1.015 /* smaller step factors are reported as no loss of quality */
#define CHOICE_SHARES_TEXT ", batch shares by speed" /* ends such a summary */

/* All pointers are owned. Zeroed is valid. */
struct choice {
	uint64_t step; /* steps completed when it takes effect */
	int world;
	enum choice_level level;
	enum choice_level most; /* highest level that later decisions may have */
	char *settings;		/* keys of `sync` and `compress`: "sync=ds_sync compress=qsgd" */
	struct plan plan;	/* the groups; its schedule has no phases if there are none */
	size_t *shares;		/* [world] samples per batch, 0 if not kept; NULL: equal */
	/* [world] the ranks that continue, which are whole hosts; NULL: all. If set, the run should
	 * restart on those, which the settings and the groups are for. */
	bool *keeps;
	double step_s;		  /* predicted; NAN: unknown, like the next two */
	double exact_s;		  /* likewise, for bsp without compression on all ranks */
	double single_s;	  /* likewise, for the fastest host alone */
	double compute_s, comm_s; /* predicted, per step; only a part of comm_s is exposed */
	double pause_s; /* per step, of a restart and of averages for evaluations and checkpoints */
	size_t period;	/* steps between exchanges */
	double factor;	/* expected steps to a given loss, relative to bsp */
	/* Before the run's measurements corrected them: step_s - compute_s, and the factor. */
	double wait_s, prior_factor;
	char *summary; /* "overlapped pairs, 4 bits" */
	char *why;     /* "h1.up, 19 Mbit/s" */
};

/* Returns the time for the progress that bsp makes in one step. */
double choice_seconds(const struct choice *choice);
enum choice_kind choice_kind(const struct choice *choice);
/* Returns the highest max_level that excludes the choice, which must not be exact. */
enum choice_level choice_safer_level(const struct choice *choice);
bool choice_has_order(const struct choice *choice); /* its plan is only an order of all ranks */
struct json *choice_json(const struct choice *choice);
/* Validates untrusted JSON. `out` is zeroed after a failure. */
int choice_from_json(struct choice *out, const struct json *json, struct error *err);
/* Appends one line, without the step and the newline: the choice, its reason and its costs. */
void choice_describe(const struct choice *choice, struct buf *out);
/* Likewise, but only the summary, the main reason and the extra steps. Leaves out details if they
 * would exceed `width` characters. */
void choice_brief(const struct choice *choice, size_t width, struct buf *out);
/* Appends the flags that select the same strategy and scheme without `--auto`. */
void choice_flags(const struct choice *choice, struct buf *out);
/* Makes a decision that replaces only the plan of a named strategy. `plan` may be NULL. */
void choice_of_plan(struct choice *out, const struct plan *plan, int world, const char *why);
void choice_copy(struct choice *to, const struct choice *from);
/* Copies a choice with `keeps` as it applies to the ranks that it keeps. */
void choice_copy_kept(struct choice *to, const struct choice *from);
void choice_release(struct choice *choice);

/* In ascending order of steps. Zeroed is valid. */
struct choices {
	struct choice *entries;
	size_t count;
};

void choices_add(struct choices *choices, const struct choice *choice); /* copies it */
struct json *choices_json(const struct choices *choices);
int choices_from_json(struct choices *out, const struct json *json, struct error *err);
/* Returns the last decision that has taken effect after `step` steps, or NULL. */
const struct choice *choices_at(const struct choices *choices, uint64_t step);
void choices_release(struct choices *choices);
/* Returns the result of choice_search that exchanges uncompressed gradients among all ranks. */
const struct choice *choices_baseline(const struct choices *choices);
/* Returns "--auto would be about 4.2 times faster", or the same for one host if that is at least as
 * fast as `best`. The time to the same loss is compared with steps of `step_s` that cost no
 * quality. The gain is limited to `most`. Returns NULL if it is unknown or less than `least`.
 * Caller frees. */
char *choice_speedup(const struct choice *best, double step_s, double least, double most);

#endif
