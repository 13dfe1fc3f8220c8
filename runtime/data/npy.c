/* NumPy arrays in .npy files or .npz archives: samples [count][...] and their labels. */
#include "runtime/data/npy.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/channel.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/notes.h"
#include "runtime/data/core/npy_file.h"
#include "runtime/data/core/npy_samples.h"
#include "runtime/data/core/npz_file.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/core/statistics.h"
#include "runtime/data/schema/npy_labels.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/stored.h"

enum channel_axis { CHANNELS_FIRST, CHANNELS_LAST };

static const char *const channel_axes[] = { "first", "last", NULL };

struct npy_params {
	struct opt_texts x[2], y[2]; /* indexed by enum data_part */
	char *x_array[2], *y_array[2];
	double test_share;
	size_t classes;
	int task, channel_axis;
	struct channel_params channels;
	struct stored_schema stored;
};

#define ROW(field) offsetof(struct npy_params, field)

static const struct opt npy_options[] = {
	{ "train.x", OPT_PATHS, ROW(x[DATA_TRAIN]), NULL,
	  "training samples, in .npy or .npz files" },
	{ "train.y", OPT_PATHS, ROW(y[DATA_TRAIN]), "",
	  "training labels, unless they are in the .npz files of train.x" },
	{ "train.x_array", OPT_TEXT, ROW(x_array[DATA_TRAIN]), "",
	  "name of the training samples in a .npz file" },
	{ "train.y_array", OPT_TEXT, ROW(y_array[DATA_TRAIN]), "",
	  "name of the training labels in a .npz file" },
	{ "test.x", OPT_PATHS, ROW(x[DATA_TEST]), "", "samples held out for evaluation" },
	{ "test.y", OPT_PATHS, ROW(y[DATA_TEST]), "", "labels of the test samples" },
	{ "test.x_array", OPT_TEXT, ROW(x_array[DATA_TEST]), "",
	  "name of the test samples in the .npz files of test.x, or else of train.x" },
	{ "test.y_array", OPT_TEXT, ROW(y_array[DATA_TEST]), "",
	  "name of the test labels in a .npz file" },
	HOLDOUT_OPTION(npy_params, test_share),
	TASK_OPTION(npy_params, task),
	{ "classes", OPT_COUNT, ROW(classes), "0",
	  "number of classes; 0: infer it from the training labels", .min = 0,
	  .max = NPY_MOST_CLASSES },
	{ "channels", OPT_CHOICE, ROW(channel_axis), "first",
	  "layout of images: N x C x H x W (first) or N x H x W x C (last)",
	  .choices = channel_axes },
	CHANNEL_OPTIONS(npy_params, channels),
	{ 0 }
};

/* The files of a split's samples or labels, and the array to read from those that are archives. */
struct source {
	const struct opt_texts *paths;
	struct npz_query query;
};

static struct source source_of(const struct npy_params *params, enum data_part part, bool labels)
{
	char *const *names = labels ? params->y_array : params->x_array;
	bool own = params->x[part].count > 0;
	struct source source = { &params->x[own ? part : DATA_TRAIN],
				 { .split = part == DATA_TRAIN ? NPZ_TRAIN
					    : own	       ? NPZ_NEW
							       : NPZ_TEST,
				   .labels = labels,
				   .with_samples = labels && !params->y[part].count,
				   .name = names[part],
				   .train_name = names[DATA_TRAIN] } };

	if (labels && params->y[part].count)
		source.paths = &params->y[part];
	return source;
}

static bool has_test(const struct npy_params *params)
{
	return params->x[DATA_TEST].count || params->y[DATA_TEST].count ||
	       params->x_array[DATA_TEST] || params->y_array[DATA_TEST];
}

