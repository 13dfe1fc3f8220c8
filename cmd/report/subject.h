/* A run in a report or comparison, with the data from its directory. */
#ifndef DSTRAIN_CMD_REPORT_SUBJECT_H
#define DSTRAIN_CMD_REPORT_SUBJECT_H

#include <stddef.h>

#include "cmd/report/series.h"
#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/rundir/runs.h"

struct error;
struct json;

struct subject {
	struct run run;
	char *label; /* the name, with as many parent directories as make it unique */
	struct metrics_reader metrics;
	struct settings recipe;
	char *recipe_path;
	struct buf recipe_text;
	struct json *predictions; /* owned; NULL: not loaded (see predictions.h) */
};

/* Replaces each operand that is a directory of runs, such as that of a sweep, with its runs, sorted
 * by name. A name also refers to a directory in ./runs. Caller releases. */
struct opt_texts subjects_expand(const char *const *operands, size_t count);
/* Opens the runs that `words` name. Caller frees with subjects_free, even after a failure. */
int subjects_open(struct subject *subjects, const char *const *words, size_t count,
		  struct error *err);
void subject_refresh(struct subject *subject); /* rereads a live run */
/* Returns the scores of the model that eval, predict and export use, or NULL if it was not
 * evaluated. */
const struct json *subject_model(const struct subject *subject);
double subject_sent(const struct subject *subject); /* bytes, over all resumes */
struct json *subject_json(const struct subject *subject);
void subjects_free(struct subject *subjects, size_t count);

/* Summary values. Every run has the same labels in the same order; a missing value is "". */
enum { FIGURES = 32, FIGURE_TEXT = 200 };
struct headline {
	const char *label;
	char text[FIGURE_TEXT];
};
void subject_figures(const struct subject *subject, struct headline figures[FIGURES]);

#endif
