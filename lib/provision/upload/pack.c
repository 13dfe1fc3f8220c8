/* An archive of small files that is never stored on this machine. */
#include "lib/provision/upload/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"

enum { READ_BYTES = 1 << 20 };

static void put_head(struct buf *head, const struct pack_file *file)
{
	snapshot_put_head(head, &(struct snapshot_entry){
					.name = file->name,
					.kind = file->executable ? SNAPSHOT_PROGRAM : SNAPSHOT_FILE,
					.length = file->stamp.bytes });
}

void pack_add(struct pack *pack, const struct pack_file *file)
{
	SCOPED_BUF struct buf head = { 0 };
	struct pack_file copy = *file;

	put_head(&head, file);
	copy.path = xstrdup(file->path);
	copy.name = xstrdup(file->name);
	copy.end = pack->bytes += head.length + file->stamp.bytes;
	ARRAY_APPEND(pack->files, pack->count, copy);
}

/* `offset` counts from the start of the file's entry. */
static int read_entry(const struct pack_file *file, uint64_t offset, char *out, size_t length,
		      struct error *err)
{
	SCOPED_BUF struct buf head = { 0 };
	size_t done = 0;
	ssize_t got;
	SCOPED(file_close) int fd = -1;

	put_head(&head, file);
	if (offset < head.length) {
		done = numbers_min(length, head.length - offset);
		memcpy(out, head.data + offset, done);
	}
	if (done == length)
		return 0;
	fd = open(file->path, O_RDONLY | O_CLOEXEC);
	got = fd < 0 ? -1
		     : pread(fd, out + done, length - done, (off_t)(offset + done - head.length));
	if (got < 0)
		return error_set(err, "cannot read '%s': %s", file->path, strerror(errno));
	return (size_t)got == length - done ? 0 : error_set(err, FILE_CHANGED, file->path);
}

int pack_read(const struct pack *pack, uint64_t offset, char *out, size_t length, struct error *err)
{
	uint64_t start = 0, end = offset + length;

	for (const struct pack_file *file = pack->files; offset < end; start = file++->end) {
		size_t part = offset < file->end ? numbers_min(end, file->end) - offset : 0;

		if (part && read_entry(file, offset - start, out, part, err) < 0)
			return -1;
		out += part;
		offset += part;
	}
	return 0;
}

int pack_digest(char hex[DIGEST_HEX], const struct pack *pack, struct error *err)
{
	SCOPED_FREE char *bytes = xmalloc(READ_BYTES);
	struct digest *digest = digest_begin();
	int status = 0;

	for (uint64_t offset = 0; offset < pack->bytes && status == 0; offset += READ_BYTES) {
		size_t length = numbers_min(READ_BYTES, pack->bytes - offset);

		status = pack_read(pack, offset, bytes, length, err);
		if (status == 0)
			digest_add(digest, bytes, length);
	}
	digest_end(digest, hex);
	return status;
}

/* The digest is cached under the inode of the first file. */
int pack_digest_cached(char hex[DIGEST_HEX], const struct pack *pack, struct error *err)
{
	struct file_stamp stamp = { .device = pack->files->stamp.device,
				    .inode = pack->files->stamp.inode };
	struct digest *all = digest_begin();

	for (size_t i = 0; i < pack->count; i++)
		file_stamp_add(&stamp, all, pack->files[i].name, &pack->files[i].stamp);
	file_stamp_end(&stamp, all);
	stamp.bytes += pack->count * PACK_FILE_BYTES;
	if (digest_cache_read(hex, &stamp))
		return 0;
	file_stamp_settle(&stamp);
	if (pack_digest(hex, pack, err) < 0)
		return -1;
	digest_cache_write(hex, &stamp);
	return 0;
}

void pack_release(struct pack *pack)
{
	for (size_t i = 0; i < pack->count; i++) {
		free(pack->files[i].path);
		free(pack->files[i].name);
	}
	free(pack->files);
	*pack = (struct pack){ 0 };
}