static void note_rounding(const struct npy_file *array, bool labels, struct dataset *out)
{
	size_t first, count = npy_samples_rounded(array, &first);
	SCOPED_BUF struct buf what = { 0 };

	if (count == 0)
		return;
	if (labels)
		buf_addf(&what, "the labels");
	else
		buf_addf(&what, "feature %zu", first + 1);
	if (count > 1)
		buf_addf(&what, " (and %zu more)", count - 1);
	dataset_note(out,
		     "%s: the values of %s are so close together for their size that "
		     "rounding to float32 loses their differences; subtract a constant, "
		     "such as the mean, from them in all files, or use a Parquet or CSV "
		     "file",
		     array->name, what.data);
}

/* Moves the channels first. Reports a shape that the model cannot take as it is in the file. */
static int move_channels(const struct npy_params *params, struct npy_file *x, struct error *err)
{
	const struct json *dims = json_get(params->stored.schema, "shape");
	struct shape found = { .rank = x->rank - 1 }, wanted = found;
	char here[SHAPE_TEXT], there[SHAPE_TEXT];

	for (size_t i = 0; i < found.rank; i++) {
		found.dim[i] = x->dim[i + 1];
		wanted.dim[i] = json_count(json_at(dims, (i + 1) % found.rank), 0);
	}
	if (x->rank >= 4 && json_size(dims) == found.rank &&
	    memcmp(found.dim, wanted.dim, sizeof(found.dim)) != 0)
		return npy_file_error(err, x,
				      "has samples of shape %s, but the model expects %s, with the "
				      "channels last (data.channels)",
				      shape_show(here, &found), shape_show(there, &wanted));
	npy_samples_move_channels(x);
	return 0;
}

/* Unless `whole` is set, reads only the metadata and checks some values. */
static int load_file(const struct npy_params *params, const char *path,
		     const struct npz_query *query, bool whole, struct dataset *out,
		     struct error *err)
{
	SCOPED(npy_file_release) struct npy_file x = { 0 };

	if ((whole ? npy_file_open : npy_file_peek)(&x, path, query, err) < 0)
		return -1;
	if (params->channel_axis == CHANNELS_LAST && move_channels(params, &x, err) < 0)
		return -1;
	if (query->split == NPZ_TRAIN && !out->notes)
		note_rounding(&x, false, out);
	return whole ? npy_samples_add(out, &x, err) : npy_samples_count(out, &x, err);
}

static int load_samples(const struct npy_params *params, enum data_part part, bool whole,
			struct dataset *out, struct error *err)
{
	struct source x = source_of(params, part, false);

	for (size_t i = 0; i < x.paths->count; i++)
		if (load_file(params, x.paths->values[i], &x.query, whole, out, err) < 0)
			return -1;
	return 0;
}

/* The classes are those of the model or of the training labels; the test split may lack some. */
static int find_classes(const struct npy_params *params, struct npy_labels *out, struct error *err)
{
	struct source source = source_of(params, DATA_TRAIN, true);

	if (params->stored.schema) {
		const struct json *list = stored_classes(params->stored.schema);

		npy_labels_add_list(out, list);
		return npy_labels_finish(out, json_size(list), err);
	}
	if (params->task == TASK_REGRESS)
		return 0;
	for (size_t i = 0; i < source.paths->count; i++) {
		SCOPED(npy_file_release) struct npy_file y = { 0 };

		if (npy_file_open(&y, source.paths->values[i], &source.query, err) < 0 ||
		    npy_labels_scan(out, &y, err) < 0)
			return -1;
	}
	return npy_labels_finish(out, params->classes, err);
}

