/* The sparse text format of libsvm and svmlight: lines of "LABEL INDEX:VALUE INDEX:VALUE ...", with
 * ascending indices; missing values are 0. A '#' begins a comment. */
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/stream/decode.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/stored.h"
#include "runtime/data/text/libsvm_line.h"
#include "runtime/data/text/text_stream.h"
#include "runtime/data/text/vocabulary.h"

enum { FORGET_ROWS = 1 << 12 };

struct libsvm_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	size_t features, first, classes;
	int task;
	struct stored_schema stored;
};

static const struct opt libsvm_options[] = {
	{ "train", OPT_PATHS, offsetof(struct libsvm_params, paths[DATA_TRAIN]), NULL,
	  "training samples, optionally compressed" },
	{ "test", OPT_PATHS, offsetof(struct libsvm_params, paths[DATA_TEST]), "",
	  "samples held out for evaluation" },
	HOLDOUT_OPTION(libsvm_params, test_share),
	{ "features", OPT_COUNT, offsetof(struct libsvm_params, features), "0",
	  "number of features; 0: infer it from the training set", .min = 0,
	  .max = LIBSVM_FEATURES },
	{ "first_index", OPT_COUNT, offsetof(struct libsvm_params, first), "1",
	  "index of the first feature", .min = 0, .max = 1 },
	TASK_OPTION(libsvm_params, task),
	{ "classes", OPT_COUNT, offsetof(struct libsvm_params, classes), "0",
	  "number of classes, for labels numbered from 0; 0: use the distinct training labels, "
	  "sorted",
	  .min = 0, .max = 1 << 20 },
	{ 0 }
};

struct origin {
	const char *path;
	size_t line;
};

enum array { ARRAY_START, ARRAY_INDEX, ARRAY_VALUE, ARRAY_TARGETS, ARRAYS };

/* Sparse samples on disk. */
struct samples {
	struct spool *arrays[ARRAYS];
	size_t count, values;
};

/* The files of a split. Until the classes are known, a target is the uint32_t ID of its label. */
struct libsvm {
	const struct libsvm_params *params;
	struct cache_writer *writer;
	uint64_t done; /* stored bytes of the files that have been read */
	struct samples samples;
	struct vocabulary labels;     /* distinct, in order of appearance */
	struct origin *origins;	      /* [labels.count] */
	uint32_t first[LABEL_LOOKED]; /* IDs */
	size_t columns;		      /* one more than the largest index from 0 */
	struct origin widest;
	size_t limit;  /* later features are ignored; 0: no limit */
	size_t unseen; /* samples that have such features */
};

static void libsvm_release(struct libsvm *file)
{
	vocabulary_release(&file->labels);
	free(file->origins);
}

/* With `output`, the indices are written directly to the cache file. */
static int samples_begin(struct samples *samples, struct cache_writer *writer, bool output,
			 struct error *err)
{
	for (size_t i = 0; i < ARRAYS; i++) {
		samples->arrays[i] = output && i == ARRAY_INDEX ? cache_output(writer)
								: cache_scratch(writer, err);
		if (!samples->arrays[i])
			return -1;
	}
	return spool_append(samples->arrays[ARRAY_START], &samples->values, sizeof(size_t), err);
}

static int samples_add(struct samples *samples, struct sparse_row row, const void *target,
		       struct error *err)
{
	struct spool **arrays = samples->arrays;

	samples->count++;
	samples->values += row.count;
	if (row.count &&
	    (spool_append(arrays[ARRAY_INDEX], row.index, row.count * sizeof(uint32_t), err) < 0 ||
	     spool_append(arrays[ARRAY_VALUE], row.value, row.count * sizeof(float), err) < 0))
		return -1;
	if (spool_append(arrays[ARRAY_START], &samples->values, sizeof(size_t), err) < 0)
		return -1;
	return spool_append(arrays[ARRAY_TARGETS], target, sizeof(float), err);
}

static int samples_map(const struct samples *samples, struct dataset *out, struct error *err)
{
	void *arrays[ARRAYS];

	for (size_t i = 0; i < ARRAYS; i++)
		if (!(arrays[i] = spool_map(samples->arrays[i], err)))
			return -1;
	out->count = samples->count;
	out->sparse = (struct sparse_rows){ arrays[ARRAY_START], arrays[ARRAY_INDEX],
					    arrays[ARRAY_VALUE] };
	out->targets = arrays[ARRAY_TARGETS];
	return 0;
}

