/* Predictions of a trained model for new samples. */
#include "runtime/infer/predict.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/stream/input.h"
#include "lib/system/log.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/table/syntax/csv_writer.h"
#include "runtime/device/thread_pool.h"
#include "runtime/infer/frozen.h"
#include "runtime/infer/prediction.h"
#include "runtime/job/job.h"
#include "runtime/model/model.h"

enum { MOST_TABLE = 4096, MOST_IMAGES = 256, VALUES = 1 << 22 }; /* samples, numbers of a batch */
enum { RESIDENT = 16 << 20 }; /* bytes of mapped samples to read before dropping their pages */

/* Zeroed is valid. */
struct predictor {
	struct predict *predict;
	struct json *schema;
	struct frozen frozen;
	const struct rows_source *source;
	struct rows_env env;
	struct rows_reader *reader;
	struct buf names; /* of the first file's kept columns */
	struct prediction_format output_format;
	struct csv_writer writer;
	bool escape_reported;
	struct batch batch; /* with capacity for `most` samples */
	uint32_t *index;
	size_t most;
	struct buf *lines; /* [threads] */
	bool warned;	   /* an invalid record was reported */
	size_t threads;
};

int predict_schema(struct json **out, const char *model, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };
	struct input *file;
	size_t length = 0;
	int got;

	if (input_open(&file, model, err) < 0)
		return -1;
	got = input_read(file, &bytes, sizeof(uint64_t), err);
	if (got > 0)
		length = safetensors_header_length(bytes.data, bytes.length);
	if (length > bytes.length)
		got = input_read(file, &bytes, length - bytes.length, err);
	*out = got < 0 ? NULL : safetensors_schema(bytes.data, bytes.length);
	input_close(file);
	return got < 0 ? -1 : 0;
}

/* Models of earlier versions, and of other programs, lack a schema: derive it from the training
 * data. */
static int learn_schema(struct predictor *p, const struct job *job, struct error *err)
{
	SCOPED(dataset_release) struct dataset train = { 0 };

	if (dataset_load(&job->data, job->params.seed, &train, NULL, err) < 0)
		return error_prefix(err, "cannot load the training data, which is needed because "
					 "the model file does not describe its input format");
	p->schema = TAKE(train.schema);
	return 0;
}

static int find_source(struct predictor *p, const struct job *job, struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);

	if (!format)
		return error_set(err,
				 "cannot predict with a model trained by the external program "
				 "'%s'; load the weights in that program instead",
				 job_program(job));
	p->source = format->rows;
	if (!p->source)
		return error_set(err,
				 "cannot predict for data format '%s'; use `dstrain sample` to "
				 "generate text or `dstrain eval` to measure the loss",
				 format->entry.name);
	return 0;
}

static void reserve(struct predictor *p, size_t features)
{
	size_t images = p->frozen.train.shape.rank > 1, limit = images ? MOST_IMAGES : MOST_TABLE;
	bool sparse = p->frozen.train.sparse.start != NULL;

	p->most = sparse || features * limit <= VALUES ? limit : VALUES / features + 1;
	p->index = xcalloc(p->most, sizeof(*p->index));
	if (sparse)
		p->batch.rows = xcalloc(p->most, sizeof(*p->batch.rows));
	else
		p->batch.x = xaligned(p->most * features * sizeof(float));
	p->batch.targets = xaligned(p->most * sizeof(float));
}

static int predict_open(struct predictor *p, const struct job *job, const char *model,
			struct error *err)
{
	const struct predict *predict = p->predict;
	struct frozen *frozen = &p->frozen;

