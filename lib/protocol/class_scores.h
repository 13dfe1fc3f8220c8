/* Correct and wrong predictions of each class: precision, recall, F1 and ROC AUC. */
#ifndef DSTRAIN_LIB_PROTOCOL_CLASS_SCORES_H
#define DSTRAIN_LIB_PROTOCOL_CLASS_SCORES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct json;
struct wire;

/* Classes beyond which there are no scores: words of a vocabulary. */
enum { CLASS_SCORES_MOST = 10000 };

/* A sample of a binary task: the larger its margin, the more the model favours class 1. */
struct class_margin {
	double margin;
	bool positive; /* its label is class 1 */
};

/* Zeroed is valid: no classes. */
struct class_scores {
	size_t classes;
	uint64_t *actual, *predicted, *correct; /* [classes] samples; one block, owned */
	uint64_t *confusion; /* [classes][classes]: actual, predicted; owned, NULL: not counted */
	struct class_margin *margins; /* [margin_count]; owned */
	size_t margin_count;
};

/* More than CLASS_SCORES_MOST classes give none. `confusion`: counts pairs of classes, too, unless
 * these are very many. */
void class_scores_new(struct class_scores *out, size_t classes, bool confusion);
void class_scores_clear(struct class_scores *scores);
void class_scores_note(struct class_scores *scores, size_t actual, size_t predicted);
void class_scores_note_margin(struct class_scores *scores, struct class_margin margin);
/* Adds the counts of other samples; `sum` may be zeroed. -1: another number of classes. */
int class_scores_add(struct class_scores *sum, const struct class_scores *part, struct error *err);
void class_scores_release(struct class_scores *scores);

/* Omits the confusion matrix, and margins that are too many for one message. */
void class_scores_put(struct buf *out, const struct class_scores *scores);
struct class_scores class_scores_get(struct wire *wire); /* to be released */

/* Names of classes: a JSON array, or NULL for numbers from 0. Caller frees. */
char *class_name(const struct json *names, size_t class);
enum { CLASS_TEXT = 100, CLASS_WIDTH = 24 };
/* A class's name for a line of text: without control characters, and at most CLASS_WIDTH characters
 * of it. Returns out. */
char *class_show(char out[CLASS_TEXT], const char *name);

/*
 * An object for each class: `class`, `count`, `precision`, `recall`, `f1` and, with a confusion
 * matrix, the class that its samples are `mistaken_for` most often, and how often (`mistaken`).
 * Fractions of 0 samples are 0, as in scikit-learn. Caller frees.
 */
struct json *class_scores_json(const struct class_scores *scores, const struct json *names);
/* Adds `precision`, `recall` and `f1`, each the macro average over the classes that occur. */
void class_scores_add_means(struct json *to, const struct class_scores *scores);
/* Area under the ROC curve; NAN unless both classes occur and every sample has a margin. */
double class_scores_roc_auc(const struct class_scores *scores);
/* Rows of pairs; NULL: not counted, or too large to print. Caller frees. */
struct json *class_scores_confusion(const struct class_scores *scores);

#endif