static int libsvm_blame(struct origin origin, struct error *err)
{
	return error_prefix_line(err, origin.path, origin.line);
}

static int label_value(const char *label, double *out, struct error *err)
{
	if (units_real(out, label, err) < 0)
		return error_set(err, "label '%s' is not a number", label);
	if (fabs(*out) > FLT_MAX)
		return error_set(err, "label '%s' is too large for float32", label);
	return 0;
}

static uint32_t label_id(struct libsvm *file, const char *label, struct origin origin)
{
	size_t known = file->labels.count;
	uint32_t id = vocabulary_add(&file->labels, label, strlen(label));

	if (id == known) {
		file->origins = xgrow(file->origins, id, sizeof(*file->origins));
		file->origins[id] = origin;
	}
	if (file->samples.count < LABEL_LOOKED)
		file->first[file->samples.count] = id;
	return id;
}

static int libsvm_add(struct libsvm *file, struct libsvm_line *line, const char *path,
		      struct error *err)
{
	struct origin origin = { path, line->number };
	struct sparse_row row;
	double value;

	file->unseen += file->limit && libsvm_line_truncate(line, file->limit);
	row = (struct sparse_row){ .index = line->index,
				   .value = line->value,
				   .count = line->count };
	if (line->columns > file->columns) {
		file->columns = line->columns;
		file->widest = origin;
	}
	if (file->params->task == TASK_CLASSIFY) {
		uint32_t id = label_id(file, line->label, origin);

		return samples_add(&file->samples, row, &id, err);
	}
	if (label_value(line->label, &value, err) < 0)
		return libsvm_blame(origin, err);
	return samples_add(&file->samples, row, &(float){ (float)value }, err);
}

static int libsvm_add_lines(struct libsvm *file, struct libsvm_line *line, char *at,
			    const char *path, struct error *err)
{
	int got;

	while ((got = libsvm_line_next(line, &at, err)) > 0)
		if (libsvm_add(file, line, path, err) < 0)
			return -1;
	return got < 0 ? libsvm_blame((struct origin){ path, line->number }, err) : 0;
}

static int libsvm_read_file(struct libsvm *file, const char *path, struct error *err)
{
	SCOPED(libsvm_line_release) struct libsvm_line line = { .first = file->params->first };
	SCOPED(text_stream_release) struct text_stream stream = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	double done, total;
	int status = text_stream_open(&stream, path, err);

	while (status == 0 && (status = text_stream_read(&stream, &text, err)) > 0) {
		decode_lines(&text);
		status = text.length ? libsvm_add_lines(file, &line, text.data, path, err) : 0;
		text.length = 0;
		input_progress(stream.input, &done, &total);
		if (status == 0)
			status = cache_progress(file->writer, file->done + (uint64_t)done, err);
	}
	return status;
}

static int libsvm_read(struct libsvm *file, enum data_part part, bool output, struct error *err)
{
	const struct opt_texts *paths = &file->params->paths[part];

	if (samples_begin(&file->samples, file->writer, output, err) < 0)
		return -1;
	for (size_t i = 0; i < paths->count; i++) {
		size_t before = file->samples.count;
		uint64_t size;

		if (file_size(&size, paths->values[i], err) < 0 ||
		    libsvm_read_file(file, paths->values[i], err) < 0)
			return -1;
		file->done += size;
		if (file->samples.count == before)
			return error_file(err, paths->values[i], "is empty");
		if (file->samples.count > UINT32_MAX)
			return error_file(err, paths->values[i], "has more than %u samples",
					  UINT32_MAX);
	}
	return 0;
}

/* "1,2" is several labels, or a decimal comma. */
static int check_words(const struct libsvm *train, struct error *err)
{
	for (size_t i = 0; i < train->labels.count; i++) {
		const char *label = train->labels.words[i].text;

		if (strchr(label, ',') && strspn(label, "0123456789,.+-") == strlen(label)) {
			error_set(err, "label '%s' is not a single number", label);
			return libsvm_blame(train->origins[i], err);
		}
	}
	return 0;
}

