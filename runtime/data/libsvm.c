/* The sparse text format of libsvm and svmlight: lines of "LABEL INDEX:VALUE INDEX:VALUE ...", with
 * ascending indices; missing values are 0. A '#' begins a comment. May be gzipped. */
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/units.h"
#include "lib/system/decode.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/table/label.h"
#include "runtime/data/table/schema.h"
#include "runtime/data/table/stored.h"
#include "runtime/data/text/text_file.h"
#include "runtime/data/text/text_stream.h"

enum { MOST_FEATURES = 1 << 24 };
enum task { TASK_CLASSIFY, TASK_REGRESS };

static const char *const tasks[] = { "classify", "regress", NULL };

struct libsvm_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	size_t features, first, classes;
	int task;
	struct stored stored;
};

static const struct opt libsvm_options[] = {
	{ "train", OPT_PATHS, offsetof(struct libsvm_params, paths[DATA_TRAIN]), NULL,
	  "training samples, optionally gzipped" },
	{ "test", OPT_PATHS, offsetof(struct libsvm_params, paths[DATA_TEST]), "",
	  "samples held out for evaluation" },
	HOLDOUT_OPTION(libsvm_params, test_share),
	{ "features", OPT_COUNT, offsetof(struct libsvm_params, features), "0",
	  "number of features; 0: infer it from the training set", .min = 0, .max = MOST_FEATURES },
	{ "first_index", OPT_COUNT, offsetof(struct libsvm_params, first), "1",
	  "index of the first feature", .min = 0, .max = 1 },
	{ "task", OPT_CHOICE, offsetof(struct libsvm_params, task), "classify",
	  "classification or regression", .choices = tasks },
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

/* The files of a part in memory. */
struct libsvm {
	bool bare;	   /* rows may lack the label */
	struct buf *texts; /* [files], which hold the labels */
	size_t files;
	size_t count;		/* rows */
	char **labels;		/* [count] */
	struct origin *origins; /* [count] */
	struct sparse_rows rows;
	size_t values, capacity; /* size and capacity of rows.index and rows.value */
	size_t columns, widest;	 /* one more than the largest index from 0, and its row */
};

static void libsvm_release(struct libsvm *file)
{
	for (size_t i = 0; i < file->files; i++)
		buf_release(&file->texts[i]);
	free(file->texts);
	free(file->labels);
	free(file->origins);
	free(file->rows.start);
	free(file->rows.index);
	free(file->rows.value);
	*file = (struct libsvm){ 0 };
}

static bool is_blank(char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

static char *word_end(char *at)
{
	while (*at && !is_blank(*at) && *at != '\n' && *at != '#')
		at++;
	return at;
}

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* Fast path for short decimals, whose quotient of two doubles is the nearest double. Returns the
 * end of the number; NULL: use the slow path. */
static char *read_short(char *at, double *out)
{
	static const double power[] = { 1,   1e1, 1e2,	1e3,  1e4,  1e5,  1e6,	1e7,
					1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15 };
	bool negative = *at == '-';
	size_t digits = 0, behind = 0;
	uint64_t number = 0;

	at += *at == '-' || *at == '+';
	for (; is_digit(*at) && digits < ARRAY_SIZE(power); at++, digits++)
		number = number * 10 + (uint64_t)(*at - '0');
	if (*at == '.')
		for (at++; is_digit(*at) && digits < ARRAY_SIZE(power); at++, digits++, behind++)
			number = number * 10 + (uint64_t)(*at - '0');
	if (digits == 0 || digits >= ARRAY_SIZE(power) || word_end(at) != at)
		return NULL;
	*out = (double)number / power[behind];
	*out = negative ? -*out : *out;
	return at;
}

static char *read_value(char *at, float *out, struct error *err)
{
	double value;
	char *end = read_short(at, &value);

	if (!end) {
		char kept;
		int status;

		end = word_end(at);
		kept = *end;
		*end = '\0';
		status = units_real(&value, at, err);
		if (status == 0 && fabs(value) > FLT_MAX)
			status = error_set(err, "'%s' is too large for float32", at);
		*end = kept;
		if (status < 0)
			return NULL;
	}
	*out = (float)value;
	return end;
}

static void libsvm_add_value(struct libsvm *file, uint32_t index, float value)
{
	if (file->values == file->capacity) {
		file->capacity = file->capacity ? 2 * file->capacity : 1024;
		file->rows.index =
			xrealloc(file->rows.index, file->capacity, sizeof(*file->rows.index));
		file->rows.value =
			xrealloc(file->rows.value, file->capacity, sizeof(*file->rows.value));
	}
	file->rows.index[file->values] = index;
	file->rows.value[file->values++] = value;
}

/* Returns the end of the pair; `next` is the smallest valid index. */
static char *libsvm_read_pair(struct libsvm *file, size_t first, char *at, uint64_t *next,
			      struct error *err)
{
	char *word = at;
	uint64_t index = 0;
	float value;

	while (is_digit(*at) && index <= MOST_FEATURES)
		index = index * 10 + (uint64_t)(*at++ - '0');
	if (at == word || (*at != ':' && !is_digit(*at))) {
		error_set(err, "expected INDEX:VALUE, found '%.*s'", (int)(word_end(word) - word),
			  word);
		return NULL;
	}
	if (index < first || index - first >= MOST_FEATURES) {
		error_set(err, "feature index %.*s is out of range %zu..%zu%s",
			  (int)strcspn(word, ":"), word, first, MOST_FEATURES - 1 + first,
			  index < first ? "; see data.first_index" : "");
		return NULL;
	}
	if (index < *next) {
		error_set(err,
			  "feature index %llu is out of order; indices must increase along a line",
			  (unsigned long long)index);
		return NULL;
	}
	*next = index + 1;
	at = read_value(at + 1, &value, err);
	if (at)
		libsvm_add_value(file, (uint32_t)(index - first), value);
	return at;
}

static char *libsvm_skip_blanks(char *at)
{
	while (is_blank(*at))
		at++;
	if (*at == '#')
		at += strcspn(at, "\n");
	return at;
}

/* Parses a line whose label is *at, and moves *at to the next one. */
static int read_row(struct libsvm *file, size_t first, char **at, struct origin origin,
		    struct error *err)
{
	uint64_t next = first;
	char *label_end = word_end(*at), *pair = libsvm_skip_blanks(label_end);

	if (memchr(*at, ':', (size_t)(label_end - *at))) {
		if (!file->bare)
			return error_set(err, "missing label before '%.*s'", (int)(label_end - *at),
					 *at);
		pair = *at;
		label_end = NULL;
	}
	file->labels = xgrow(file->labels, file->count, sizeof(*file->labels));
	file->origins = xgrow(file->origins, file->count, sizeof(*file->origins));
	file->rows.start = xgrow(file->rows.start, file->count + 1, sizeof(*file->rows.start));
	file->labels[file->count] = label_end ? *at : NULL;
	file->origins[file->count++] = origin;
	while (*pair && *pair != '\n') {
		pair = libsvm_read_pair(file, first, pair, &next, err);
		if (!pair)
			return -1;
		pair = libsvm_skip_blanks(pair);
	}
	file->rows.start[file->count] = file->values;
	if (next - first > file->columns) {
		file->columns = (size_t)(next - first);
		file->widest = file->count - 1;
	}
	*at = pair + (*pair == '\n');
	if (label_end)
		*label_end = '\0';
	return 0;
}

static int libsvm_read_file(struct libsvm *file, const char *path, size_t first, struct error *err)
{
	struct origin origin = { path, 1 };
	size_t before = file->count;
	struct buf *text;

	file->texts = xgrow(file->texts, file->files, sizeof(*file->texts));
	text = &file->texts[file->files++];
	*text = (struct buf){ 0 };
	if (text_file_read(text, path, err) < 0)
		return -1;
	decode_lines(text);
	for (char *at = text->data; *(at = libsvm_skip_blanks(at)); origin.line++) {
		if (*at == '\n')
			at++;
		else if (read_row(file, first, &at, origin, err) < 0)
			return error_prefix(err, "%s:%zu", path, origin.line);
	}
	if (file->count == before)
		return error_set(err, "'%s' is empty", path);
	if (file->count > UINT32_MAX)
		return error_set(err, "'%s' has more than %u samples", path, UINT32_MAX);
	return 0;
}

static int libsvm_read(struct libsvm *file, const struct libsvm_params *params, enum data_part part,
		       struct error *err)
{
	const struct opt_texts *paths = &params->paths[part];

	file->rows.start = xcalloc(1, sizeof(*file->rows.start));
	for (size_t i = 0; i < paths->count; i++)
		if (libsvm_read_file(file, paths->values[i], params->first, err) < 0)
			return -1;
	return 0;
}

/* Prefixes err with the place of a row. */
static int libsvm_blame(const struct libsvm *file, size_t row, struct error *err)
{
	const struct origin *origin = &file->origins[row];

	return error_prefix(err, "%s:%zu", origin->path, origin->line);
}

static int label_value(const char *label, double *out, struct error *err)
{
	if (units_real(out, label, err) < 0)
		return error_set(err, "label '%s' is not a number", label);
	if (fabs(*out) > FLT_MAX)
		return error_set(err, "label '%s' is too large for float32", label);
	return 0;
}

/* "1,2" is several labels, or a decimal comma. */
static int check_words(const struct libsvm *train, struct error *err)
{
	for (size_t i = 0; i < train->count; i++) {
		const char *label = train->labels[i];

		if (strchr(label, ',') && strspn(label, "0123456789,.+-") == strlen(label)) {
			error_set(err, "label '%s' is not a single number", label);
			return libsvm_blame(train, i, err);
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

/* `stored` holds the names of stored classes. */
static int libsvm_find_classes(const struct libsvm_params *params, const struct libsvm *train,
			       struct stored_labels *stored, struct label_classes *classes,
			       struct error *err)
{
	size_t at;

	if (params->stored.schema) {
		stored_labels_read(stored, params->stored.schema);
		return stored_labels_classes(
			stored, libsvm_label_rules(params, stored->texts, stored->count), classes,
			err);
	}
	if (label_classes_find(classes, train->labels, train->count,
			       libsvm_label_rules(params, train->labels, train->count), &at,
			       err) < 0)
		return libsvm_blame(train, at, err);
	return classes->kind == LABEL_WORDS ? check_words(train, err) : 0;
}

static int libsvm_take_labels(const struct libsvm_params *params, const struct libsvm *file,
			      const struct libsvm *train, struct dataset *out, struct error *err)
{
	bool classify = params->task == TASK_CLASSIFY;
	struct label_classes classes = { 0 };
	struct stored_labels stored = { 0 };
	int status = classify ? libsvm_find_classes(params, train, &stored, &classes, err) : 0;

	if (status == 0 && file == train && !params->classes &&
	    label_classes_many(classes.count, train->count))
		out->notes = xasprintf("'%s': %zu distinct labels in %zu samples, each treated as "
				       "a class; for regression set data.task: regress\n",
				       train->origins[0].path, classes.count, train->count);
	out->labels = 1;
	out->classes = classify && params->classes ? params->classes : classes.count;
	out->targets = xcalloc(file->count, sizeof(*out->targets));
	for (size_t i = 0; status == 0 && i < file->count; i++) {
		double value = 0;

		if (classify)
			status = label_number(&classes, file->labels[i], &out->targets[i], err);
		else if ((status = label_value(file->labels[i], &value, err)) == 0)
			out->targets[i] = (float)value;
		if (status < 0)
			libsvm_blame(file, i, err);
	}
	if (status == 0 && file == train)
		out->schema = schema_of_samples(out, &classes);
	label_classes_release(&classes);
	stored_labels_release(&stored);
	return status;
}

static int take_rows(const struct libsvm_params *params, struct libsvm *file,
		     const struct libsvm *train, struct dataset *out, struct error *err)
{
	const struct json *shape = json_get(params->stored.schema, "shape");
	size_t columns =
		json_count(json_at(shape, 0), params->features ? params->features : train->columns);

	if (columns == 0)
		return error_set(err, "'%s' has no features", train->origins[0].path);
	if (file->columns > columns) {
		error_set(err,
			  "feature index %zu is out of range: %s %zu features; increase "
			  "data.features",
			  file->columns - 1 + params->first,
			  params->features ? "the recipe declares" : "the training set has",
			  columns);
		return libsvm_blame(file, file->widest, err);
	}
	out->shape = (struct shape){ .dim = { columns }, .rank = 1 };
	out->count = file->count;
	out->sparse = file->rows;
	file->rows = (struct sparse_rows){ 0 };
	out->sparse.index = xrealloc(out->sparse.index, file->values, sizeof(*out->sparse.index));
	out->sparse.value = xrealloc(out->sparse.value, file->values, sizeof(*out->sparse.value));
	return 0;
}

/* Keeps the samples of one part among those of training. */
static void choose_rows(const struct libsvm_params *params, enum data_part part, uint64_t seed,
			struct dataset *out)
{
	const float *labels = out->classes ? out->targets : NULL;
	bool *held = holdout_choose(out->count, params->test_share, seed, labels, out->classes);

	holdout_keep(out, held, part);
	free(held);
	if (part == DATA_TEST) { /* said of the training part */
		free(out->notes);
		out->notes = NULL;
	}
}

static int libsvm_load(const void *params_of_format, enum data_part part, uint64_t seed,
		       struct dataset *out, struct error *err)
{
	const struct libsvm_params *params = params_of_format;
	struct libsvm train = { 0 }, test = { 0 };
	struct libsvm *file = params->paths[part].count && part == DATA_TEST ? &test : &train;
	int status = 0;

	*out = (struct dataset){ 0 };
	if (params->paths[part].count == 0 && params->test_share == 0)
		return 0;
	if (file == &train || !params->stored.schema)
		status = libsvm_read(&train, params, DATA_TRAIN, err);
	if (status == 0 && file == &test)
		status = libsvm_read(&test, params, DATA_TEST, err);
	if (status == 0)
		status = take_rows(params, file, &train, out, err);
	if (status == 0)
		status = libsvm_take_labels(params, file, &train, out, err);
	if (status < 0)
		dataset_release(out);
	else if (file == &train && params->test_share > 0)
		choose_rows(params, part, seed, out);
	libsvm_release(&train);
	libsvm_release(&test);
	return status;
}

/* New samples, which need no labels. */
struct libsvm_rows {
	struct rows_reader base;
	struct rows_env env;
	size_t first; /* index of the first feature */
	struct text_stream stream;
	size_t lines; /* before the next part */
	struct rows rows;
	char *label; /* the first one: if all are alike, they stand for none */
};

static int open_rows(const struct rows_source *source, const void *params,
		     const struct rows_env *env, struct rows_reader **out, struct error *err)
{
	struct libsvm_rows *r = xcalloc(1, sizeof(*r));

	(void)source;
	*out = &r->base;
	r->env = *env;
	r->first = ((const struct libsvm_params *)params)->first;
	return text_stream_open(&r->stream, env->path, err);
}

static void close_rows(struct rows_reader *reader)
{
	struct libsvm_rows *r = (struct libsvm_rows *)reader;

	if (!r)
		return;
	text_stream_release(&r->stream);
	rows_release(&r->rows);
	free(r->label);
	free(r);
}

/* Reads a row; of an invalid one, drops what was read of it and the rest of its line. */
static int read_new(struct libsvm_rows *r, struct libsvm *file, char **at, struct error *err)
{
	size_t count = file->count, values = file->values, columns = r->env.about->shape.dim[0];
	struct origin origin = { text_stream_name(&r->stream), r->lines };
	int status = read_row(file, r->first, at, origin, err);
	const char *label = status == 0 ? file->labels[count] : NULL;

	if (status < 0) {
		*at += strcspn(*at, "\n");
		*at += **at == '\n';
	} else if (file->columns > columns) {
		status = error_set(err,
				   "feature index %zu is out of range: the model has %zu features",
				   file->columns - 1 + r->first, columns);
	}
	if (status < 0) {
		file->count = count;
		file->values = values;
		file->columns = 0;
		return error_prefix(err, "%s:%zu", origin.path, origin.line);
	}
	if (label && !r->label)
		r->label = xstrdup(label);
	r->base.labelled = r->base.labelled || (label && strcmp(label, r->label) != 0);
	return 0;
}

static void read_part(struct libsvm_rows *r, char *at)
{
	struct libsvm part = { .bare = true }, *file = &part;
	struct rows *rows = &r->rows;

	file->rows.start = xcalloc(1, sizeof(*file->rows.start));
	while (*(at = libsvm_skip_blanks(at)) && !rows->failed) {
		r->lines++;
		if (*at == '\n') {
			at++;
			continue;
		}
		if (read_new(r, file, &at, &rows->err) == 0)
			continue;
		rows->failed = !r->env.skips;
		if (!rows->failed)
			rows_add_bad(rows, file->count);
	}
	rows->data.count = file->count;
	rows->data.shape = r->env.about->shape;
	rows->data.sparse = file->rows;
	file->rows = (struct sparse_rows){ 0 };
	libsvm_release(file);
}

static int next_rows(struct rows_reader *reader, struct rows **rows, size_t *count,
		     struct error *err)
{
	struct libsvm_rows *r = (struct libsvm_rows *)reader;
	struct buf text = { 0 };
	int got = text_stream_read(&r->stream, &text, err);

	rows_release(&r->rows);
	*rows = &r->rows;
	*count = 1;
	if (got > 0) {
		decode_lines(&text);
		read_part(r, text.data);
	}
	buf_release(&text);
	return got;
}

static const struct rows_source libsvm_rows = { .open = open_rows,
						.next = next_rows,
						.close = close_rows };

const struct data_format format_libsvm = {
	.entry = { .name = "libsvm",
		   .summary = "sparse samples, one per line: a label and INDEX:VALUE pairs",
		   .options = libsvm_options,
		   .params_size = sizeof(struct libsvm_params) },
	.load = libsvm_load,
	.stored_offset = offsetof(struct libsvm_params, stored),
	.rows = &libsvm_rows,
	.parsed = true,
};