	p->env = (struct rows_env){ .about = &frozen->train,
				    .writer = &p->writer,
				    .reserved = &p->output_format.columns,
				    .skips = predict->skips };
	if (find_source(p, job, err) < 0 || predict_schema(&p->schema, model, err) < 0 ||
	    (!p->schema && learn_schema(p, job, err) < 0) ||
	    schema_describe(p->schema, &frozen->train, err) < 0)
		return -1;
	reserve(p, shape_count(&frozen->train.shape));
	if (frozen_build(frozen, job, p->most, model, err) < 0)
		return -1;
	p->writer.raw = predict->raw || predict->json;
	p->output_format =
		(struct prediction_format){ .json = predict->json,
					    .writer = &p->writer,
					    .all = predict->probabilities,
					    .margins = model_has_margins(frozen->model) };
	if (p->output_format.all && (p->output_format.margins || !frozen->train.classes))
		return error_set(err, "the model does not output probabilities: %s",
				 p->output_format.margins ? "it was trained with model.loss 'hinge'"
							  : "it is a regression model");
	prediction_format_init(&p->output_format, json_get(p->schema, "label"));
	p->threads = thread_pool_threads(frozen->pool);
	p->lines = xcalloc(p->threads, sizeof(*p->lines));
	if (predict->keep && !p->source->tables)
		return error_set(err, "--keep works only with tabular data, not with format '%s'",
				 job->data.entry->name);
	if (predict->keep || p->source->named)
		p->env.keep = predict->json ? ROWS_KEEP_JSON : ROWS_KEEP_CSV;
	p->env.schema = p->schema;
	p->env.pool = frozen->pool;
	return 0;
}

static void predictor_release(struct predictor *p)
{
	buf_release(&p->names);
	for (size_t i = 0; i < p->threads; i++)
		buf_release(&p->lines[i]);
	free(p->lines);
	free(p->index);
	free(p->batch.x);
	free(p->batch.rows);
	free(p->batch.targets);
	prediction_format_release(&p->output_format);
	frozen_release(&p->frozen);
	json_free(p->schema);
}

/* Outputs for some samples of `rows`, to be written by several threads. */
struct writing {
	struct predictor *p;
	const struct rows *rows;
	const float *outputs; /* of the first sample */
	size_t first, count, width;
	bool *failed; /* [threads] */
};

/* Returns the input columns of a record that are copied to the output. */
static const char *kept_text(const struct rows *rows, size_t record, size_t *length)
{
	size_t start = rows->ends && record ? rows->ends[record - 1] : 0;

	*length = rows->ends ? rows->ends[record] - start : 0;
	return buf_text(&rows->kept) + start;
}

/* Writes invalid records before sample `i`, the first of which is number *bad. */
static void write_bad(const struct writing *w, size_t i, size_t *bad, struct buf *out)
{
	for (; *bad < w->rows->bad_count && w->rows->bad[*bad] <= i; ++*bad) {
		size_t length;
		const char *kept = kept_text(w->rows, w->rows->bad[*bad] + *bad, &length);

		prediction_add_empty(&w->p->output_format, kept, length, out);
	}
}

static void write_part(void *arg, size_t part, size_t member)
{
	const struct writing *w = arg;
	const struct rows *rows = w->rows;
	struct buf *out = &w->p->lines[part];
	size_t start = w->count * part / w->p->threads, end = w->count * (part + 1) / w->p->threads;
	size_t bad = 0, length;

	(void)member;
	out->length = 0;
	while (bad < rows->bad_count && rows->bad[bad] < w->first + start)
		bad++;
	for (size_t i = start; i < end && !w->failed[part]; i++) {
		const char *kept;

		write_bad(w, w->first + i, &bad, out);
		kept = kept_text(rows, w->first + i + bad, &length);
		w->failed[part] = !prediction_add(&w->p->output_format, kept, length,
						  w->outputs + i * w->width, w->width, out);
	}
}

/* Returns 1 if the output has been closed. */
static int emit(const struct predictor *p, const struct buf *lines)
{
	return lines->length > 0 && !p->predict->emit(p->predict->arg, lines->data, lines->length);
}

/* Returns 1 as `emit` does. */
static int write_predictions(struct writing *w, struct error *err)
{
	struct predictor *p = w->p;

	thread_pool_run(p->frozen.pool, p->threads, write_part, w);
	for (size_t i = 0; i < p->threads; i++) {
		if (emit(p, &p->lines[i]))
			return 1;
		if (w->failed[i])
			return error_set(
				err, "the model's output is NaN or infinite; training may have "
				     "diverged, or the sample is far outside the training data");
	}
	return 0;
}