/* The format defines labels as numbers, so "+1" is 1. Only codes need their text. */
static struct label_rules libsvm_label_rules(const struct libsvm_params *params,
					     char *const *labels, size_t count)
{
	struct label_rules rules = { .counted = params->classes > 0, .classes = params->classes };

	for (size_t i = 0; i < count && !rules.as_text; i++)
		rules.as_text = label_is_code(labels[i]);
	return rules;
}

/* The first labels followed by the distinct ones have the same classes as all labels. */
static int libsvm_learn_classes(const struct libsvm *train, struct label_classes *classes,
				struct error *err)
{
	size_t first = train->samples.count < LABEL_LOOKED ? train->samples.count : LABEL_LOOKED;
	size_t count = first + (train->samples.count > first ? train->labels.count : 0), at;
	SCOPED_FREE char **labels = xcalloc(count, sizeof(*labels));

	for (size_t i = 0; i < count; i++)
		labels[i] = train->labels.words[i < first ? train->first[i] : i - first].text;
	if (label_classes_find(classes, labels, count,
			       libsvm_label_rules(train->params, labels, count), &at, err) < 0)
		return libsvm_blame(train->origins[at < first ? train->first[at] : at - first],
				    err);
	return classes->kind == LABEL_WORDS ? check_words(train, err) : 0;
}

/* Replaces the IDs of labels with class indices. */
static int number_labels(const struct libsvm *file, const struct label_classes *classes,
			 struct error *err)
{
	struct spool *spool = file->samples.arrays[ARRAY_TARGETS];
	SCOPED_FREE float *numbers = xcalloc(file->labels.count, sizeof(*numbers));
	float *targets = spool_map(spool, err);

	if (!targets)
		return -1;
	for (size_t i = 0; i < file->labels.count; i++)
		if (label_number(classes, file->labels.words[i].text, &numbers[i], err) < 0)
			return libsvm_blame(file->origins[i], err);
	for (size_t i = 0; i < file->samples.count; i++) {
		uint32_t id;

		memcpy(&id, &targets[i], sizeof(id));
		targets[i] = numbers[id];
		if (i % FORGET_ROWS == 0)
			spool_forget(spool);
	}
	return 0;
}

/* A conversion of both splits. */
struct libsvm_splits {
	const struct libsvm_params *params;
	struct libsvm train, test;
	struct label_classes classes;
	struct opt_texts stored; /* holds the names of stored classes */
};

static int libsvm_find_classes(struct libsvm_splits *s, struct error *err)
{
	struct opt_texts *stored = &s->stored;

	if (s->params->task != TASK_CLASSIFY)
		return 0;
	if (!s->params->stored.schema)
		return libsvm_learn_classes(&s->train, &s->classes, err);
	stored_labels_read(stored, s->params->stored.schema);
	return stored_labels_classes(stored,
				     libsvm_label_rules(s->params, stored->values, stored->count),
				     &s->classes, err);
}

static size_t libsvm_columns(const struct libsvm_splits *s)
{
	const struct json *shape = json_get(s->params->stored.schema, "shape");

	return json_count(json_at(shape, 0),
			  s->params->features ? s->params->features : s->train.columns);
}

/* Checks the samples of `file`, numbers their classes, and sets the metadata of `out`. */
static int libsvm_finish(const struct libsvm_splits *s, const struct libsvm *file,
			 struct dataset *out, struct error *err)
{
	const struct libsvm_params *params = s->params;
	size_t columns = libsvm_columns(s);
	bool classify = params->task == TASK_CLASSIFY;

	if (columns == 0)
		return error_file(err, params->paths[DATA_TRAIN].values[0], "has no features");
	if (file->unseen) {
		dataset_note(out,
			     "'%s': ignoring features above index %zu, which the model lacks, in "
			     "%zu of %zu samples (such as line %zu)",
			     file->widest.path, columns - 1 + params->first, file->unseen,
			     file->samples.count, file->widest.line);
	} else if (file->columns > columns) {
		error_set(err,
			  "feature index %zu is out of range: %s %zu features; increase "
			  "data.features",
			  file->columns - 1 + params->first,
			  params->features ? "the recipe declares" : "the training set has",
			  columns);
		return libsvm_blame(file->widest, err);
	}
	out->shape = (struct shape){ .dim = { columns }, .rank = 1 };
	out->labels = 1;
	out->classes = classify && params->classes ? params->classes : s->classes.count;
	return classify ? number_labels(file, &s->classes, err) : 0;
}

