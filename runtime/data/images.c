/* JPEG and PNG files in one subfolder per class. A folder is decoded once, into a pack. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/protocol/class_scores.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/core/channel.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/image/image_pack.h"
#include "runtime/data/image/picture_read.h"
#include "runtime/data/image/tally.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/schema/stored.h"
#include "runtime/data/table/syntax/csv_writer.h"

struct images_params {
	char *folders[2]; /* indexed by enum data_part */
	double test_share;
	size_t size;
	int channel_choice, background;
	bool xmp, skip_bad;
	struct channel_params channels;
	struct stored_schema stored;
};

static const char *const channel_choices[] = { "1", "3", NULL };
static const char *const backgrounds[] = {
	[PICTURE_WHITE] = "white", [PICTURE_BLACK] = "black", NULL
};

static const struct opt images_options[] = {
	{ "train", OPT_PATH, offsetof(struct images_params, folders[DATA_TRAIN]), NULL,
	  "folder with one subfolder of images per class" },
	{ "test", OPT_PATH, offsetof(struct images_params, folders[DATA_TEST]), "",
	  "folder held out for evaluation" },
	HOLDOUT_OPTION(images_params, test_share),
	{ "size", OPT_COUNT, offsetof(struct images_params, size), "64",
	  "side of the square to which images are resized and cropped, in pixels", .min = 1,
	  .max = PICTURE_MOST_SIZE },
	{ "channels", OPT_CHOICE, offsetof(struct images_params, channel_choice), "3",
	  "1 for greyscale, 3 for RGB", .choices = channel_choices },
	{ "background", OPT_CHOICE, offsetof(struct images_params, background), "white",
	  "colour behind transparent pixels", .choices = backgrounds },
	{ "xmp", OPT_BOOL, offsetof(struct images_params, xmp), "yes",
	  "rotate an image by its XMP orientation if it has none in EXIF" },
	{ "skip_bad", OPT_BOOL, offsetof(struct images_params, skip_bad), "no",
	  "skip corrupt images with a warning instead of failing" },
	CHANNEL_OPTIONS(images_params, channels),
	{ 0 }
};

static struct picture_params picture_params_of(const struct images_params *params)
{
	return (struct picture_params){ params->size, params->channel_choice ? 3 : 1,
					params->background, params->xmp };
}

static int images_prepare(const void *params_of_format, const char *path, struct cache_file **out,
			  struct error *err)
{
	const struct images_params *params = params_of_format;
	struct picture_params picture = picture_params_of(params);

	*out = NULL;
	return folder_is(path) ? image_pack_open(out, path, &picture, params->skip_bad, err) : 0;
}

/* Maps the samples of a folder or of its pack, without labels. `pack` borrows from `out`. */
static int map_samples(const struct images_params *params, const char *path,
		       struct image_pack *pack, struct dataset *out, struct error *err)
{
	struct picture_params wanted = picture_params_of(params);
	struct cache_file *cached;
	struct mapped file;
	bool valid;
	int status;

	if (images_prepare(params, path, &cached, err) < 0)
		return -1;
	status = mapped_open(&file, cached ? cached->path : path, err);
	cache_file_close(cached);
	if (status < 0)
		return -1;
	valid = image_pack_parse(pack, file.bytes, file.length);
	dataset_add_file(out, &file, pack->samples, 0);
	if (!valid)
		return error_file(err, path,
				  "is not a folder with one subfolder of images per class");
	if (pack->params.size != wanted.size || pack->params.channels != wanted.channels ||
	    pack->params.background != wanted.background)
		return error_file(err, path,
				  "was decoded with a different data.size, data.channels "
				  "or data.background");
	out->shape =
		(struct shape){ .dim = { wanted.channels, wanted.size, wanted.size }, .rank = 3 };
	out->count = pack->count;
	out->stride = picture_bytes(&wanted);
	return 0;
}

