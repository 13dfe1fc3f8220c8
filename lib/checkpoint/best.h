/* Tracks a run's best evaluation, for checkpoint retention and early stopping. */
#ifndef DSTRAIN_LIB_CHECKPOINT_BEST_H
#define DSTRAIN_LIB_CHECKPOINT_BEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json;

/* The metric by which evaluations are compared. */
enum best_by { BEST_NONE, BEST_ACCURACY, BEST_LOSS, BEST_R2 };
extern const char *const best_names[]; /* by enum best_by, NULL-terminated: "accuracy" */

/* Zeroed is valid and disables the comparison. */
struct best {
	uint32_t by;	/* enum best_by */
	uint64_t step;	/* of the best evaluation; 0: there was none */
	double value;	/* an accuracy is a fraction */
	uint64_t since; /* consecutive evaluations without improvement */
	/* The value is from a version that measured R2 against the mean of the training labels. */
	bool legacy_r2;
};

/* Records an evaluation. Returns true if it is the best so far; ties go to the later step, and NAN
 * is never best. */
bool best_take(struct best *best, uint64_t step, double value);
/* True if `patience` consecutive evaluations did not improve. A patience of 0 disables this. */
bool best_ends(const struct best *best, size_t patience);

enum { BEST_TEXT = 72 };
/* "accuracy 97.20 %", "loss 0.1234". Returns out. */
char *best_show(char out[BEST_TEXT], const struct best *best);
/* Adds an object `best` with `by`, `value`, `step` and `evaluations_since`; nothing if there was no
 * evaluation. */
void best_add_json(struct json *to, const struct best *best);
struct best best_get_json(const struct json *from);

#endif
