/* A run that is reported, with all that its directory tells. */
#ifndef DSTRAIN_CMD_REPORT_SUBJECT_H
#define DSTRAIN_CMD_REPORT_SUBJECT_H

#include <stddef.h>

#include "cmd/report/series.h"
#include "lib/base/buf.h"
#include "lib/config/setting.h"
#include "lib/rundir/runs.h"

struct error;
struct json;

struct subject {
	struct run run;
	char *label; /* its name; with the directory above, if others have that name */
	struct metrics_reader metrics;
	struct settings recipe;
	char *recipe_path; /* borrowed by the recipe's places */
	struct buf recipe_text;
};

/* `words` name the runs. Caller frees with subjects_free, after a failure, too. */
int subjects_open(struct subject *subjects, const char *const *words, size_t count,
		  struct error *err);
void subject_refresh(struct subject *subject); /* a live run goes on */
/* Scores of the model that eval, predict and export use; NULL: it was not evaluated. */
const struct json *subject_model(const struct subject *subject);
struct json *subject_json(const struct subject *subject);
void subjects_free(struct subject *subjects, size_t count);

/* Key figures of all runs: the same labels in the same order for each, "" where one has none. */
enum { FIGURES = 24, FIGURE_TEXT = 200 };
struct figure {
	const char *label;
	char text[FIGURE_TEXT];
};
void subject_figures(const struct subject *subject, struct figure figures[FIGURES]);

#endif
