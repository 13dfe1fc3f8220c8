/* Identifies an image file by its first bytes and passes it to its decoder. */
#include "runtime/data/image/picture_read.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "lib/base/memory.h"
#include "runtime/data/image/decoder.h"
#include "runtime/device/thread_pool.h"

enum { HEAD = 16, BATCH_BYTES = 8 << 20, MOST_PER_THREAD = 128 };

static const struct image_type {
	const char *name;
	size_t length;
	const char *magic;			/* a dot matches any byte */
	int (*decode)(struct decoder *decoder); /* NULL: unsupported */
} image_types[] = {
	{ "JPEG", 3, "\xff\xd8\xff", decoder_jpeg },
	{ "PNG", 4, "\x89PNG", decoder_png },
	{ "WebP", 12, "RIFF....WEBP" },
	{ "GIF", 6, "GIF8.a" },
	{ "HEIC", 11, "....ftyphei" },
	{ "HEIC", 12, "....ftypmif1" },
	{ "AVIF", 11, "....ftypavi" },
	{ "TIFF", 4, "II*\0" },
	{ "TIFF", 4, "MM\0*" },
	{ "BMP", 10, "BM....\0\0\0\0" },
};

static const struct image_type *identify(FILE *file)
{
	char head[HEAD];
	size_t length = fread(head, 1, sizeof(head), file);

	rewind(file);
	for (size_t i = 0; i < ARRAY_SIZE(image_types); i++) {
		const struct image_type *type = &image_types[i];
		size_t at = 0;

		while (at < length && at < type->length &&
		       (type->magic[at] == '.' || type->magic[at] == head[at]))
			at++;
		if (at == type->length)
			return type;
	}
	return NULL;
}

static bool is_named_as_image(const char *path)
{
	const char *dot = strrchr(path, '.');

	return dot && (strcasecmp(dot, ".jpg") == 0 || strcasecmp(dot, ".jpeg") == 0 ||
		       strcasecmp(dot, ".png") == 0);
}

/* A file of no known type that is named as an image is usually a failed download. */
static void refuse_type(struct picture *picture)
{
	bool corrupt = !picture->type && is_named_as_image(picture->path);

	picture->status = corrupt ? PICTURE_INVALID : PICTURE_UNSUPPORTED;
	if (picture->type)
		error_set(&picture->err, "%s is not supported; convert the image to JPEG or PNG",
			  picture->type);
	else
		error_set(&picture->err, "the file is not a JPEG or PNG image");
}

/* Returns NULL with the status set, unless the path is a readable regular file. */
static FILE *open_regular(struct picture *picture)
{
	struct stat about;
	FILE *file = NULL;

	if (stat(picture->path, &about) == 0) {
		if (!S_ISREG(about.st_mode)) {
			refuse_type(picture);
			return NULL;
		}
		picture->file_bytes = (uint64_t)about.st_size;
		file = fopen(picture->path, "rbe");
	}
	if (file)
		return file;
	picture->status = PICTURE_INVALID;
	error_set(&picture->err, "%s", strerror(errno));
	return NULL;
}

void picture_read(struct picture *picture)
{
	struct decoder decoder = { .picture = picture, .file = open_regular(picture) };
	const struct image_type *type;

	if (!decoder.file)
		return;
	type = identify(decoder.file);
	picture->type = type ? type->name : NULL;
	picture->status = PICTURE_READ;
	if (!type || !type->decode)
		refuse_type(picture);
	else if (type->decode(&decoder) < 0)
		picture->status = PICTURE_INVALID;
	decoder_release(&decoder);
	fclose(decoder.file);
}

static void read_shared(void *arg, size_t i, size_t member)
{
	struct picture *pictures = arg;

	(void)member;
	pictures[i].shares_memory = true;
	picture_read(&pictures[i]);
}

void picture_read_all(struct picture *pictures, size_t count, struct thread_pool *pool)
{
	thread_pool_run(pool, count, read_shared, pictures);
	for (size_t i = 0; i < count; i++) {
		pictures[i].shares_memory = false;
		if (pictures[i].status == PICTURE_DEFERRED)
			picture_read(&pictures[i]);
	}
}

size_t picture_batch_size(const struct picture_params *params, const struct thread_pool *pool)
{
	size_t threads = thread_pool_threads(pool);
	size_t each = BATCH_BYTES / picture_bytes(params) / threads + 1;

	return threads * (each < MOST_PER_THREAD ? each : MOST_PER_THREAD);
}
