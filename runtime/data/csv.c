/* Comma-separated values: one sample per line, with a label column and columns of numbers,
 * categories or texts. May be compressed. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/schema_match.h"
#include "runtime/data/schema/stored.h"
#include "runtime/data/table/csv_notes.h"
#include "runtime/data/table/csv_rows.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_encode.h"
#include "runtime/data/table/frame_read.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_sample.h"
#include "runtime/data/table/table_join.h"
#include "runtime/data/table/table_summary.h"
#include "runtime/data/table/targets.h"
#include "runtime/data/text/arrow_file.h"

static const char *const headers[] = { "auto", "yes", "no", NULL };
static const char *const quotes[] = { "no", "yes", "single", NULL };
static const char *const decimals[] = { "auto", "point", "comma", NULL };
static const char *const missing[] = { "error", "mean", "drop", NULL };

struct csv_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	struct table_params frame;
	int task;
	size_t classes;
	bool standardise;
	size_t vocabulary, min_frequency, ngrams;
	bool normalise;
	struct stored_schema stored;
	struct table_join *join; /* set by csv_join: other hosts have more columns of these rows */
	bool samples;		 /* set by csv_preview: read only a sample of large files */
};

#define ROW(field) offsetof(struct csv_params, field)

/* The first row is only for JSON Lines. */
static const struct opt table_options[] = {
	{ "fields", OPT_TEXTS, ROW(frame.fields), "",
	  "fields to read, such as a.b for a nested one; empty: those of the first records" },
	{ "train", OPT_PATHS, ROW(paths[DATA_TRAIN]), NULL,
	  "training samples, optionally compressed" },
	{ "test", OPT_PATHS, ROW(paths[DATA_TEST]), "", "samples held out for evaluation" },
	HOLDOUT_OPTION(csv_params, test_share),
	{ "label", OPT_TEXT, ROW(frame.label), "",
	  "label column, by name or 1-based number; empty: the last column" },
	{ "group", OPT_TEXT, ROW(frame.group), "",
	  "column to group rows by, such as a patient ID, so that no group is split between "
	  "training and test data; not used as a feature" },
	{ "id", OPT_TEXT, ROW(frame.id), "",
	  "column that identifies a row; not used as a feature; fedbcd matches rows by it" },
	{ "header", OPT_CHOICE, ROW(frame.header), "auto",
	  "whether the first line is a header; auto: detect it", .choices = headers },
	{ "delimiter", OPT_CHOICE, ROW(frame.delimiter), "auto",
	  "column separator; auto: detect it from the first lines", .choices = dialect_names,
	  .was = "comma" },
	{ "quote", OPT_CHOICE, ROW(frame.quote), "yes",
	  "allow fields in double quotes; single: in single quotes; no: treat quotes as ordinary "
	  "characters",
	  .choices = quotes },
	{ "decimal", OPT_CHOICE, ROW(frame.decimal), "auto",
	  "decimal separator; auto: detect it from the first numbers", .choices = decimals },
	{ "missing", OPT_CHOICE, ROW(frame.missing), "error",
	  "how to handle missing numbers: fail, impute the training mean, or drop the row",
	  .choices = missing },
	{ "na_values", OPT_TEXTS, ROW(frame.na_values), "",
	  "further values that mark a missing number or label, such as -9999" },
	TASK_OPTION(csv_params, task),
	{ "classes", OPT_COUNT, ROW(classes), "0",
	  "number of classes, for labels numbered from 0; 0: use the distinct training labels, "
	  "sorted",
	  .min = 0, .max = 1 << 20 },
	{ "standardise", OPT_BOOL, ROW(standardise), "yes",
	  "normalise numeric features and regression targets to mean 0 and variance 1 on the "
	  "training set",
	  .was = "no" },
	{ "categorical", OPT_TEXTS, ROW(frame.categorical), "",
	  "categorical columns, one-hot encoded with the categories of the training set" },
	{ "text", OPT_TEXTS, ROW(frame.text), "", "free-text columns, encoded as a bag of words" },
	{ "omit", OPT_TEXTS, ROW(frame.omit), "", "columns to ignore" },
	{ "vocabulary", OPT_COUNT, ROW(vocabulary), "100000",
	  "maximum vocabulary size for text columns; keeps the most frequent words", .min = 1,
	  .max = 1 << 24 },
	{ "min_frequency", OPT_COUNT, ROW(min_frequency), "1",
	  "fewest occurrences of a word or n-gram in the vocabulary", .min = 1, .max = 1 << 24 },
	{ "ngrams", OPT_COUNT, ROW(ngrams), "0",
	  "split text columns into n-grams of up to this many characters; 0: into words", .min = 0,
	  .max = SCHEMA_LONGEST_NGRAM },
	{ "normalise", OPT_BOOL, ROW(normalise), "no",
	  "take the logarithm of a row's word counts, and scale them to unit length" },
	{ "version", OPT_COUNT, ROW(frame.version), "7",
	  "version of the parsing rules for headers, labels and numbers; existing runs keep their "
	  "version",
	  .min = 1, .max = TABLE_VERSION, .was = "1" },
	{ 0 }
};

