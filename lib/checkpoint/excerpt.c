/* Reads parts of a safetensors file piece by piece. */
#include "lib/checkpoint/excerpt.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/checkpoint/selection.h"
#include "lib/system/file.h"

struct source {
	char *path;
	size_t data; /* offset of the arrays */
	struct safetensors file;
};

struct excerpt {
	struct source *sources;
	size_t count;
	struct buf head; /* empty once it has been read */
	size_t size;
	struct safetensors file; /* as `head` describes it */
	struct selection selection;
	size_t item, done; /* current item, and its elements that have been read */
};

static int open_source(const struct source *source, struct error *err)
{
	int fd = open(source->path, O_RDONLY | O_CLOEXEC);

	return fd < 0 ? error_set(err, "cannot read '%s': %s", source->path, strerror(errno)) : fd;
}

static int read_at(const struct source *source, int fd, size_t offset, void *to, size_t length,
		   struct error *err)
{
	for (size_t done = 0; done < length;) {
		ssize_t got = pread(fd, (char *)to + done, length - done, (off_t)(offset + done));

		if (got < 0)
			return error_set(err, "cannot read '%s': %s", source->path,
					 strerror(errno));
		if (got == 0)
			return error_set(err, "'%s' is truncated", source->path);
		done += (size_t)got;
	}
	return 0;
}

/* Leaves the file's header and size in the excerpt. */
static int add_source(struct excerpt *excerpt, const char *path, struct error *err)
{
	struct buf *head = &excerpt->head;
	struct source *source;
	uint64_t size, length;
	SCOPED(file_close) int fd = -1;

	excerpt->sources = xgrow(excerpt->sources, excerpt->count, sizeof(*excerpt->sources));
	source = &excerpt->sources[excerpt->count++];
	*source = (struct source){ .path = xstrdup(path) };
	if (file_size(&size, path, err) < 0 || (fd = open_source(source, err)) < 0)
		return -1;
	excerpt->size = size;
	head->length = 0;
	if (read_at(source, fd, 0, &length, sizeof(length), err) < 0)
		return -1;
	source->data = numbers_min(safetensors_header_length(&length, sizeof(length)), size);
	if (read_at(source, fd, 0, buf_reserve(head, source->data), source->data, err) < 0)
		return -1;
	head->length = source->data;
	if (safetensors_read_header(&source->file, head->data, head->length, size, err) < 0)
		return error_prefix(err, "'%s'", path);
	return 0;
}

static struct selection_item all_of(const struct safetensor *array)
{
	size_t count = array->count;

	return (struct selection_item){ .name = array->name,
					.whole = count,
					.ranges = { .length = count, .stride = count, .count = 1 },
					.count = count };
}

/* Frees the excerpt unless `status` is 0. */
static struct excerpt *select_items(struct excerpt *excerpt, const struct json *selection,
				    int status, struct error *err)
{
	if (status < 0 || (excerpt->size &&
			   safetensors_read_header(&excerpt->file, excerpt->head.data,
						   excerpt->head.length, excerpt->size, err) < 0)) {
		excerpt_free(excerpt);
		return NULL;
	}
	selection_from_json(&excerpt->selection, selection);
	for (size_t i = 0; i < excerpt->file.count && !selection; i++) {
		struct selection_item item = all_of(&excerpt->file.entries[i]);

		selection_add(&excerpt->selection, item.name, &item);
	}
	return excerpt;
}

struct excerpt *excerpt_open(const char *path, const struct json *selection, struct error *err)
{
	struct excerpt *excerpt = xcalloc(1, sizeof(*excerpt));

	return select_items(excerpt, selection, add_source(excerpt, path, err), err);
}

/* Returns 1 and the first array of that name, or 0 if no file has one. */
static int find_terms(const struct excerpt *excerpt, const char *name, struct safetensor *sum,
		      struct error *err)
{
	struct selection_item all = { 0 };

