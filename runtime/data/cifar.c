/* The binary files of CIFAR-10 and CIFAR-100: records of one or two label bytes and the red, the
 * green and the blue plane of 32 rows of 32 pixels. Several files are concatenated. */

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/channel.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/stored.h"

enum { PLANES = 3, SIDE = 32, PIXELS = PLANES * SIDE * SIDE };

struct cifar_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	struct channel_params channels;
	int label; /* enum label; cifar100 only */
	struct stored_schema stored;
};

enum label { LABEL_FINE, LABEL_COARSE };

static const char *const label_names[] = { "fine", "coarse", NULL };

/* clang-format off */
#define CIFAR_OPTIONS \
	{ "train", OPT_PATHS, offsetof(struct cifar_params, paths[DATA_TRAIN]), NULL, \
	  "training images, optionally compressed" }, \
	{ "test", OPT_PATHS, offsetof(struct cifar_params, paths[DATA_TEST]), "", \
	  "images held out for evaluation" }, \
	HOLDOUT_OPTION(cifar_params, test_share), \
	CHANNEL_OPTIONS(cifar_params, channels)
/* clang-format on */

static const struct opt cifar10_options[] = { CIFAR_OPTIONS, { 0 } };

static const struct opt cifar100_options[] = {
	CIFAR_OPTIONS,
	{ "label", OPT_CHOICE, offsetof(struct cifar_params, label), "fine",
	  "label set: fine (100 classes) or coarse (20 classes)", .choices = label_names },
	{ 0 }
};

struct layout {
	size_t labels, label; /* label bytes before the pixels; index of the one to use */
	size_t classes;
};

/* Appends the images of a file, without reading their labels. */
static int add_images(const char *path, struct dataset *out, struct error *err)
{
	size_t record = out->stride;
	struct mapped file;

	if (mapped_open(&file, path, err) < 0)
		return -1;
	if (file.length > 0 && file.length % record == 0) {
		dataset_add_file(out, &file, file.bytes + record - PIXELS, out->count);
		out->count += file.length / record;
		return 0;
	}
	if (file.length == 0)
		error_file(err, path, "is empty");
	else
		error_file(err, path,
			   "is truncated or not in CIFAR's binary format: %zu bytes are left "
			   "after %zu records of %zu bytes",
			   file.length % record, file.length / record, record);
	mapped_release(&file);
	return -1;
}

static int cifar_add_file(const char *path, const struct layout *layout, struct dataset *out,
			  struct error *err)
{
	size_t first = out->count;

	if (add_images(path, out, err) < 0)
		return -1;
	out->targets = xrealloc(out->targets, out->count, sizeof(*out->targets));
	for (size_t i = 0; first + i < out->count; i++) {
		unsigned label =
			out->files[out->file_count - 1].bytes[i * out->stride + layout->label];

		if (label >= layout->classes)
			return error_file(err, path,
					  ": record %zu: label %u is out of range 0..%zu", i + 1,
					  label, layout->classes - 1);
		out->targets[first + i] = (float)label;
	}
	if (out->count > UINT32_MAX)
		return error_set(
			err, "adding '%s' exceeds the limit of %u images in total; use fewer files",
			path, UINT32_MAX);
	return 0;
}

static struct dataset empty_dataset(const struct layout *layout)
{
	return (struct dataset){ .shape = { .dim = { PLANES, SIDE, SIDE }, .rank = 3 },
				 .stride = layout->labels + PIXELS,
				 .labels = 1,
				 .classes = layout->classes };
}

static int add_files(const struct opt_texts *paths, const struct layout *layout,
		     struct dataset *out, struct error *err)
{
	*out = empty_dataset(layout);
	for (size_t i = 0; i < paths->count; i++)
		if (cifar_add_file(paths->values[i], layout, out, err) < 0)
			return -1;
	return 0;
}

static int scale(const struct cifar_params *params, enum data_part part, uint64_t seed,
		 const struct layout *layout, struct dataset *out, struct error *err)
{
	SCOPED(dataset_release) struct dataset train = { 0 };

	if (part == DATA_TRAIN || !params->channels.standardise) {
		channels_set(&params->channels, out, out);
		return 0;
	}
	if (add_files(&params->paths[DATA_TRAIN], layout, &train, err) < 0)
		return -1;
	holdout_take(&train, params->test_share, seed, DATA_TRAIN);
	channels_set(&params->channels, &train, out);
	return 0;
}

