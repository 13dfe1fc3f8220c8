/* Curves of a run, thinned out. */
#include "cmd/report/series.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/rundir/metrics_scan.h"
#include "lib/rundir/result.h"

enum { MEMBERS = 200 }; /* changes of ranks to list */

/* Value of a point: that of its last record, or the mean of all; with the least and the most in a
 * range. The mean of speeds is that over the time they took: harmonic. */
enum series_kind { SERIES_LAST = 1, SERIES_MEAN, SERIES_RANGE, SERIES_SPEED };

struct series_column {
	const char *key;
	enum series_kind kind;
};

#define SENT_KEY "sent_bytes" /* all bytes up to the record: no member of it */

static const struct series_column step_columns[] = {
	{ "step", SERIES_LAST },
	{ "epoch", SERIES_LAST },
	{ "elapsed_s", SERIES_LAST },
	{ SENT_KEY, SERIES_LAST },
	{ "loss", SERIES_RANGE },
	{ "samples_per_s", SERIES_SPEED },
	{ "gradient_norm", SERIES_RANGE },
	{ "lr", SERIES_LAST },
	{ "data_s", SERIES_MEAN },
	{ "compute_s", SERIES_MEAN },
	{ "comm_s", SERIES_MEAN },
	{ "exposed_comm_s", SERIES_MEAN },
	{ "waited_s", SERIES_MEAN },
	{ "staleness", SERIES_RANGE },
	{ "consensus_distance", SERIES_RANGE },
	{ "epsilon_spent", SERIES_LAST },
	{ "step_factor", SERIES_LAST },
	{ NULL, 0 },
};

static const struct series_column eval_columns[] = {
	{ "step", SERIES_LAST },
	{ "epoch", SERIES_LAST },
	{ "elapsed_s", SERIES_LAST },
	{ SENT_KEY, SERIES_LAST },
	{ "loss", SERIES_RANGE },
	{ "accuracy", SERIES_RANGE },
	{ "r2", SERIES_RANGE },
	{ "rmse", SERIES_RANGE },
	{ "worst_loss", SERIES_RANGE },
	{ "worst_accuracy", SERIES_RANGE },
	{ NULL, 0 },
};

static void point_add(struct series_point *to, size_t column, enum series_kind kind, double value)
{
	double n = (double)++to->columns[column].count;

	if (n == 1)
		to->columns[column].least = to->columns[column].most = value;
	to->columns[column].least = fmin(to->columns[column].least, value);
	to->columns[column].most = fmax(to->columns[column].most, value);
	if (kind == SERIES_SPEED)
		value = 1 / value;
	if (kind == SERIES_LAST)
		to->columns[column].value = value;
	else
		to->columns[column].value += (value - to->columns[column].value) / n;
}

/* Merges the next point, of later records, into `to`. */
static void point_merge(const struct series_column *table, struct series_point *to,
			const struct series_point *next)
{
	to->count += next->count;
	for (size_t c = 0; table[c].key; c++) {
		double a = (double)to->columns[c].count, b = (double)next->columns[c].count;

		if (b == 0)
			continue;
		if (a == 0) {
			to->columns[c] = next->columns[c];
			continue;
		}
		to->columns[c].least = fmin(to->columns[c].least, next->columns[c].least);
		to->columns[c].most = fmax(to->columns[c].most, next->columns[c].most);
		to->columns[c].count += next->columns[c].count;
		to->columns[c].value =
			table[c].kind == SERIES_LAST
				? next->columns[c].value
				: (to->columns[c].value * a + next->columns[c].value * b) / (a + b);
	}
}

static void series_halve(struct series *series)
{
	for (size_t i = 0; i < SERIES_POINTS / 2; i++) {
		series->points[i] = series->points[2 * i];
		point_merge(series->table, &series->points[i], &series->points[2 * i + 1]);
	}
	memset(series->points + SERIES_POINTS / 2, 0, SERIES_POINTS / 2 * sizeof(*series->points));
	series->count = SERIES_POINTS / 2;
	series->width *= 2;
}

static void series_add(struct series *series, const struct series_column *table,
		       const struct json *record, double sent)
{
	struct series_point *point;

	if (!series->points) {
		*series = (struct series){ .table = table, .width = 1 };
		series->points = xcalloc(SERIES_POINTS, sizeof(*series->points));
	}
	if (!series->count || series->points[series->count - 1].count == series->width) {
		if (series->count == SERIES_POINTS)
			series_halve(series);
		series->count++;
	}
	point = &series->points[series->count - 1];
	point->count++;
	for (size_t c = 0; table[c].key; c++) {
		double value = strcmp(table[c].key, SENT_KEY) == 0
				       ? sent
				       : json_get_real(record, table[c].key, NAN);

		if (isfinite(value) && (value > 0 || table[c].kind != SERIES_SPEED))
			point_add(point, c, table[c].kind, value);
	}
}

/* Takes ownership of the record. */
static void reader_take_eval(struct metrics_reader *reader, struct json *record)
{
	result_upgrade_row(record, false);
	series_add(&reader->evals, eval_columns, record, reader->sent);
	if (json_get_count(record, "step", 0) == 0) { /* of no trained model */
		json_free(record);
		return;
	}
	if (json_get_bool(record, "best", true)) {
		json_free(reader->model);
		reader->model = result_model(record, json_get(record, "best") != NULL);
	}
	json_free(reader->last_eval);
	reader->last_eval = record;
}