enum { SAMPLE_BYTES = 8 << 20 }; /* of each split, for a preview */
enum { PREVIEW_SEED = 42 };	 /* the default of `seed`, so that the holdout is that of a run */

/* Both splits, as far as they have been read. */
struct tables {
	const struct csv_params *params;
	uint64_t seed;
	struct table_conversion conversion;
	struct frame train, test;
	struct schema_table schema; /* learned from `train`, or stored */
	struct opt_texts stored_labels;
	struct targets targets;
	struct buf notes[2];		/* indexed by enum data_part */
	struct table_sample samples[2]; /* likewise; the frames borrow their paths */
};

static struct label_rules csv_label_rules(const struct csv_params *params)
{
	return (struct label_rules){ .counted = params->classes || params->frame.version == 1,
				     .classes = params->classes,
				     .as_text = params->frame.version >= 3 };
}

static struct tables tables_of(const struct csv_params *params, uint64_t seed,
			       struct cache_writer *writer)
{
	return (struct tables){ .params = params,
				.seed = seed,
				.conversion.writer = writer,
				.targets = { .regress = params->task == TASK_REGRESS,
					     .drops = params->frame.missing != MISSING_ERROR,
					     .rules = csv_label_rules(params) } };
}

static void tables_release(struct tables *tables)
{
	frame_release(&tables->test);
	frame_release(&tables->train);
	schema_table_release(&tables->schema);
	opt_texts_release(&tables->stored_labels);
	label_classes_release(&tables->targets.classes);
	buf_release(&tables->notes[DATA_TRAIN]);
	buf_release(&tables->notes[DATA_TEST]);
	table_sample_release(&tables->samples[DATA_TRAIN]);
	table_sample_release(&tables->samples[DATA_TEST]);
}

/* Adds the notes on the file at `path`, except those that another file has already. */
static void add_notes(struct buf *notes, const struct buf *more, const char *path)
{
	size_t length = strlen(path);

	for (const char *line = buf_text(more), *end; *line; line = end) {
		size_t named = strncmp(line + 1, path, length) == 0 ? length + 1 : 0;
		SCOPED_FREE char *rest = NULL;

		end = strchr(line, '\n') + 1;
		rest = xstrndup(line + named, (size_t)(end - line) - named);
		if (!strstr(buf_text(notes), rest))
			buf_add(notes, line, (size_t)(end - line));
	}
}

static int check_columns(void *arg, const struct frame *frame, struct error *err)
{
	const struct tables *tables = arg;

	if (frame->numbers + frame->words > 0)
		return 0;
	if (tables->params->join)
		return table_join_check_empty(tables->params->join, frame->path, err);
	return error_file(err, frame->path,
			  "has no features: every column except the label is omitted");
}

/* Reads all files of a split as one table. A preview reads samples of evenly spaced files. */
static int read_files(struct tables *tables, enum data_part part, struct frame *out,
		      struct error *err)
{
	const struct opt_texts *paths = &tables->params->paths[part];
	struct frame_source source = { .params = &tables->params->frame,
				       .regress = tables->targets.regress,
				       .conversion = &tables->conversion,
				       .schema = &tables->schema,
				       .check_columns = check_columns,
				       .arg = tables };
	struct table_sample *sample = &tables->samples[part];
	int status = tables->params->samples ? table_sample_choose(sample, paths, SAMPLE_BYTES, err)
					     : arrow_file_convert(paths, ARROW_TABLE, err);