static int cifar_load(const struct cifar_params *params, enum data_part part, uint64_t seed,
		      const struct layout *layout, struct dataset *out, struct error *err)
{
	bool inside = params->test_share > 0 && params->paths[part].count == 0;
	enum data_part from = inside ? DATA_TRAIN : part;

	if (params->paths[from].count == 0)
		return 0;
	if (add_files(&params->paths[from], layout, out, err) < 0)
		return -1;
	if (from == DATA_TRAIN)
		holdout_take(out, params->test_share, seed, part);
	if ((params->stored.schema
		     ? stored_scale(params->stored.schema, params->paths[from].values[0], out, err)
		     : scale(params, part, seed, layout, out, err)) < 0)
		return -1;
	schema_finish(out);
	return 0;
}

static int cifar_describe(const struct cifar_params *params, const struct layout *layout,
			  struct dataset *out, struct error *err)
{
	const struct opt_texts *paths = &params->paths[DATA_TRAIN];

	*out = empty_dataset(layout);
	for (size_t i = 0; i < paths->count; i++)
		if (add_images(paths->values[i], out, err) < 0)
			return -1;
	out->count -= holdout_count(out->count, params->test_share);
	return 0;
}

static const struct layout layout_10 = { .labels = 1, .classes = 10 };

static const struct layout *layout_100(const struct cifar_params *params)
{
	static const struct layout fine = { 2, 1, 100 }, coarse = { 2, 0, 20 };

	return params->label == LABEL_FINE ? &fine : &coarse;
}

static int load_cifar10(const void *params, enum data_part part, uint64_t seed, struct dataset *out,
			struct error *err)
{
	return cifar_load(params, part, seed, &layout_10, out, err);
}

static int describe_cifar10(const void *params, struct dataset *out, struct error *err)
{
	return cifar_describe(params, &layout_10, out, err);
}

static int load_cifar100(const void *params, enum data_part part, uint64_t seed,
			 struct dataset *out, struct error *err)
{
	return cifar_load(params, part, seed, layout_100(params), out, err);
}

static int describe_cifar100(const void *params, struct dataset *out, struct error *err)
{
	return cifar_describe(params, layout_100(params), out, err);
}

/* New images may lack the bytes of their labels. */
static int load_new(const char *path, const struct layout *layout, struct dataset *out,
		    bool *labelled, struct error *err)
{
	*out = empty_dataset(layout);
	*labelled = add_images(path, out, err) == 0;
	if (*labelled)
		return 0;
	out->stride = PIXELS;
	return add_images(path, out, IGNORE_ERROR);
}

static int load_new_10(const void *params, const char *path, struct dataset *out, bool *labelled,
		       struct error *err)
{
	(void)params;
	return load_new(path, &layout_10, out, labelled, err);
}

static int load_new_100(const void *params, const char *path, struct dataset *out, bool *labelled,
			struct error *err)
{
	return load_new(path, layout_100(params), out, labelled, err);
}

static const struct rows_source rows_10 = { .load = load_new_10 },
				rows_100 = { .load = load_new_100 };

const struct data_format format_cifar10 = {
	.entry = { .name = "cifar10",
		   .summary = "images in CIFAR-10's binary format (10 classes)",
		   .options = cifar10_options,
		   .params_size = sizeof(struct cifar_params) },
	.load = load_cifar10,
	.describe = describe_cifar10,
	.stored_offset = offsetof(struct cifar_params, stored),
	.rows = &rows_10,
};

const struct data_format format_cifar100 = {
	.entry = { .name = "cifar100",
		   .summary = "images in CIFAR-100's binary format (100 classes)",
		   .options = cifar100_options,
		   .params_size = sizeof(struct cifar_params) },
	.load = load_cifar100,
	.describe = describe_cifar100,
	.stored_offset = offsetof(struct cifar_params, stored),
	.rows = &rows_100,
};
