/* A list of file names with their SHA-256 digests, in the format of sha256sum(1). */
#include "lib/system/checksums.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

enum { DIGITS = DIGEST_HEX - 1 };

void checksums_add(struct checksums *list, const char *name, const char digest[DIGEST_HEX])
{
	if (strchr(name, '\n'))
		return;
	list->entries = xgrow(list->entries, list->count, sizeof(*list->entries));
	list->entries[list->count] = (struct checksum){ .name = xstrdup(name) };
	memcpy(list->entries[list->count++].digest, digest, DIGITS);
}

static int checksum_compare(const void *a, const void *b)
{
	return strcmp(((const struct checksum *)a)->name, ((const struct checksum *)b)->name);
}

static int checksum_has_name(const void *name, const void *entry)
{
	return strcmp(name, ((const struct checksum *)entry)->name);
}

void checksums_sort(struct checksums *list)
{
	if (list->count)
		qsort(list->entries, list->count, sizeof(*list->entries), checksum_compare);
}

const char *checksums_find(const struct checksums *list, const char *name)
{
	const struct checksum *found = list->count ? bsearch(name, list->entries, list->count,
							     sizeof(*found), checksum_has_name)
						   : NULL;

	return found ? found->digest : NULL;
}

int checksums_read(struct checksums *out, const char *path, struct error *err)
{
	SCOPED(checksums_release) struct checksums list = { 0 };
	SCOPED_BUF struct buf text = { 0 };

	if (file_read(&text, path, SIZE_MAX / 2, err) < 0)
		return -1;
	for (char *line = text.data, *end; line && *line; line = end + 1) {
		end = strchr(line, '\n');
		if (!end || strspn(line, "0123456789abcdef") != DIGITS ||
		    strncmp(line + DIGITS, "  ", 2) != 0)
			return error_set(err, "%s:%zu: expected a digest and a file name", path,
					 list.count + 1);
		*end = '\0';
		checksums_add(&list, line + DIGITS + 2, line);
	}
	checksums_sort(&list);
	*out = list;
	list = (struct checksums){ 0 };
	return 0;
}

int checksums_write(struct checksums *list, const char *path, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	checksums_sort(list);
	for (size_t i = 0; i < list->count; i++)
		buf_addf(&text, "%s  %s\n", list->entries[i].digest, list->entries[i].name);
	return file_write(path, buf_text(&text), text.length, err);
}

void checksums_release(struct checksums *list)
{
	for (size_t i = 0; i < list->count; i++)
		free(list->entries[i].name);
	free(list->entries);
	*list = (struct checksums){ 0 };
}