	tables->conversion.sample_bytes = sample->bytes;
	source.shard = paths->count > 1;
	paths = sample->bytes ? &sample->files : paths;
	for (size_t i = 0; i < paths->count && status == 0; i++) {
		const char *path = paths->values[i];
		SCOPED_BUF struct buf notes = { 0 };

		status = frame_read(out, path, &source, &notes, err);
		add_notes(&tables->notes[part], &notes, path);
	}
	if (status == 0 && paths->count && !out->columns)
		status = error_file(err, paths->values[0], "and the other files have no data rows");
	return status;
}

static int hold_out(struct tables *tables, struct error *err)
{
	const struct csv_params *params = tables->params;

	if (params->join)
		return table_join_select(params->join, DATA_TRAIN, &tables->train,
					 params->test_share > 0 ? &tables->test : NULL,
					 params->test_share, tables->seed, err);
	if (params->test_share == 0)
		return 0;
	return targets_hold_out(&tables->targets, &tables->train, &tables->test, params->test_share,
				params->frame.group, tables->seed, err);
}

static int learn_words(struct tables *tables, struct error *err)
{
	const struct frame *train = &tables->train;

	if (train->words == 0)
		return 0;
	if (frame_count_words(train, err) < 0)
		return -1;
	schema_table_learn_words(&tables->schema, train->rows->strings + FIELD_CATEGORY,
				 tables->params->vocabulary, tables->params->min_frequency);
	if (schema_table_inputs(&tables->schema) == 0)
		return error_file(err, train->path,
				  "has no features: its categorical and text columns are empty%s",
				  tables->params->min_frequency > 1
					  ? ", or no word reaches data.min_frequency"
					  : "");
	if (tables->params->frame.version >= 6)
		schema_table_ignore_case(&tables->schema);
	schema_table_mark_constants(&tables->schema, train->count);
	csv_note_categories(train, &tables->schema, &tables->notes[DATA_TRAIN]);
	return 0;
}

/* Reads the training files, finds their classes, and holds out the test rows. */
static int read_training(struct tables *tables, struct error *err)
{
	if (read_files(tables, DATA_TRAIN, &tables->train, err) < 0 ||
	    targets_learn_classes(&tables->targets, &tables->train, &tables->notes[DATA_TRAIN],
				  err) < 0)
		return -1;
	return hold_out(tables, err);
}

/* Derives the schema from the training files. */
static int learn_tables(struct tables *tables, struct error *err)
{
	const struct csv_params *params = tables->params;
	struct schema_table *schema = &tables->schema;
	bool scaled = tables->targets.regress && params->standardise && params->frame.version > 1;

	schema->standardises = params->standardise;
	schema->ignores_constants = params->frame.version >= 7;
	schema->ngrams = params->ngrams;
	schema->normalises = params->normalise;
	schema_table_set_na(schema, &params->frame.na_values);
	if (read_training(tables, err) < 0 ||
	    frame_learn_scaling(&tables->train, schema, params->frame.missing == MISSING_MEAN,
				err) < 0 ||
	    (scaled &&
	     targets_learn_scale(schema, &tables->train, &tables->notes[DATA_TRAIN], err) < 0))
		return -1;
	if (tables->targets.classes.count)
		schema->classes = schema_classes(&tables->targets.classes, params->classes);
	return learn_words(tables, err);
}

/* Reads the stored schema, and adapts it to the keys that may have changed since the training. */
static int restore_schema(struct schema_table *schema, const struct csv_params *params,
			  struct error *err)
{
	const struct table_params *keys = &params->frame;
	const struct json *json = params->stored.schema;

	if (schema_table_read(schema, json, &keys->text, !params->join, err) < 0)
		return -1;
	if (schema->unplaced || !json_size(json_get(json, "columns")))
		return error_set(
			err,
			"the model file is corrupt: its description of the input data is invalid");
	if (keys->group &&
	    columns_mark_group(schema->columns, schema->width, schema->path, keys->group, err) < 0)
		return -1;
	if (keys->missing == MISSING_MEAN && schema->numbers && !schema->standardises &&
	    isnan(schema->scaling[0].missing))
		return error_set(err, "data.missing: cannot impute missing values because the "
				      "model file has no column means; set it to 'drop'");
	if (schema->na_values.count && !keys->na_values.count)
		return error_set(err,
				 "data.na_values is not set, but the model was trained with "
				 "'%s' as a missing value; set it as in training",
				 schema->na_values.values[0]);
	for (size_t k = 0; k < schema->numbers; k++)
		if (isnan(schema->scaling[k].missing))
			schema->scaling[k].missing = schema->scaling[k].shift;
	if (keys->version >= 6)
		schema_table_ignore_case(schema);
	return 0;
}