/* Returns the index of a class, or the number of classes if it is unknown. The search starts at
 * `from`, because sorted names follow each other. */
static size_t find_class(const struct json *classes, const char *name, size_t from)
{
	size_t count = json_size(classes);

	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *known = class_name(classes, (from + i) % count);

		if (strcmp(known, name) == 0)
			return (from + i) % count;
	}
	return count;
}

/* Labels the samples with the index that the name of their folder has in `classes`. An unseen
 * class gets the index after the last; it is an error if `notes` is NULL or no class is known. */
static int take_targets(const struct image_pack *pack, const struct json *classes, const char *path,
			struct buf *notes, struct dataset *out, struct error *err)
{
	size_t label = SIZE_MAX, target = 0, unseen = 0;
	const char *first = NULL;

	out->classes = json_size(classes);
	out->labels = 1;
	out->targets = xcalloc(pack->count, sizeof(*out->targets));
	for (size_t i = 0; i < pack->count; i++) {
		if (image_pack_label(pack, i) != label) {
			label = image_pack_label(pack, i);
			target = find_class(classes, pack->classes[label], target);
		}
		if (target == out->classes && unseen++ == 0)
			first = pack->classes[label];
		out->targets[i] = (float)target;
	}
	if (unseen && (!notes || unseen == pack->count))
		return error_file(err, path,
				  "has class '%s', which the training data lacks; rename or "
				  "remove that subfolder",
				  first);
	if (unseen)
		buf_addf(notes,
			 "test images: %zu of %zu have unseen classes, such as '%s'; they count as "
			 "wrong predictions, and are left out of the loss\n",
			 unseen, pack->count, first);
	return 0;
}

static int check_training_classes(const struct image_pack *pack, const char *path,
				  struct error *err)
{
	size_t next = 0;

	for (size_t i = 0; i < pack->count; i++)
		next += image_pack_label(pack, i) == next;
	if (next < pack->class_count)
		return error_set(
			err,
			"subfolder '%s' of '%s' has no readable JPEG or PNG images; convert "
			"its files, or remove it if it is not a class",
			pack->classes[next], path);
	if (pack->class_count < 2)
		return error_file(err, path,
				  "has only one class, '%s'; it needs one subfolder for each of "
				  "at least two classes",
				  pack->classes[0]);
	return 0;
}

static void take_notes(const struct image_pack *pack, enum data_part part, struct buf *notes)
{
	for (const char *line = pack->notes, *end; (end = strchr(line, '\n')); line = end + 1)
		buf_addf(notes, "%s images: %.*s\n", part == DATA_TRAIN ? "training" : "test",
			 (int)(end - line), line);
}

/* Reads all samples of one folder. If *classes is NULL, sets it to the folder's own. */
static int read_folder(const struct images_params *params, enum data_part part,
		       struct json **classes, struct dataset *out, struct error *err)
{
	const char *path = params->folders[part];
	SCOPED(image_pack_release) struct image_pack pack = { 0 };
	SCOPED_BUF struct buf notes = { 0 };

	if (map_samples(params, path, &pack, out, err) < 0)
		return -1;
	if (!*classes) {
		if (check_training_classes(&pack, path, err) < 0)
			return -1;
		*classes = json_array_new();
		for (size_t i = 0; i < pack.class_count; i++)
			json_add_text(*classes, NULL, pack.classes[i]);
	}
	if (take_targets(&pack, *classes, path, part == DATA_TEST ? &notes : NULL, out, err) < 0)
		return -1;
	take_notes(&pack, part, &notes);
	out->notes = TAKE(notes.data);
	return 0;
}

static int read_split(const struct images_params *params, enum data_part part, uint64_t seed,
		      struct json **classes, struct dataset *out, struct error *err)
{
	enum data_part from = params->folders[part] ? part : DATA_TRAIN;