/* Copies the samples into the splits, either of which may be NULL, and frees their spools. */
static int split_samples(const struct libsvm *file, const struct dataset *all, const bool *held,
			 struct dataset *const out[2], struct error *err)
{
	const struct sparse_rows *rows = &all->sparse;
	struct samples splits[2] = { 0 };

	for (size_t k = 0; k < 2; k++)
		if (out[k] && samples_begin(&splits[k], file->writer, k == DATA_TRAIN, err) < 0)
			return -1;
	for (size_t i = 0; i < all->count; i++) {
		size_t k = held[i] ? DATA_TEST : DATA_TRAIN, start = rows->start[i];
		struct sparse_row row = { .index = rows->index + start,
					  .value = rows->value + start,
					  .count = rows->start[i + 1] - start };

		if (out[k] && samples_add(&splits[k], row, &all->targets[i], err) < 0)
			return -1;
		if (i % FORGET_ROWS)
			continue;
		for (size_t a = 0; a < ARRAYS; a++)
			spool_forget(file->samples.arrays[a]);
		if (cache_progress(file->writer, file->done, err) < 0)
			return -1;
	}
	for (size_t a = 0; a < ARRAYS; a++)
		if (spool_resize(file->samples.arrays[a], 0, err) < 0)
			return -1;
	for (size_t k = 0; k < 2; k++)
		if (out[k] && samples_map(&splits[k], out[k], err) < 0)
			return -1;
	return 0;
}

/* Makes the training split and the held-out one, either of which may be NULL. */
static int take_training(struct libsvm_splits *s, uint64_t seed, struct dataset *const out[2],
			 struct error *err)
{
	const struct libsvm_params *params = s->params;
	struct dataset all = { 0 }, *train = out[DATA_TRAIN];
	SCOPED_FREE bool *held = NULL;

	if (libsvm_finish(s, &s->train, &all, err) < 0)
		return -1;
	for (size_t k = 0; k < 2; k++)
		if (out[k])
			*out[k] = all;
	if (train && !params->classes &&
	    label_classes_many(s->classes.count, s->train.samples.count))
		dataset_note(train,
			     "'%s': %zu distinct labels in %zu samples, each treated as "
			     "a class; for regression set data.task: regress",
			     params->paths[DATA_TRAIN].values[0], s->classes.count,
			     s->train.samples.count);
	if (params->test_share == 0)
		return samples_map(&s->train.samples, train, err);
	if (samples_map(&s->train.samples, &all, err) < 0)
		return -1;
	held = holdout_choose(all.count, params->test_share, seed, all.classes ? all.targets : NULL,
			      all.classes);
	return split_samples(&s->train, &all, held, out, err);
}

static int convert_splits(struct libsvm_splits *s, uint64_t seed, struct dataset *train,
			  struct dataset *test, struct error *err)
{
	const struct libsvm_params *params = s->params;
	bool own = test && params->paths[DATA_TEST].count;
	struct dataset *const out[2] = { train, !own && params->test_share > 0 ? test : NULL };
	bool wanted = out[DATA_TRAIN] || out[DATA_TEST];

	if (!wanted && !own)
		return 0;
	if ((wanted || !params->stored.schema) &&
	    libsvm_read(&s->train, DATA_TRAIN, train && params->test_share == 0, err) < 0)
		return -1;
	if (libsvm_find_classes(s, err) < 0 || (wanted && take_training(s, seed, out, err) < 0))
		return -1;
	if (train)
		train->schema = schema_of_samples(train, &s->classes);
	s->test.done = s->train.done;
	s->test.limit = libsvm_columns(s);
	if (own && (libsvm_read(&s->test, DATA_TEST, false, err) < 0 ||
		    libsvm_finish(s, &s->test, test, err) < 0))
		return -1;
	return own ? samples_map(&s->test.samples, test, err) : 0;
}