/* Takes ownership of the record. Earlier versions wrote no `epoch_loss`, but their rate times the
 * duration of a step is the number of its targets. */
static void reader_take_step(struct metrics_reader *reader, struct json *record)
{
	double targets =
		json_get_real(record, "samples_per_s", NAN) * json_get_real(record, "step_s", NAN);
	uint64_t epoch = json_get_count(record, "epoch", 0);

	series_add(&reader->steps, step_columns, record, reader->sent);
	if (epoch != json_get_count(reader->last_step, "epoch", 0)) {
		reader->loss_sum = reader->targets = 0;
		if (reader->last_step && epoch > 1)
			reader->steps_per_epoch =
				(json_get_count(record, "step", 1) - 1) / (epoch - 1);
	}
	reader->loss_sum += json_get_real(record, "loss", NAN) * targets;
	reader->targets += targets;
	if (!json_get(record, "epoch_loss"))
		json_add_real(record, "epoch_loss", reader->loss_sum / reader->targets);
	json_free(reader->last_step);
	reader->last_step = record;
}

static void reader_take(struct metrics_reader *reader, struct json *record)
{
	if (json_get_text(record, "kind"))
		reader->sent += json_get_real(record, "bytes_sent", 0);
	if (json_has_text(record, "kind", "step")) {
		decision_log_step(&reader->decisions, record);
		reader_take_step(reader, record);
	} else if (json_has_text(record, "kind", "eval")) {
		reader_take_eval(reader, record);
	} else if (json_has_text(record, "kind", "members") &&
		   json_size(reader->members) < MEMBERS) {
		if (!reader->members)
			reader->members = json_array_new();
		json_add(reader->members, NULL, record);
	} else {
		json_free(record);
	}
}

/* True unless the file was cut to an earlier step since, and perhaps has grown again. */
static bool is_unchanged(const struct metrics_reader *reader, struct metrics_scan *scan)
{
	const struct buf *last = &reader->last_line;

	metrics_scan_seek(scan, (int64_t)(reader->read - last->length));
	return !last->length || (metrics_scan_next(scan, NULL) && scan->length == last->length &&
				 memcmp(scan->line, last->data, last->length) == 0);
}

void metrics_reader_update(struct metrics_reader *reader)
{
	struct metrics_scan scan = metrics_scan_open(reader->dir);
	bool decided = decision_log_read(&reader->decisions, reader->dir);

	if (scan.in && (decided || !is_unchanged(reader, &scan))) {
		struct metrics_reader empty = { .dir = reader->dir };

		metrics_reader_release(reader);
		*reader = empty;
		decision_log_read(&reader->decisions, reader->dir);
		metrics_scan_seek(&scan, 0);
	}
	while (metrics_scan_next(&scan, NULL)) {
		reader_take(reader, metrics_scan_row(&scan));
		reader->read += scan.length;
		reader->last_line.length = 0;
		buf_add(&reader->last_line, scan.line, scan.length);
	}
	metrics_scan_close(&scan);
}

void series_add_number(struct json *array, double value)
{
	double unit = value == 0 ? 1 : pow(10, floor(log10(fabs(value))) - 4);

	/* Dividing by a power of ten gives the double with the shortest text. */
	value = unit < 1 ? round(value * round(1 / unit)) / round(1 / unit)
			 : round(value / unit) * unit;
	if (value == floor(value) && value >= 0 && value < 1e15)
		json_add_count(array, NULL, (uint64_t)value);
	else
		json_add_real(array, NULL, value);
}

static void series_add_column(struct json *to, const struct series *series, size_t c)
{
	const char *key = series->table[c].key;
	enum series_kind kind = series->table[c].kind;
	bool any = false, varies = false;
	SCOPED_JSON struct json *values = json_array_new();
	SCOPED_JSON struct json *least = json_array_new(), *most = json_array_new();

	for (size_t i = 0; i < series->count; i++) {
		const struct series_point *point = &series->points[i];
		bool has = point->columns[c].count > 0;
		double value = has ? point->columns[c].value : NAN;

		any |= has;
		varies |= point->columns[c].least < point->columns[c].most;
		/* Steps and bytes keep all their digits. */
		if (kind == SERIES_LAST && value >= 0 && value < 0x1p63 && value == floor(value))
			json_add_count(values, NULL, (uint64_t)value);
		else
			series_add_number(values, kind == SERIES_SPEED ? 1 / value : value);
		series_add_number(least, has ? point->columns[c].least : NAN);
		series_add_number(most, has ? point->columns[c].most : NAN);
	}
	if (any)
		json_add(to, key, TAKE(values));
	if (varies && (kind == SERIES_RANGE || kind == SERIES_SPEED)) {
		json_add(to, units_format("%s_min", key).text, TAKE(least));
		json_add(to, units_format("%s_max", key).text, TAKE(most));
	}
}

struct json *series_json(const struct series *series)
{
	struct json *json = json_object_new();

	json_add_count(json, "width", series->width);
	for (size_t c = 0; series->table && series->table[c].key; c++)
		series_add_column(json, series, c);
	return json;
}

void metrics_reader_release(struct metrics_reader *reader)
{
	free(reader->steps.points);
	free(reader->evals.points);
	json_free(reader->last_step);
	json_free(reader->last_eval);
	json_free(reader->model);
	json_free(reader->members);
	decision_log_release(&reader->decisions);
	buf_release(&reader->last_line);
	*reader = (struct metrics_reader){ 0 };
}