	for (size_t i = 0; i < excerpt->count; i++) {
		const struct source *source = &excerpt->sources[i];
		const struct safetensor *array = safetensors_find(&source->file, name);

		if (array && !all.name) {
			*sum = *array;
			all = all_of(array);
		}
		if (array && !selection_find(&source->file, &all))
			return error_set(err,
					 "'%s': array '%s' has %zu elements of type %s, but the "
					 "checkpoint needs %zu of type F32",
					 source->path, name, array->count, safetensor_type(array),
					 sum->count);
	}
	return all.name != NULL;
}

struct excerpt *excerpt_open_sums(char *const *paths, size_t count, const struct json *selection,
				  struct error *err)
{
	static const char *const residuals[] = { CHECKPOINT_RESIDUALS };
	struct excerpt *excerpt = xcalloc(1, sizeof(*excerpt));
	struct safetensor sums[ARRAY_SIZE(residuals)];
	size_t found = 0;
	int status = 0;

	for (size_t i = 0; i < count && status == 0; i++)
		status = add_source(excerpt, paths[i], err);
	for (size_t i = 0; i < ARRAY_SIZE(residuals) && status >= 0; i++) {
		status = find_terms(excerpt, residuals[i], &sums[found], err);
		found += status > 0;
	}
	excerpt->size = excerpt->head.length = 0;
	if (found) {
		excerpt->size = safetensors_header(&excerpt->head, sums, found, NULL);
		excerpt->size += excerpt->head.length;
	}
	return select_items(excerpt, selection, status, err);
}

size_t excerpt_file_size(const struct excerpt *excerpt)
{
	return excerpt->size;
}

static int read_ranges(const struct source *source, const struct safetensor *array,
		       const struct placement_ranges *ranges, float *to, struct error *err)
{
	size_t start = source->data + array->start;
	int fd = open_source(source, err), status = fd < 0 ? -1 : 0;

	for (size_t i = 0; i < ranges->count && status == 0; i++)
		status = read_at(source, fd,
				 start + (ranges->first + i * ranges->stride) * sizeof(*to),
				 to + i * ranges->length, ranges->length * sizeof(*to), err);
	file_close(&fd);
	return status;
}

/* Appends the sum over the sources. The first term is copied, as some arrays hold raw bytes. */
static int read_sum(const struct excerpt *excerpt, const char *name,
		    const struct placement_ranges *ranges, struct buf *out, struct error *err)
{
	size_t count = ranges->count * ranges->length, terms = 0;
	float *sum = xcalloc(2 * count, sizeof(*sum)), *term = sum + count;
	int status = 0;

	for (size_t i = 0; i < excerpt->count && status == 0; i++) {
		const struct source *source = &excerpt->sources[i];
		const struct safetensor *array = safetensors_find(&source->file, name);

		if (!array)
			continue;
		status = read_ranges(source, array, ranges, terms ? term : sum, err);
		for (size_t k = 0; k < count && terms; k++)
			sum[k] += term[k];
		terms++;
	}
	buf_add(out, sum, count * sizeof(*sum));
	free(sum);
	return status;
}

int excerpt_read(struct excerpt *excerpt, size_t most, struct buf *out, struct error *err)
{
	size_t end = out->length + most;

	buf_add(out, excerpt->head.data, excerpt->head.length);
	buf_release(&excerpt->head);
	while (out->length + sizeof(float) <= end && excerpt->item < excerpt->selection.count) {
		const struct selection_item *item = &excerpt->selection.items[excerpt->item];
		struct placement_ranges next;

		if (excerpt->done == item->count || !selection_find(&excerpt->file, item)) {
			excerpt->item++;
			excerpt->done = 0;
			continue;
		}
		next = selection_next(item, excerpt->done, (end - out->length) / sizeof(float));
		if (read_sum(excerpt, item->name, &next, out, err) < 0)
			return -1;
		excerpt->done += next.count * next.length;
	}
	return 0;
}

void excerpt_free(struct excerpt *excerpt)
{
	if (!excerpt)
		return;
	for (size_t i = 0; i < excerpt->count; i++) {
		free(excerpt->sources[i].path);
		safetensors_release(&excerpt->sources[i].file);
	}
	free(excerpt->sources);
	buf_release(&excerpt->head);
	safetensors_release(&excerpt->file);
	selection_release(&excerpt->selection);
	free(excerpt);
}
