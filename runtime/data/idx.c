/* IDX, MNIST's format: big-endian u32 magic 00 00 TYPE RANK, RANK sizes as u32, then the elements.
 * Only bytes (type 8). Compressed files are detected by their content. */
#include <stdint.h>
#include <string.h>

#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/channel.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/npy_samples.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/stored.h"

enum { TYPE_BYTE = 8, MOST_RANK = 4 };

struct idx_params {
	char *images[2], *labels[2]; /* indexed by enum data_part */
	double test_share;
	size_t classes;
	struct channel_params channels;
	struct stored_schema stored;
};

static const struct opt idx_options[] = {
	{ "train.images", OPT_PATH, offsetof(struct idx_params, images[DATA_TRAIN]), NULL,
	  "training images, optionally compressed" },
	{ "train.labels", OPT_PATH, offsetof(struct idx_params, labels[DATA_TRAIN]), NULL,
	  "training labels" },
	{ "test.images", OPT_PATH, offsetof(struct idx_params, images[DATA_TEST]), "",
	  "images held out for evaluation" },
	{ "test.labels", OPT_PATH, offsetof(struct idx_params, labels[DATA_TEST]), "",
	  "labels of the test images" },
	HOLDOUT_OPTION(idx_params, test_share),
	{ "classes", OPT_COUNT, offsetof(struct idx_params, classes), "0",
	  "number of classes; 0: infer it from the training labels", .min = 0, .max = 256 },
	CHANNEL_OPTIONS(idx_params, channels),
	{ 0 }
};

/* A file with its parsed header. */
struct idx {
	struct mapped file;
	size_t dim[MOST_RANK], rank;
	const uint8_t *elements;
};

static void idx_release(struct idx *idx)
{
	mapped_release(&idx->file);
}

/* `rank` 0: any. Release `idx` even after a failure. */
static int idx_open(struct idx *idx, const char *path, size_t rank, struct error *err)
{
	const uint8_t *header;
	size_t length, bytes = 1, there;

	if (mapped_open(&idx->file, path, err) < 0)
		return -1;
	header = idx->file.bytes;
	length = idx->file.length;
	if (length < 4 || header[0] || header[1] || header[3] < 1 || header[3] > MOST_RANK)
		return error_file(err, path, "is not an IDX file");
	if (header[2] != TYPE_BYTE)
		return error_file(
			err, path,
			"has element type 0x%02x; only unsigned bytes (0x08) are supported",
			(unsigned)header[2]);
	idx->rank = header[3];
	if (rank && idx->rank != rank)
		return error_file(err, path, "has %zu dimensions, expected %zu", idx->rank, rank);
	if (length < 4 + 4 * idx->rank)
		return error_file(err, path, "is truncated: its header is incomplete");
	for (size_t i = 0; i < idx->rank; i++) {
		idx->dim[i] = bytes_integer(header + 4 + 4 * i, 4, true);
		if (idx->dim[i] == 0)
			return error_file(err, path, "is empty: dimension %zu is 0", i);
		if (idx->dim[i] > SIZE_MAX / 2 / bytes)
			return error_file(err, path,
					  "has an invalid header: the array is too large");
		bytes *= idx->dim[i];
	}
	idx->elements = header + 4 + 4 * idx->rank;
	there = length - 4 - 4 * idx->rank;
	if (there < bytes)
		return error_file(err, path, "is truncated: it has %zu of %zu elements", there,
				  bytes);
	if (there > bytes)
		return error_file(err, path, "has extra bytes after its %zu elements", bytes);
	return 0;
}

/* Counted in the training labels, as the test part need not have every class. */
static int count_classes(const struct idx_params *params, size_t *classes, struct error *err)
{
	SCOPED(idx_release) struct idx labels = { 0 };

	*classes = params->stored.schema ? json_size(stored_classes(params->stored.schema))
					 : params->classes;
	if (*classes)
		return 0;
	if (idx_open(&labels, params->labels[DATA_TRAIN], 1, err) < 0)
		return -1;
	for (size_t i = 0; i < labels.dim[0]; i++)
		if (labels.elements[i] >= *classes)
			*classes = labels.elements[i] + 1;
	return 0;
}

