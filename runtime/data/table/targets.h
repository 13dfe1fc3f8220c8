/* The labels of a table's rows as training targets, and the holdout, which depends on them. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_TARGETS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_TARGETS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/data/schema/label.h"

struct frame;
struct schema_table;

/* Set the first three members; zero the rest. */
struct targets {
	bool regress;
	bool drops; /* rows without a label are dropped */
	struct label_rules rules;
	struct label_classes classes;
};

size_t targets_class_count(const struct targets *targets); /* 0 for regression */
/* Finds the classes, which borrow their names from `train`. Calls targets_drop_missing. */
int targets_learn_classes(struct targets *targets, struct frame *train, struct buf *notes,
			  struct error *err);
/* Drops the rows with a label such as NA, if the classes are numbers. */
int targets_drop_missing(const struct targets *targets, struct frame *frame, struct buf *notes,
			 struct error *err);
/* Finds the mean and deviation of regression targets. */
int targets_learn_scale(struct schema_table *schema, const struct frame *train, struct buf *notes,
			struct error *err);
/*
 * Sets *out to the class of each label ID of the frame, or to NULL for regression; the caller frees
 * it, even after failure. An unseen class is an error if `notes` is NULL or no class is known.
 * Otherwise it is noted, and gets the index targets_class_count().
 */
int targets_map_classes(float **out, const struct targets *targets, const struct frame *frame,
			struct buf *notes, struct error *err);
/* Moves a share of the rows to `test`; see holdout.h. */
int targets_hold_out(const struct targets *targets, struct frame *train, struct frame *test,
		     double share, bool by_group, uint64_t seed, struct error *err);

#endif
