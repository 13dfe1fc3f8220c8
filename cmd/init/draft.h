/* A recipe that `dstrain init` is writing: YAML text with explanatory comments. */
#ifndef DSTRAIN_CMD_INIT_DRAFT_H
#define DSTRAIN_CMD_INIT_DRAFT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"

struct dataset;
struct error;

struct draft {
	const char *path;  /* data file; borrowed */
	const char *label; /* value of --label, borrowed; NULL: detect the label */
	bool absolute;	   /* write absolute paths, because the recipe is in another directory */
	bool alone;	   /* ignore test files next to the data file */

	const char *format;    /* name of the data format */
	char *test;	       /* test file; NULL: none found */
	char *target;	       /* label column as written in the recipe, or NULL */
	const char *reason;    /* why that column was chosen */
	struct buf data, rest; /* lines of the `data` section and of the later sections */
	struct buf notes;      /* warnings for the user, one per line */
};

/* Appends a line, followed by an aligned comment unless `comment` is NULL. */
void draft_add(struct buf *out, const char *comment, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Returns a path as a YAML value for the recipe. Caller frees. */
char *draft_path(const struct draft *draft, const char *path);
/* Adds a key whose value is a path to the `data` section. */
void draft_add_path(struct draft *draft, const char *key, const char *path, const char *comment);

/* Returns the length of a file name without its extension, such as ".csv" or ".csv.gz". */
size_t draft_stem(const char *name);
/* Detects the data format and writes the `data` section. */
int draft_data(struct draft *draft, struct error *err);
/* Chooses a model and hyperparameters for the dataset and writes their sections. */
void draft_training(struct draft *draft, const struct dataset *train);
/* Returns the whole recipe for the run `name`, with `about` as its first comment. Caller frees. */
char *draft_text(const struct draft *draft, const char *name, const char *about);
void draft_release(struct draft *draft);

/* Writes the CSV keys of the `data` section: label, task and column types. */
int draft_table(struct draft *draft, struct error *err);

#endif