	if (read_folder(params, from, classes, out, err) < 0)
		return -1;
	if (from == DATA_TRAIN)
		holdout_take(out, params->test_share, seed, part);
	if (from != part) /* the training split reports them */
		free(TAKE(out->notes));
	return 0;
}

/* Like schema_finish, with the names of the classes. Takes ownership of them. */
static void finish_images(struct dataset *out, struct json *classes)
{
	schema_finish(out);
	json_add(json_add_object(out->schema, "label"), "classes", classes);
}

static int images_describe(const void *params_of_format, struct dataset *out, struct error *err)
{
	const struct images_params *params = params_of_format;
	SCOPED_JSON struct json *classes = NULL;

	if (read_folder(params, DATA_TRAIN, &classes, out, err) < 0)
		return -1;
	out->count -= holdout_count(out->count, params->test_share);
	finish_images(out, TAKE(classes));
	return 0;
}

static int images_load(const void *params_of_format, enum data_part part, uint64_t seed,
		       struct dataset *out, struct error *err)
{
	const struct images_params *params = params_of_format;
	const struct json *schema = params->stored.schema;
	const char *path = params->folders[params->folders[part] ? part : DATA_TRAIN];
	SCOPED_JSON struct json *classes = NULL;
	SCOPED(dataset_release) struct dataset train = { 0 };

	if (!params->folders[part] && params->test_share == 0)
		return 0;
	if (stored_classes(schema))
		classes = json_clone(stored_classes(schema));
	else if (schema)
		return error_file(err, path, "has classes, but the model is a regression model");
	else if (part == DATA_TEST &&
		 read_split(params, DATA_TRAIN, seed, &classes, &train, err) < 0)
		return -1;
	if (read_split(params, part, seed, &classes, out, err) < 0 ||
	    (schema && stored_scale(schema, path, out, err) < 0))
		return -1;
	if (!schema)
		channels_set(&params->channels, part == DATA_TEST ? &train : out, out);
	finish_images(out, TAKE(classes));
	return 0;
}

/* An image, or all images below a folder, for predictions. Each record keeps its path. */
struct image_rows {
	struct rows_reader base;
	struct rows_env env;
	struct picture_params params;
	struct folder files;
	bool single; /* the input is one image, not a folder */
	int fd;	     /* copy of a pipe, or -1 */
	size_t next, records;
	struct tally tally;
	struct rows rows;
};

static void keep_path(struct image_rows *r, const char *path)
{
	struct rows *rows = &r->rows;

	if (r->env.keep == ROWS_KEEP_JSON) {
		SCOPED_FREE char *valid = xstrdup(path);

		utf8_mask_controls(valid);
		buf_addf(&rows->kept, "\"file\": ");
		json_print_text(valid, &rows->kept);
		buf_addf(&rows->kept, ", ");
	} else {
		csv_writer_cell(r->env.writer, path, &rows->kept);
		buf_addf(&rows->kept, ",");
	}
	rows->ends[rows->data.count + rows->bad_count] = rows->kept.length;
	r->records++;
}

/* Moves the sample of a valid picture next to the previous one in `samples`. */
static void add_picture(struct image_rows *r, const struct picture *picture, uint8_t *samples)
{
	const char *path = r->single ? r->env.path : picture->path;
	struct rows *rows = &r->rows;
	bool ignored = picture->status == PICTURE_UNSUPPORTED && !r->single;

	if (ignored || picture->status == PICTURE_READ)
		tally_add_picture(&r->tally, picture, path);
	if (ignored)
		return;
	keep_path(r, path);
	if (picture->status == PICTURE_READ) {
		memmove(samples + rows->data.count++ * rows->data.stride, picture->sample,
			rows->data.stride);
		return;
	}
	error_set(&rows->err, "cannot read '%s': %s", path, picture->err.text);
	rows->failed = !r->env.skips;
	if (r->env.skips)
		rows_add_bad(rows, rows->data.count);
}

