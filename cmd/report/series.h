/* Metrics of a run, downsampled to a bounded number of points. */
#ifndef DSTRAIN_CMD_REPORT_SERIES_H
#define DSTRAIN_CMD_REPORT_SERIES_H

#include <stddef.h>
#include <stdint.h>

#include "cmd/report/decision_log.h"
#include "lib/base/buf.h"

struct json;

enum { SERIES_POINTS = 400, SERIES_COLUMNS = 20 };

/* Aggregates consecutive records of one kind. */
struct series_point {
	size_t count;
	struct {
		double value, least, most;
		size_t count; /* records that have this metric */
	} columns[SERIES_COLUMNS];
};

/* Zeroed is valid. When all points are in use, neighbouring points are merged in pairs. */
struct series {
	const struct series_column *table;
	struct series_point *points; /* [SERIES_POINTS] */
	size_t count, width;	     /* records in a full point */
};

/* Reads step and evaluation records from a file that may still grow. Zero it, then set `dir`. */
struct metrics_reader {
	const char *dir; /* run directory; borrowed */
	uint64_t read;
	struct buf last_line; /* ends at `read` */
	double sent;	      /* bytes so far */
	struct series steps, evals;
	struct json *last_step, *last_eval; /* records; NULL: none */
	struct json *members;		    /* changes of membership, an array; NULL: none */
	struct decision_log decisions;
	struct json *model;	  /* see result_model; NULL: no evaluation */
	uint64_t steps_per_epoch; /* 0: the second epoch has not begun */
	double loss_sum, targets; /* over the steps of the last step's epoch */
};

/* Reads the lines that were added since the last call. A missing file has none. */
void metrics_reader_update(struct metrics_reader *reader);
/* Returns one array per metric, plus KEY_min and KEY_max if the metric varies within points.
 * Metrics without values are left out. */
struct json *series_json(const struct series *series);
void metrics_reader_release(struct metrics_reader *reader);

/* Appends the value rounded to five significant digits, or null for NAN. */
void series_add_number(struct json *array, double value);

#endif