/* data.version 1 matches columns by position. */
static int check_order(const struct tables *tables, struct error *err)
{
	const struct frame *train = &tables->train;
	struct schema_match match = { &tables->schema, train->path, train->columns, train->width };

	return tables->params->frame.version == 1 ? schema_match_check_order(&match, err) : 0;
}

/* Uses the stored schema in place of learn_tables. */
static int restore_tables(struct tables *tables, bool reads_training, struct error *err)
{
	const struct csv_params *params = tables->params;
	struct opt_texts *labels = &tables->stored_labels;
	struct targets *targets = &tables->targets;
	struct buf *notes = &tables->notes[DATA_TRAIN];

	stored_labels_read(labels, params->stored.schema);
	if (restore_schema(&tables->schema, params, err) < 0 ||
	    stored_labels_classes(labels, targets->rules, &targets->classes, err) < 0)
		return -1;
	if (!reads_training)
		return 0;
	if (read_files(tables, DATA_TRAIN, &tables->train, err) < 0 ||
	    check_order(tables, err) < 0 ||
	    targets_drop_missing(targets, &tables->train, notes, err) < 0 ||
	    hold_out(tables, err) < 0)
		return -1;
	return csv_note_unknown(&tables->train, &tables->schema, notes, err);
}

static int finish_train(struct tables *tables, struct frame_output *output, struct error *err)
{
	output->frame = &tables->train;
	if (csv_note_row_numbers(&tables->train, &tables->schema, &tables->notes[DATA_TRAIN], err) <
	    0)
		return -1;
	return targets_map_classes(&output->classes, &tables->targets, &tables->train, NULL, err);
}

static int read_test(struct tables *tables, struct error *err)
{
	struct table_join *join = tables->params->join;
	struct frame *test = &tables->test;

	if (tables->params->paths[DATA_TEST].count == 0)
		return 0;
	frame_release(test);
	if (read_files(tables, DATA_TEST, test, err) < 0 ||
	    targets_drop_missing(&tables->targets, test, &tables->notes[DATA_TEST], err) < 0)
		return -1;
	return join ? table_join_select(join, DATA_TEST, test, NULL, 0, 0, err) : 0;
}

static int finish_test(struct tables *tables, struct frame_output *output, struct error *err)
{
	struct frame *test = &tables->test;
	struct buf *notes = &tables->notes[DATA_TEST];

	output->frame = test;
	if (read_test(tables, err) < 0 || csv_note_unknown(test, &tables->schema, notes, err) < 0)
		return -1;
	return targets_map_classes(&output->classes, &tables->targets, test,
				   tables->params->stored.agreed ? NULL : notes, err);
}

static int convert_tables(struct tables *tables, struct dataset *train, struct dataset *test,
			  struct error *err)
{
	const struct csv_params *params = tables->params;
	struct frame_encoding encoding = { .schema = &tables->schema,
					   .targets = &tables->targets,
					   .splits = { { .out = train }, { .out = test } } };
	bool reads_training = train || !params->stored.schema || !params->paths[DATA_TEST].count;
	int status = 0;

	if (reads_training)
		tables->conversion.total += table_sample_total_bytes(&params->paths[DATA_TRAIN]);
	if (test)
		tables->conversion.total += table_sample_total_bytes(&params->paths[DATA_TEST]);
	if ((params->stored.schema ? restore_tables(tables, reads_training, err)
				   : learn_tables(tables, err)) < 0 ||
	    (train && finish_train(tables, &encoding.splits[DATA_TRAIN], err) < 0) ||
	    (test && finish_test(tables, &encoding.splits[DATA_TEST], err) < 0))
		status = -1;
	else
		status = frame_encode(&encoding, err);
	free(encoding.splits[DATA_TRAIN].classes);
	free(encoding.splits[DATA_TEST].classes);
	if (status == 0 && train) {
		train->notes = buf_take(&tables->notes[DATA_TRAIN]);
		train->schema = params->stored.schema ? json_clone(params->stored.schema)
						      : schema_table_json(&tables->schema);
	}
	if (status == 0 && test)
		test->notes = buf_take(&tables->notes[DATA_TEST]);
	return status;
}

static int csv_convert(const void *params, uint64_t seed, struct cache_writer *writer,
		       struct dataset *train, struct dataset *test, struct error *err)
{
	SCOPED(tables_release) struct tables tables = tables_of(params, seed, writer);

