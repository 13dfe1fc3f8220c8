/* Reads the rows of a run's metrics.jsonl, which the run may still be writing. */
#ifndef DSTRAIN_LIB_RUNDIR_METRICS_SCAN_H
#define DSTRAIN_LIB_RUNDIR_METRICS_SCAN_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct json;

struct metrics_scan {
	FILE *in;   /* NULL: the file is missing, and has no rows */
	char *line; /* the current row, with its newline */
	size_t length, capacity;
};

struct metrics_scan metrics_scan_open(const char *dir);
/* Continues at a byte offset. A negative offset counts from the end, and stops at the start. */
void metrics_scan_seek(struct metrics_scan *scan, int64_t offset);
/* Advances to the next complete row of this kind, or of any kind if `kind` is NULL. */
bool metrics_scan_next(struct metrics_scan *scan, const char *kind);
/* Tests a string member of the current row without parsing: a million rows would take seconds. */
bool metrics_scan_has(const struct metrics_scan *scan, const char *key, const char *value);
/* Parses the current row. Returns NULL if it is damaged. Caller frees. */
struct json *metrics_scan_row(const struct metrics_scan *scan);
void metrics_scan_close(struct metrics_scan *scan);

#endif