static int load_labels(const struct idx_params *params, enum data_part part, struct dataset *out,
		       struct error *err)
{
	const char *path = params->labels[part];
	SCOPED(idx_release) struct idx labels = { 0 };

	if (count_classes(params, &out->classes, err) < 0 || idx_open(&labels, path, 1, err) < 0)
		return -1;
	if (labels.dim[0] != out->count)
		return error_file(err, path, "has %zu labels, but '%s' has %zu images",
				  labels.dim[0], params->images[part], out->count);
	out->labels = 1;
	out->targets = xcalloc(out->count, sizeof(*out->targets));
	for (size_t i = 0; i < out->count; i++) {
		unsigned label = labels.elements[i];

		if (label >= out->classes)
			return error_file(err, path,
					  ": record %zu: label %u is out of range 0..%zu", i + 1,
					  label, out->classes - 1);
		out->targets[i] = (float)label;
	}
	return 0;
}

static int load_images(const char *path, struct dataset *out, struct error *err)
{
	SCOPED(idx_release) struct idx idx = { 0 };

	if (idx_open(&idx, path, 0, err) < 0)
		return -1;
	out->shape = npy_samples_shape(idx.dim, idx.rank);
	out->count = idx.dim[0];
	out->stride = shape_count(&out->shape);
	dataset_add_file(out, &idx.file, idx.elements, 0);
	idx.file = (struct mapped){ 0 };
	return 0;
}

/* Checks that test images have the training images' shape, and scales them alike. */
static int fit_images(const struct idx_params *params, enum data_part part, uint64_t seed,
		      struct dataset *out, struct error *err)
{
	SCOPED(dataset_release) struct dataset train = { 0 };

	if (part == DATA_TRAIN) {
		channels_set(&params->channels, out, out);
		return 0;
	}
	if (load_images(params->images[DATA_TRAIN], &train, err) < 0)
		return -1;
	holdout_take(&train, params->test_share, seed, DATA_TRAIN);
	if (memcmp(&train.shape, &out->shape, sizeof(train.shape)) != 0)
		return error_set(err, "'%s' and '%s' have different image sizes",
				 params->images[DATA_TEST], params->images[DATA_TRAIN]);
	channels_set(&params->channels, &train, out);
	return 0;
}

static int idx_describe(const void *params_of_format, struct dataset *out, struct error *err)
{
	const struct idx_params *params = params_of_format;

	if (load_images(params->images[DATA_TRAIN], out, err) < 0 ||
	    load_labels(params, DATA_TRAIN, out, err) < 0)
		return -1;
	out->count -= holdout_count(out->count, params->test_share);
	return 0;
}

static int idx_load(const void *params_of_format, enum data_part part, uint64_t seed,
		    struct dataset *out, struct error *err)
{
	const struct idx_params *params = params_of_format;
	bool inside = params->test_share > 0 && !params->images[part] && !params->labels[part];
	enum data_part from = inside ? DATA_TRAIN : part;
	const char *images = params->images[from], *labels = params->labels[from];

	if (!images && !labels)
		return 0;
	if (!images || !labels)
		return error_set(
			err,
			"'test.images' and 'test.labels' must be set together; '%s' is missing",
			images ? "test.labels" : "test.images");
	if (load_images(images, out, err) < 0 || load_labels(params, from, out, err) < 0)
		return -1;
	if (from == DATA_TRAIN)
		holdout_take(out, params->test_share, seed, part);
	if ((params->stored.schema ? stored_scale(params->stored.schema, images, out, err)
				   : fit_images(params, part, seed, out, err)) < 0)
		return -1;
	schema_finish(out);
	return 0;
}

static int load_new(const void *params, const char *path, struct dataset *out, bool *labelled,
		    struct error *err)
{
	(void)params;
	*labelled = false;
	return load_images(path, out, err);
}

static const struct rows_source idx_rows = { .load = load_new };

const struct data_format format_idx = {
	.entry = { .name = "idx",
		   .summary = "images and labels in MNIST's IDX format, optionally compressed",
		   .options = idx_options,
		   .params_size = sizeof(struct idx_params) },
	.load = idx_load,
	.describe = idx_describe,
	.stored_offset = offsetof(struct idx_params, stored),
	.rows = &idx_rows,
};