static int load_labels(const struct npy_params *params, enum data_part part,
		       const struct npy_labels *labels, struct dataset *out, struct error *err)
{
	struct source source = source_of(params, part, true);
	const struct opt_texts *paths = source.paths;
	bool lenient = part == DATA_TEST && !params->stored.agreed;
	struct buf unseen = { 0 };
	size_t count = 0;

	out->classes = labels->classes.count;
	out->labels = 1;
	for (size_t i = 0; i < paths->count; i++) {
		SCOPED(npy_file_release) struct npy_file y = { 0 };
		int status;

		if (npy_file_open(&y, paths->values[i], &source.query, err) < 0)
			return -1;
		out->targets = xrealloc(out->targets, count + y.dim[0], sizeof(*out->targets));
		status = npy_labels_encode(labels, &y, out->targets + count,
					   lenient ? &unseen : NULL, err);
		if (unseen.length)
			dataset_note(out, "%s", unseen.data);
		buf_release(&unseen);
		if (part == DATA_TRAIN && params->task == TASK_REGRESS && i == 0)
			note_rounding(&y, true, out);
		count += y.dim[0];
		if (status < 0)
			return -1;
	}
	if (count != out->count)
		return error_file(err, paths->values[0],
				  "has %zu label%s, but '%s' has %zu sample%s%s", count,
				  count == 1 ? "" : "s",
				  source_of(params, part, false).paths->values[0], out->count,
				  out->count == 1 ? "" : "s",
				  paths->count > 1 ? " (totals over all files)" : "");
	return 0;
}

/* Reads the samples and labels of the files of a split. Release `labels` even after failure. */
static int load_files(const struct npy_params *params, enum data_part part, bool whole,
		      struct npy_labels *labels, struct dataset *out, struct error *err)
{
	if (!params->x[part].count && !params->x_array[part])
		return error_set(err, "the test labels have no samples; set data.test.x");
	if (load_samples(params, part, whole, out, err) < 0 ||
	    find_classes(params, labels, err) < 0)
		return -1;
	return load_labels(params, part, labels, out, err);
}

/* With bytes, which could be standardised before other numbers, targets stay as they are. */
static bool scales_targets(const struct npy_params *params, bool bytes)
{
	return params->task == TASK_REGRESS && params->channels.standardise && !bytes;
}

/* `train` may be `out`. */
static void scale_targets(const struct dataset *train, struct dataset *out)
{
	double count = (double)train->count, mean = 0, variance = 0;

	for (size_t i = 0; i < train->count; i++)
		mean += train->targets[i] / count;
	for (size_t i = 0; i < train->count; i++)
		variance += pow(train->targets[i] - mean, 2) / count;
	out->target_shift = mean;
	out->target_scale =
		statistics_deviation(&(struct statistics){ .mean = mean, .squares = variance }, 1);
	for (size_t i = 0; i < out->count; i++)
		out->targets[i] =
			(float)((out->targets[i] - out->target_shift) / out->target_scale);
}

static int match_splits(const struct npy_params *params, const struct dataset *train,
			const struct dataset *test, struct error *err)
{
	if (memcmp(&train->shape, &test->shape, sizeof(train->shape)) == 0 &&
	    train->stride == test->stride)
		return 0;
	error_file(err, source_of(params, DATA_TEST, false).paths->values[0],
		   "has a different sample shape or dtype than '%s'",
		   params->x[DATA_TRAIN].values[0]);
	return error_set_kind(err, ERROR_SHAPE);
}

/* Scales the samples of either split as the training samples require. */
static int fit_samples(const struct npy_params *params, enum data_part part, uint64_t seed,
		       struct dataset *out, struct error *err)
{
	SCOPED(dataset_release) struct dataset train = { 0 };
	bool bytes = !out->floats, scaled = bytes || params->channels.standardise;

	if (part == DATA_TRAIN) {
		if (scaled)
			channels_set(&params->channels, out, out);
		if (scales_targets(params, bytes))
			scale_targets(out, out);
		return 0;
	}
	if (load_samples(params, DATA_TRAIN, true, &train, err) < 0 ||
	    (scales_targets(params, bytes) &&
	     load_labels(params, DATA_TRAIN, &(struct npy_labels){ 0 }, &train, err) < 0) ||
	    match_splits(params, &train, out, err) < 0)
		return -1;
	if (scaled) {
		holdout_take(&train, params->test_share, seed, DATA_TRAIN);
		channels_set(&params->channels, &train, out);
		if (scales_targets(params, bytes))
			scale_targets(&train, out);
	}
	return 0;
}