static int predict_batch(struct predictor *p, const struct rows *rows, size_t first,
			 struct error *err)
{
	size_t left = rows->data.count - first;
	struct score ignored;
	SCOPED_FREE bool *failed = xcalloc(p->threads, sizeof(*failed));
	struct writing writing = { .p = p, .rows = rows, .first = first, .failed = failed };

	p->batch.count = p->batch.total = left < p->most ? left : p->most;
	for (size_t i = 0; i < p->batch.count; i++)
		p->index[i] = (uint32_t)(first + i);
	dataset_gather(&rows->data, p->index, &p->batch);
	if ((first + p->batch.count) * rows->data.stride % RESIDENT <
	    p->batch.count * rows->data.stride)
		dataset_forget(&rows->data);
	model_forward(p->frozen.model, p->frozen.weight, &p->batch, &ignored);
	writing.outputs = model_outputs(p->frozen.model, &writing.width);
	writing.count = p->batch.count;
	if (model_check(p->frozen.model, err) < 0)
		return -1;
	return write_predictions(&writing, err);
}

static int predict_rows(struct predictor *p, const struct rows *rows, struct error *err)
{
	struct writing rest = { .p = p, .rows = rows };
	SCOPED_BUF struct buf lines = { 0 };
	size_t bad = 0;
	int status = 0;

	log_warn_lines(rows->data.notes, LOG_ALWAYS);
	if (rows->why && !p->warned)
		log_warn("%s; invalid records get an empty prediction", rows->why);
	p->warned = p->warned || rows->why;
	for (size_t first = 0; status == 0 && first < rows->data.count; first += p->most)
		status = predict_batch(p, rows, first, err);
	while (bad < rows->bad_count && rows->bad[bad] < rows->data.count)
		bad++;
	write_bad(&rest, rows->data.count, &bad, &lines);
	if (status == 0)
		status = emit(p, &lines);
	if (status == 0 && rows->failed) {
		*err = rows->err;
		status = -1;
	}
	return status;
}

/* Later files must have the columns that the header names. */
static int emit_header(struct predictor *p, size_t file, struct error *err)
{
	SCOPED_BUF struct buf header = { 0 };

	if (p->predict->json)
		return 0;
	if (file > 0 && strcmp(buf_text(&p->names), buf_text(&p->reader->names)) != 0)
		return error_set(err,
				 "--keep: '%s' does not have the same columns in the same order as "
				 "'%s'; use --json, or pass one file at a time",
				 p->env.path, p->predict->paths[0]);
	if (file > 0)
		return 0;
	buf_addf(&p->names, "%s", buf_text(&p->reader->names));
	prediction_header(&p->output_format, &p->reader->names, &header);
	return emit(p, &header);
}

static void report_escape(struct predictor *p)
{
	if (!p->writer.escaped || p->escape_reported)
		return;
	p->escape_reported = true;
	log_warn("cells that a spreadsheet would evaluate as formulas are prefixed with an "
		 "apostrophe; use --raw or --json for the exact text");
}

/* Returns 1 as `emit` does. */
static int predict_all(struct predictor *p, size_t file, struct error *err)
{
	bool begun = false;
	struct rows *rows;
	size_t count;
	int got, status = 0;

	do {
		got = p->reader->next(p->reader, &rows, &count, err);
		if (got < 0)
			return -1;
		if (!begun)
			status = emit_header(p, file, err);
		begun = true;
		for (size_t i = 0; got > 0 && status == 0 && i < count; i++)
			status = predict_rows(p, &rows[i], err);
		report_escape(p);
	} while (got > 0 && status == 0);
	p->predict->labelled = status == 0 && p->reader->labelled;
	return status;
}

int predict_file(struct predict *predict, const struct job *job, const char *model,
		 struct error *err)
{
	struct predictor p = { .predict = predict };
	int status = predict_open(&p, job, model, err);

	for (size_t i = 0; status == 0 && i < predict->path_count; i++) {
		p.env.path = predict->paths[i];
		status = rows_open(p.source, job->data.params, &p.env, &p.reader, err);
		if (status == 0)
			status = predict_all(&p, i, err);
		rows_close(p.reader);
	}
	predictor_release(&p);
	return status < 0 ? -1 : 0;
}
