/* Per-class prediction counts and their metrics: precision, recall, F1 and ROC AUC. */
#ifndef DSTRAIN_LIB_PROTOCOL_CLASS_SCORES_H
#define DSTRAIN_LIB_PROTOCOL_CLASS_SCORES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct json;
struct wire;

/* Maximum number of classes to score; larger label sets, such as vocabularies, are skipped. */
enum { CLASS_SCORES_MOST = 10000 };

/* A sample of a binary task: the larger its margin, the more the model favours class 1. */
struct class_margin {
	double margin;
	bool positive; /* its label is class 1 */
};

/* Zeroed is valid: no classes. */
struct class_scores {
	size_t classes;
	uint64_t *actual, *predicted, *correct; /* [classes] sample counts; one owned allocation */
	uint64_t *confusion; /* [classes][classes]: actual, predicted; owned, NULL: not counted */
	struct class_margin *margins; /* [margin_count]; owned */
	size_t margin_count;
};

/* Allocates no scores for more than CLASS_SCORES_MOST classes. `confusion` also enables the
 * confusion matrix, unless it would be too large. */
void class_scores_new(struct class_scores *out, size_t classes, bool confusion);
void class_scores_note(struct class_scores *scores, size_t actual, size_t predicted);
void class_scores_note_margin(struct class_scores *scores, struct class_margin margin);
/* Adds the counts in `part` to `sum`, which may be zeroed. Fails if the class counts differ. */
int class_scores_add(struct class_scores *sum, const struct class_scores *part, struct error *err);
void class_scores_release(struct class_scores *scores);

/* Serializes the scores without the confusion matrix, and without margins if they exceed one
 * message. */
void class_scores_put(struct buf *out, const struct class_scores *scores);
struct class_scores class_scores_get(struct wire *wire); /* caller releases */

/* Returns a class's name from the JSON array `names`, or its index if `names` is NULL. Caller
 * frees. */
char *class_name(const struct json *names, size_t class);
enum { CLASS_TEXT = 100, CLASS_WIDTH = 24 };
/* Formats a class name for display, without control characters and truncated to CLASS_WIDTH
 * characters. Returns out. */
char *class_show(char out[CLASS_TEXT], const char *name);

/*
 * Returns one object per class, with `class`, `count`, `precision`, `recall` and `f1`. With a
 * confusion matrix, adds the most frequent wrong prediction (`mistaken_for`) and its count
 * (`mistaken`). Division by zero gives 0, as in scikit-learn. Caller frees.
 */
struct json *class_scores_json(const struct class_scores *scores, const struct json *names);
/* Adds `precision`, `recall` and `f1`, each the macro average over the classes that occur. */
void class_scores_add_means(struct json *to, const struct class_scores *scores);
/* Area under the ROC curve; NAN unless both classes occur and every sample has a margin. */
double class_scores_roc_auc(const struct class_scores *scores);
/* Adds the confusion matrix by rows, if it was counted: as `confusion`, or for many classes as
 * `sparse_confusion`, whose rows map column numbers to nonzero counts. */
void class_scores_add_confusion(struct json *to, const struct class_scores *scores);

#endif