/* Some programs mark unlabelled samples with -1. */
static void note_negative(const struct npy_labels *labels, struct dataset *out)
{
	const struct label_classes *classes = &labels->classes;

	if (labels->negative && classes->count > 1 && classes->entries[0].value == -1 &&
	    (classes->count > 2 || classes->entries[1].value != 1))
		dataset_note(out, "label -1 is treated as a class; if it marks unlabelled "
				  "samples, remove them");
}

static int npy_load(const void *params_of_format, enum data_part part, uint64_t seed,
		    struct dataset *out, struct error *err)
{
	const struct npy_params *params = params_of_format;
	enum data_part from = has_test(params) ? part : DATA_TRAIN;
	SCOPED(npy_labels_release) struct npy_labels labels = { 0 };
	const char *path;

	if (from != part && params->test_share == 0)
		return 0;
	if (load_files(params, from, true, &labels, out, err) < 0)
		return -1;
	path = source_of(params, from, false).paths->values[0];
	if (from == DATA_TRAIN)
		holdout_take(out, params->test_share, seed, part);
	if ((params->stored.schema ? stored_scale(params->stored.schema, path, out, err)
				   : fit_samples(params, part, seed, out, err)) < 0)
		return -1;
	if (from != part) /* the training split reports them */
		free(TAKE(out->notes));
	if (from == DATA_TEST)
		scale_note_inputs(out, path);
	dataset_forget(out);
	out->schema = schema_of_samples(out, &labels.classes);
	if (part == DATA_TRAIN)
		note_negative(&labels, out);
	return 0;
}

/* Reads the metadata and the labels of a split's files. *named: the classes are not indices. */
static int peek_files(const struct npy_params *params, enum data_part part, struct dataset *out,
		      bool *named, struct error *err)
{
	SCOPED(npy_labels_release) struct npy_labels labels = { 0 };
	int status = load_files(params, part, false, &labels, out, err);

	*named = labels.classes.entries;
	if (status == 0 && part == DATA_TRAIN) {
		out->count -= holdout_count(out->count, params->test_share);
		note_negative(&labels, out);
	}
	return status;
}

/* Loads the samples too if they are a table (see notes.h) or the labels need the schema. */
static int npy_describe(const void *params, struct dataset *out, struct error *err)
{
	bool named, floats;

	if (peek_files(params, DATA_TRAIN, out, &named, err) < 0)
		return -1;
	floats = out->stride != shape_count(&out->shape);
	if (!named && !(floats && (out->shape.rank == 1 || scales_targets(params, false))))
		return 0;
	dataset_release(out);
	return npy_load(params, DATA_TRAIN, 0, out, err);
}

static int npy_preview(const void *params, enum data_part part, struct dataset *out,
		       struct error *err)
{
	SCOPED(dataset_release) struct dataset train = { 0 };
	bool named;

	*out = (struct dataset){ 0 };
	if (peek_files(params, part, out, &named, err) == 0 &&
	    load_samples(params, DATA_TRAIN, false, &train, err) == 0 &&
	    match_splits(params, &train, out, err) == 0)
		return 0;
	dataset_release(out);
	return -1;
}

static int npy_summarise(const void *params_of_format, uint64_t seed, size_t least,
			 struct json **out, struct error *err)
{
	const struct npy_params *params = params_of_format;
	struct npy_params local = *params;
	SCOPED(npy_labels_release) struct npy_labels labels = { 0 };
	SCOPED(dataset_release) struct dataset train = { 0 };

	local.classes = 0; /* a host need not have every class */
	if (load_files(&local, DATA_TRAIN, true, &labels, &train, err) < 0)
		return -1;
	holdout_take(&train, params->test_share, seed, DATA_TRAIN);
	*out = json_object_new();
	json_add_counts(*out, "shape", train.shape.dim, train.shape.rank);
	json_add_count(*out, "samples", train.count);
	json_add_bool(*out, "bytes", !train.floats);
	if (train.classes)
		json_add(*out, "labels", npy_labels_disclose(&labels, &train, least));
	if (params->channels.standardise)
		json_add(*out, "channels", channels_summarise(&train, least));
	if (scales_targets(params, !train.floats))
		json_add(*out, "targets", statistics_of_targets(&train, least));
	return 0;
}