static void read_chunk(struct image_rows *r, size_t count)
{
	const struct dataset *about = r->env.about;
	size_t bytes = picture_bytes(&r->params);
	SCOPED_FREE struct picture *pictures = xcalloc(count, sizeof(*pictures));
	uint8_t *samples = xcalloc(count, bytes);
	struct mapped file = mapped_own(samples, count * bytes);

	r->rows.ends = xcalloc(count, sizeof(*r->rows.ends));
	r->rows.data = (struct dataset){ .shape = about->shape, .stride = bytes };
	rows_copy_scaling(&r->rows.data, about);
	dataset_add_file(&r->rows.data, &file, samples, 0);
	for (size_t i = 0; i < count; i++)
		pictures[i] = (struct picture){ r->files.paths[r->next++], &r->params,
						samples + i * bytes };
	picture_read_all(pictures, count, r->env.pool);
	for (size_t i = 0; i < count && !r->rows.failed; i++)
		add_picture(r, &pictures[i], samples);
}

static int image_rows_next(struct rows_reader *reader, struct rows **rows, size_t *count,
			   struct error *err)
{
	struct image_rows *r = (struct image_rows *)reader;
	size_t left = r->files.count - r->next, most = picture_batch_size(&r->params, r->env.pool);
	struct buf notes = { 0 };

	rows_release(&r->rows);
	if (left > 0)
		read_chunk(r, left < most ? left : most);
	*rows = &r->rows;
	*count = 1;
	if (left > most)
		return 1;
	tally_print(&r->tally, &notes);
	r->rows.data.notes = buf_take(&notes);
	if (r->records == 0)
		return error_file(err, r->env.path, "has no JPEG or PNG images%s%.*s",
				  r->tally.reasons.count ? ": " : "",
				  (int)strcspn(r->rows.data.notes, "\n"), r->rows.data.notes);
	return left > 0;
}

static void image_rows_close(struct rows_reader *reader)
{
	struct image_rows *r = (struct image_rows *)reader;

	rows_release(&r->rows);
	tally_release(&r->tally);
	folder_release(&r->files);
	file_close(&r->fd);
}

static int image_rows_open(const void *params, const struct rows_env *env, struct rows_reader **out,
			   struct error *err)
{
	const struct images_params *images = params;
	struct image_rows *r = xcalloc(1, sizeof(*r));
	const struct shape *shape = &env->about->shape;

	*r = (struct image_rows){ .env = *env,
				  .params = { shape->dim[1], shape->dim[0], images->background,
					      images->xmp },
				  .single = strcmp(env->path, "-") == 0 || !folder_is(env->path),
				  .fd = -1 };
	r->base = (struct rows_reader){ .next = image_rows_next, .close = image_rows_close };
	*out = &r->base;
	if (shape->rank != 3 || (shape->dim[0] != 1 && shape->dim[0] != 3) ||
	    shape->dim[1] != shape->dim[2] || shape->dim[1] > PICTURE_MOST_SIZE ||
	    !env->about->stride)
		return error_set(err, "the model was not trained on square images of bytes with 1 "
				      "or 3 channels, so it cannot read image files");
	buf_addf(&r->base.names, "file,");
	if (!r->single)
		return folder_list(&r->files, env->path, err);
	r->files = (struct folder){ .paths = xcalloc(1, sizeof(*r->files.paths)), .count = 1 };
	r->files.paths[0] = input_path(env->path, &r->fd, err);
	return r->files.paths[0] ? 0 : -1;
}

static const struct rows_source images_rows = { .named = true, .open = image_rows_open };

const struct data_format format_images = {
	.entry = { .name = "images",
		   .summary = "JPEG and PNG files in one subfolder per class",
		   .options = images_options,
		   .params_size = sizeof(struct images_params) },
	.load = images_load,
	.describe = images_describe,
	.prepare = images_prepare,
	.folders = true,
	.stored_offset = offsetof(struct images_params, stored),
	.rows = &images_rows,
};