	if (tables.params->paths[DATA_TEST].count == 0 && tables.params->test_share == 0)
		test = NULL;
	return train || test ? convert_tables(&tables, train, test, err) : 0;
}

extern const struct data_format format_csv;

/* The count, classes, vocabulary and notes are those of the sample. */
static int csv_preview(const void *params, enum data_part part, struct dataset *out,
		       struct error *err)
{
	struct csv_params sampled = *(const struct csv_params *)params;
	struct part format = { .entry = &format_csv.entry, .params = &sampled };

	sampled.samples = true;
	return dataset_load_uncached(&format, PREVIEW_SEED, part == DATA_TRAIN ? out : NULL,
				     part == DATA_TEST ? out : NULL, err);
}

static struct table_rules csv_table_rules(const struct csv_params *params)
{
	return (struct table_rules){ .frame = &params->frame,
				     .labels = csv_label_rules(params),
				     .regress = params->task == TASK_REGRESS,
				     .standardise = params->standardise };
}

struct summary {
	struct tables tables;
	size_t least;
	struct json **out;
};

static int write_summary(void *arg, struct cache_writer *writer, struct error *err)
{
	struct summary *summary = arg;
	struct tables *tables = &summary->tables;
	struct table_rules rules = csv_table_rules(tables->params);

	tables->conversion.writer = writer;
	if (read_training(tables, err) < 0)
		return -1;
	if (tables->params->join && tables->params->join->key)
		return read_test(tables, err);
	return table_summarise(summary->out, &tables->train, &tables->schema, &rules,
			       summary->least, err);
}

/* The temporary cache file only provides scratch space. */
static int csv_summarise(const void *params, uint64_t seed, size_t least, struct json **out,
			 struct error *err)
{
	const struct opt_texts *paths = &((const struct csv_params *)params)->paths[DATA_TRAIN];
	struct summary summary = { .tables = tables_of(params, seed, NULL),
				   .least = least,
				   .out = out };
	struct cache_request request = { .sources = (const char *const *)paths->values,
					 .source_count = paths->count,
					 .write = write_summary,
					 .arg = &summary };
	struct cache_file *file = NULL;
	int status;

	summary.tables.conversion.total = table_sample_total_bytes(paths);
	status = cache_file_open(&file, &request, err);
	cache_file_close(file);
	tables_release(&summary.tables);
	return status;
}

static int csv_agree(const void *params, const struct json *summaries, struct json **out,
		     struct error *err)
{
	struct table_rules rules = csv_table_rules(params);

	return table_agree(out, summaries, &rules, err);
}

const struct table_params *csv_table_params(const void *params)
{
	return &((const struct csv_params *)params)->frame;
}

int csv_join(void *params, struct table_join *join, struct error *err)
{
	struct csv_params *csv = params;

	if (table_join_open(join, &csv->frame, csv->paths[DATA_TRAIN].values[0], err) < 0)
		return -1;
	csv->join = join;
	if (!join->has_label) {
		csv->task = TASK_REGRESS;
		csv->classes = 0;
	}
	return 0;
}

static int csv_prepare(const void *params, const char *path, struct cache_file **out,
		       struct error *err)
{
	const struct csv_params *csv = params;

	return arrow_file_prepare(out, path, csv->paths, ARROW_TABLE, err);
}

static const struct rows_source csv_rows = { .tables = true, .open = csv_rows_open };

/* The reader detects the syntax of each file, so the table formats differ only in their options. */
#define TABLE_FORMAT(format, description, keys)                                          \
	{                                                                                \
		.entry = { .name = (format),                                             \
			   .summary = (description),                                     \
			   .options = (keys),                                            \
			   .params_size = sizeof(struct csv_params) },                   \
		.convert = csv_convert, .preview = csv_preview, .prepare = csv_prepare,  \
		.summarise = csv_summarise, .agree = csv_agree,                          \
		.stored_offset = offsetof(struct csv_params, stored), .rows = &csv_rows, \
		.parsed = true, .standardises = true,                                    \
	}

const struct data_format format_csv =
	TABLE_FORMAT("csv", "table of numeric, categorical or text columns with a label column",
		     table_options + 1);
const struct data_format format_jsonl =
	TABLE_FORMAT("jsonl", "table in JSON Lines, with one object per row", table_options);
