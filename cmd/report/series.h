/* Curves of a run, thinned out: a bounded number of points, however long metrics.jsonl is. */
#ifndef DSTRAIN_CMD_REPORT_SERIES_H
#define DSTRAIN_CMD_REPORT_SERIES_H

#include <stddef.h>
#include <stdint.h>

struct json;

enum { SERIES_POINTS = 400, SERIES_COLUMNS = 20 };

/* Consecutive records of one kind as one point. */
struct series_point {
	size_t count;
	struct {
		double value, least, most;
		size_t count; /* records that have the member */
	} columns[SERIES_COLUMNS];
};

/* Zeroed is valid. Once all points are in use, each pair of neighbours becomes one. */
struct series {
	const struct series_column *table;
	struct series_point *points; /* [SERIES_POINTS] */
	size_t count, width;	     /* records in a full point */
};

/* Both kinds of records of a file that may still grow. Zeroed but for `path` is valid. */
struct metrics_reader {
	char *path; /* owned */
	uint64_t read;
	char *last_line; /* ends at `read`; NULL: none */
	double sent;	 /* bytes so far */
	struct series steps, evals;
	struct json *last_step, *last_eval; /* records; NULL: none */
	struct json *members;		    /* the latest changes of ranks, an array; NULL: none */
	struct json *model;		    /* see result_model; NULL: no evaluation */
	uint64_t steps_per_epoch;	    /* 0: the second epoch has not begun */
	double loss_sum, targets;	    /* over the steps of the last step's epoch */
};

/* Reads the lines that were added since the last call. A missing file has none. */
void metrics_reader_go_on(struct metrics_reader *reader);
/* Arrays by column; of a column whose values vary within points, also KEY_min and KEY_max. Columns
 * without values are left out. */
struct json *series_json(const struct series *series);
void metrics_reader_release(struct metrics_reader *reader);

/* Rounded to five digits, which no curve shows more of; NAN: null. */
void series_add_number(struct json *array, double value);

#endif
