/* Determines whether a program has finished writing its output files. */
#define _GNU_SOURCE /* memmem, strsep */
#include "runtime/agent/output_state.h"

#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"
#include "lib/protocol/output_files.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

#define RECENT_S 10.0 /* longer than a run takes to notice that a rank has died */

enum { ZIP_END = 22, ZIP_COMMENT = 65535, HEADER_MOST = 100 << 20 };

/* The mode of a descriptor's link in /proc shows how the file was opened. */
static void mark_open(struct output_files *files, const char *root)
{
	char *real = realpath(root, NULL), target[PATH_MAX];
	size_t length = real ? strlen(real) : 0;
	glob_t links = { 0 };

	if (real && files->count)
		glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &links);
	for (size_t i = 0; real && i < links.gl_pathc; i++) {
		ssize_t got = readlink(links.gl_pathv[i], target, sizeof(target) - 1);
		struct output_file *file;
		struct stat about;

		if (got <= (ssize_t)length || memcmp(target, real, length) || target[length] != '/')
			continue;
		target[got] = '\0';
		file = output_files_find(files, target + length + 1);
		if (file && lstat(links.gl_pathv[i], &about) == 0 && about.st_mode & S_IWUSR)
			file->flags |= OUTPUT_OPEN;
	}
	globfree(&links);
	free(real);
}

static void mark_received(struct output_files *files, const char *root)
{
	SCOPED_FREE char *path = path_join(root, OUTPUT_RECEIVED_LIST);
	SCOPED_BUF struct buf list = { 0 };

	file_read(&list, path, SIZE_MAX / 2, IGNORE_ERROR);
	for (char *rest = list.data, *name; (name = strsep(&rest, "\n"));) {
		const char *time = strsep(&name, " ");
		struct output_file *file = name ? output_files_find(files, name) : NULL;
		uint64_t modified_ns;

		if (file && units_count(&modified_ns, time, IGNORE_ERROR) == 0)
			file->flags |= OUTPUT_SHARED |
				       (file->modified_ns == modified_ns ? OUTPUT_RECEIVED : 0);
	}
}

/* torch.save and numpy.savez write ZIP archives, whose last record has a signature. */
static uint32_t check_zip(int fd, uint64_t size)
{
	size_t length = numbers_min(size, ZIP_END + ZIP_COMMENT);
	char start[4], *tail;
	bool complete;

	if (pread(fd, start, sizeof(start), 0) != sizeof(start) || memcmp(start, "PK\3\4", 4) != 0)
		return 0;
	tail = xmalloc(length);
	complete = length > ZIP_END &&
		   pread(fd, tail, length, (off_t)(size - length)) == (ssize_t)length &&
		   memmem(tail, length - ZIP_END + 4, "PK\5\6", 4);
	free(tail);
	return complete ? OUTPUT_COMPLETE : OUTPUT_TRUNCATED;
}

/* The header of a safetensors file gives the offsets of all its tensors. */
static uint32_t check_safetensors(int fd, uint64_t size)
{
	char start[8] = { 0 };
	SCOPED_FREE char *text = NULL;
	struct wire wire = wire_reader(start, sizeof(start));
	uint64_t length = pread(fd, start, sizeof(start), 0) < 0 ? 0 : wire_get_u64(&wire);
	SCOPED_JSON struct json *header = NULL;
	uint32_t state;

	if (length > HEADER_MOST)
		return 0;
	if (sizeof(start) + length > size)
		return OUTPUT_TRUNCATED;
	text = xmalloc(length + 1);
	if (pread(fd, text, length, sizeof(start)) == (ssize_t)length)
		header = json_parse(text, length, IGNORE_ERROR);
	state = header ? OUTPUT_COMPLETE : 0;
	for (size_t i = 0; header && i < json_size(header); i++) {
		const struct json *offsets = json_get(json_at(header, i), "data_offsets");

		if (offsets && json_count(json_at(offsets, 1), 0) > size - sizeof(start) - length)
			state = OUTPUT_TRUNCATED;
	}
	return state;
}

static uint32_t check_format(const char *root, const struct output_file *file)
{
	static const char *const zips[] = { "*.bin", "*.ckpt", "*.npz", "*.pt",
					    "*.pth", "*.tar",  "*.zip", NULL };
	bool is_zip = path_matches(file->name, zips, 0);
	bool is_known = is_zip || path_has_suffix(file->name, ".safetensors");
	SCOPED(file_close) int fd = is_known ? output_open(root, file->name) : -1;

	if (fd < 0)
		return 0;
	if (file->size == 0)
		return OUTPUT_TRUNCATED;
	return is_zip ? check_zip(fd, file->size) : check_safetensors(fd, file->size);
}

void output_state_find(struct output_files *files, const char *root, uint64_t since_ns)
{
	mark_open(files, root);
	mark_received(files, root);
	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];

		if (file->modified_ns >= since_ns)
			file->flags |= check_format(root, file);
		if ((double)file->modified_ns * 1e-9 > clock_wall() - RECENT_S)
			file->flags |= OUTPUT_RECENT;
	}
}