static struct shape summary_shape(const struct json *summary)
{
	const struct json *dims = json_get(summary, "shape");
	struct shape shape = { .rank = numbers_min(json_size(dims), SHAPE_DIMS) };

	for (size_t i = 0; i < shape.rank; i++)
		shape.dim[i] = json_count(json_at(dims, i), 0);
	return shape;
}

static int agree_classes(const struct npy_params *params, const struct json *summaries,
			 struct npy_labels *out, struct error *err)
{
	if (params->task == TASK_REGRESS)
		return 0;
	for (size_t i = 0; i < json_size(summaries); i++)
		npy_labels_add_list(out, json_get(json_at(summaries, i), "labels"));
	if (npy_labels_finish(out, params->classes, err) < 0)
		return -1;
	if (out->classes.count == 0)
		return error_set(err, "no class has data.min_count training samples on any host; "
				      "lower it or, for class indices, set data.classes");
	return 0;
}

static int npy_agree(const void *params_of_format, const struct json *summaries, struct json **out,
		     struct error *err)
{
	const struct npy_params *params = params_of_format;
	bool bytes = json_get_bool(json_at(summaries, 0), "bytes", false);
	struct dataset all = { .shape = summary_shape(json_at(summaries, 0)) };
	struct statistics targets = { 0 };
	SCOPED(npy_labels_release) struct npy_labels labels = { 0 };

	for (size_t i = 0; i < json_size(summaries); i++) {
		const struct json *summary = json_at(summaries, i);
		struct shape shape = summary_shape(summary);

		if (memcmp(&shape, &all.shape, sizeof(shape)) != 0 ||
		    json_get_bool(summary, "bytes", false) != bytes)
			return error_set(err,
					 "host '%s' has a different sample shape or dtype than "
					 "host '%s'",
					 json_key_at(summaries, i), json_key_at(summaries, 0));
		statistics_add(&targets, json_get(summary, "targets"));
	}
	if (agree_classes(params, summaries, &labels, err) < 0)
		return -1;
	all.classes = labels.classes.count;
	all.floats = bytes ? NULL : xcalloc(1, sizeof(*all.floats)); /* marks the element type */
	if (bytes || params->channels.standardise)
		channels_agree(&params->channels, summaries, &all);
	all.target_shift = targets.mean;
	all.target_scale = targets.count > 0 ? statistics_deviation(&targets, targets.count) : 0;
	*out = schema_of_samples(&all, &labels.classes);
	dataset_release(&all);
	return 0;
}

static int load_new(const void *params, const char *path, struct dataset *out, bool *labelled,
		    struct error *err)
{
	struct npz_query query = source_of(params, DATA_TEST, false).query;

	query.split = NPZ_NEW;
	*labelled = false;
	return load_file(params, path, &query, true, out, err);
}

static const struct rows_source npy_rows = { .load = load_new };

const struct data_format format_npy = {
	.entry = { .name = "npy",
		   .summary = "arrays in NumPy's .npy and .npz formats",
		   .options = npy_options,
		   .params_size = sizeof(struct npy_params) },
	.load = npy_load,
	.describe = npy_describe,
	.preview = npy_preview,
	.summarise = npy_summarise,
	.agree = npy_agree,
	.stored_offset = offsetof(struct npy_params, stored),
	.rows = &npy_rows,
	.standardises = true,
};

char *npy_array_name(const struct part *format, enum data_part part, const char *path)
{
	const struct npz_array *array = NULL;
	SCOPED(npz_file_release) struct npz_file archive = { 0 };
	struct source source;
	struct error ignored; /* reported when the data is loaded */

	if (format->entry != &format_npy.entry || (part == DATA_TEST && !has_test(format->params)))
		return NULL;
	source = source_of(format->params, part, false);
	if (source.paths->count == 0)
		return NULL;
	if (npz_file_open(&archive, path ? path : source.paths->values[0], &ignored) == 0)
		array = npz_file_find(&archive, &source.query, &ignored);
	return array ? xstrdup(array->name) : NULL;
}