static int libsvm_convert(const void *params, uint64_t seed, struct cache_writer *writer,
			  struct dataset *train, struct dataset *test, struct error *err)
{
	const struct libsvm file = { .params = params, .writer = writer };
	struct libsvm_splits s = { .params = params, .train = file, .test = file };
	int status = convert_splits(&s, seed, train, test, err);

	libsvm_release(&s.train);
	libsvm_release(&s.test);
	label_classes_release(&s.classes);
	opt_texts_release(&s.stored);
	return status;
}

/* New samples, which need no labels. */
struct libsvm_rows {
	struct rows_reader base;
	struct rows_env env;
	struct text_stream stream;
	struct libsvm_line line;
	struct rows rows;
	char *label; /* the first one: if all are alike, they stand for none */
	bool warned; /* about features that the model lacks */
};

static void close_rows(struct rows_reader *reader)
{
	struct libsvm_rows *r = (struct libsvm_rows *)reader;

	text_stream_release(&r->stream);
	libsvm_line_release(&r->line);
	rows_release(&r->rows);
	free(r->label);
}

/* Like libsvm_line_next, but also removes the features that the model lacks. */
static int read_new(struct libsvm_rows *r, char **at, struct error *err)
{
	const struct libsvm_line *line = &r->line;
	size_t columns = r->env.about->shape.dim[0];
	int got = libsvm_line_next(&r->line, at, err);

	if (got > 0 && libsvm_line_truncate(&r->line, columns) && !r->warned) {
		dataset_note(&r->rows.data,
			     "'%s': ignoring features above index %zu, which the model lacks "
			     "(first on line %zu)",
			     text_stream_name(&r->stream), columns - 1 + line->first, line->number);
		r->warned = true;
	}
	if (got < 0)
		return error_prefix_line(err, text_stream_name(&r->stream), line->number);
	if (got == 0 || !line->label)
		return got;
	if (!r->label)
		r->label = xstrdup(line->label);
	r->base.labelled = r->base.labelled || strcmp(line->label, r->label) != 0;
	return 1;
}

static void read_part(struct libsvm_rows *r, char *at)
{
	const struct libsvm_line *line = &r->line;
	struct sparse_builder sparse = { 0 };
	struct rows *rows = &r->rows;
	int got;

	while (!rows->failed && (got = read_new(r, &at, &rows->err)) != 0) {
		/* In a zero-based file, the features of the other lines would be shifted. */
		rows->failed = got < 0 && (!r->env.skips || line->zero_based);
		if (got < 0 && !rows->failed)
			rows_add_bad(rows, rows->data.count);
		if (got < 0)
			continue;
		sparse_builder_begin_row(&sparse);
		for (size_t i = 0; i < line->count; i++)
			sparse_builder_add(&sparse, line->index[i], line->value[i]);
		rows->data.count++;
	}
	rows->data.shape = r->env.about->shape;
	rows->data.sparse = sparse_builder_take(&sparse);
}

static int next_rows(struct rows_reader *reader, struct rows **rows, size_t *count,
		     struct error *err)
{
	struct libsvm_rows *r = (struct libsvm_rows *)reader;
	SCOPED_BUF struct buf text = { 0 };
	int got = text_stream_read(&r->stream, &text, err);

	rows_release(&r->rows);
	*rows = &r->rows;
	*count = 1;
	if (got > 0) {
		decode_lines(&text);
		read_part(r, text.data);
	}
	return got;
}

static int open_rows(const void *params, const struct rows_env *env, struct rows_reader **out,
		     struct error *err)
{
	struct libsvm_rows *r = xcalloc(1, sizeof(*r));

	r->base = (struct rows_reader){ .next = next_rows, .close = close_rows };
	*out = &r->base;
	r->env = *env;
	r->line.first = ((const struct libsvm_params *)params)->first;
	r->line.unlabelled = true;
	return text_stream_open(&r->stream, env->path, err);
}

static const struct rows_source libsvm_rows = { .open = open_rows };

const struct data_format format_libsvm = {
	.entry = { .name = "libsvm",
		   .summary = "sparse samples, one per line: a label and INDEX:VALUE pairs",
		   .options = libsvm_options,
		   .params_size = sizeof(struct libsvm_params) },
	.convert = libsvm_convert,
	.stored_offset = offsetof(struct libsvm_params, stored),
	.rows = &libsvm_rows,
	.parsed = true,
};
