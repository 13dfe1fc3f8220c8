/* Table of runs: the differences between their recipes, and their results. */
#ifndef DSTRAIN_CMD_SWEEP_COMPARISON_H
#define DSTRAIN_CMD_SWEEP_COMPARISON_H

#include <stdbool.h>
#include <stddef.h>

enum { COMPARISON_RUNS = 256 };

struct comparison_format {
	const char *sort; /* column heading or recipe key; NULL: keep the order */
	bool markdown, json;
	const char *sweep; /* its directory, to suggest the next commands; may be NULL */
};

#define FLAG_SORT(at)                                                                      \
	.opt = { "sort", OPT_TEXT, at, "", "sort by a column, such as best, time or lr" }, \
	.metavar = "COLUMN"

/* Prints the table and returns the exit status. */
int comparison_print(const char *const *runs, size_t count, const struct comparison_format *format);

#endif
