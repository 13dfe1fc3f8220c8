/* The source's side of a round: pins a generation, and sends the files that the copy wants. */
#include "cmd/unattended/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/provision/backup/catalog.h"
#include "lib/system/file.h"

enum { LISTINGS = 100, SILENT_BYTES = 1 << 26 };

/* Keeps a file that may be replaced faster than a slow link carries it. Returns false if it has
 * vanished. After any other failure, the file is sent from its usual path. */
static bool pin(const struct mirror *mirror, const struct output_file *file)
{
	SCOPED_FREE char *path = path_join(mirror->root, file->name);
	SCOPED_FREE char *pinned = mirror_version(mirror->root, mirror->pins, file);
	SCOPED_FREE char *dir = path_parent(pinned);

	mkdir(dir, 0700);
	return mirror_is_live(file->name) || link(path, pinned) == 0 || file->flags ||
	       file_exists(path);
}

/* Pins only the files that the copy may lack. Returns 1 if one has vanished, as checkpoints are
 * pruned without the lock. */
static int list_generation(struct mirror *mirror, struct output_files *out, struct error *err)
{
	int status;

	output_files_release(out);
	status = mirror_list(mirror, out, err);
	output_files_update(out, &mirror->omitted);
	output_files_omit(out, OUTPUT_LINK);
	for (size_t i = 0; i < out->count && status == 0; i++) {
		const struct output_file *file = &out->entries[i];

		if (!output_file_same(file, output_files_find(&mirror->sent, file->name)) &&
		    !pin(mirror, file))
			status = 1;
	}
	return status;
}

/* Once the writer of a store has ended, its interrupted commit is finished here. */
static int send_listing(struct mirror *mirror, struct output_files *listed, struct error *err)
{
	int status = mirror_commit(mirror->root, err) < 0 ? -1 : 1;
	int lock = mirror_lock(mirror->root, mirror->is_final ? LOCK_EX : LOCK_SH);
	SCOPED_BUF struct buf end = { 0 };

	if (mirror->is_final)
		catalog_has_outputs(mirror->root, true);
	for (int tries = 0; status > 0 && tries < LISTINGS; tries++)
		status = list_generation(mirror, listed, err);
	wire_put_u8(&end, !catalog_has_outputs(mirror->root, false));
	file_close(&lock);
	return status < 0 ? -1 : output_send_list(&mirror->stream, listed, OUTPUT_END, &end, err);
}

static int open_pinned(const struct mirror *mirror, const struct output_file *file)
{
	SCOPED_FREE char *pinned = mirror_version(mirror->root, mirror->pins, file);
	int fd = open(pinned, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

	return fd < 0 ? output_open(mirror->root, file->name) : fd;
}

/* Adds the file of a WANT to `wanted`, and its offset to `offsets`. */
static void take_want(struct mirror *mirror, struct output_files *wanted, struct buf *offsets)
{
	struct wire *wire = &mirror->stream.payload;
	SCOPED_FREE char *name = wire_get_text(wire), *theirs = wire_get_text(wire);
	struct output_file file = { .name = name };
	uint64_t offset = wire_get_u64(wire);
	char ours[DIGEST_HEX];
	SCOPED(file_close) int fd = -1;

	file.size = wire_get_u64(wire);
	file.modified_ns = wire_get_u64(wire);
	if (!output_matches_any(&mirror->patterns, name))
		return;
	fd = open_pinned(mirror, &file);
	mirror_digest_tail(ours, fd, offset);
	output_files_add(wanted, &file);
	wire_put_u64(offsets, strcmp(ours, theirs) ? 0 : offset);
}

/* Sends the bytes from `offset`, but also hashes the earlier ones unless the file grows. */
static int send_bytes(struct output_stream *stream, const struct output_file *file, int fd,
		      uint64_t offset, struct error *err)
{
	struct digest *digest = digest_begin();
	SCOPED_BUF struct buf bytes = { 0 };
	char hex[DIGEST_HEX];
	int status = 0;

	for (uint64_t at = mirror_grows(file->name) ? offset : 0; status == 0 && at < file->size;) {
		size_t length = numbers_min((at < offset ? offset : file->size) - at, BLOCK_BYTES);

		if (pread(fd, buf_reserve(&bytes, BLOCK_BYTES), length, (off_t)at) !=
		    (ssize_t)length)
			status = error_set(err, "cannot read '%s'", file->name);
		else if (at >= offset)
			status = output_send(stream, OUTPUT_DATA,
					     &(struct buf){ .data = bytes.data, .length = length },
					     err);
		else if (at % SILENT_BYTES == 0)
			status = output_send(stream, OUTPUT_END, NULL, err);
		digest_add(digest, bytes.data, length);
		at += length;
	}
	digest_end(digest, hex);
	wire_put_text(&bytes, "");
	wire_put_text(&bytes, hex);
	return status < 0 ? -1 : output_send(stream, OUTPUT_FINISH, &bytes, err);
}

static int send_link(struct mirror *mirror, const struct output_file *file, char *target,
		     struct error *err)
{
	SCOPED_BUF struct buf header = { 0 };

	output_file_put(&header, file);
	if (output_send(&mirror->stream, OUTPUT_FILE, &header, err) < 0 ||
	    output_send(&mirror->stream, OUTPUT_DATA,
			&(struct buf){ .data = target, .length = strlen(target) }, err) < 0)
		return -1;
	return output_send(&mirror->stream, OUTPUT_FINISH, NULL, err);
}

/* Returns 1 if that version has vanished. */
static int send_one(struct mirror *mirror, const struct output_file *file, uint64_t offset,
		    struct error *err)
{
	SCOPED_FREE char *pinned = mirror_version(mirror->root, mirror->pins, file);
	SCOPED_FREE char *current = output_link_target(mirror->root, file->name);
	struct output_file now = *file;
	SCOPED_BUF struct buf header = { 0 };
	char target[PATH_MAX] = "";
	int fd, status = 1;
	struct stat about;

	if (readlink(pinned, target, PATH_MAX - 1) > 0 && output_link_is_inner(file->name, target))
		return send_link(mirror, file, target, err);
	if ((fd = open_pinned(mirror, file)) < 0 && errno == EACCES)
		return error_set(err, "cannot read '%s': %s", file->name, strerror(errno));
	if (fstat(fd, &about) < 0)
		return current ? send_link(mirror, file, current, err) : 1;
	output_file_describe(&now, &about);
	if (file_exists(pinned)) /* a newer link to the same contents may have changed the time */
		now.modified_ns = file->modified_ns;
	output_file_put(&header, &now);
	wire_put_u64(&header, offset);
	if (mirror_is_live(file->name) || output_file_same(&now, file))
		status = output_send(&mirror->stream, OUTPUT_FILE, &header, err);
	if (status == 0)
		status = send_bytes(&mirror->stream, &now, fd, offset, err);
	file_close(&fd);
	return status;
}

int mirror_send(struct mirror *mirror, struct error *err)
{
	SCOPED(output_files_release) struct output_files listed = { 0 }, wanted = { 0 };
	SCOPED_BUF struct buf offsets = { 0 };
	int type = send_listing(mirror, &listed, err);
	struct wire wire;

	output_files_release(&mirror->sent);
	while (type >= 0 && (type = output_receive(&mirror->stream, err)) == OUTPUT_WANT)
		take_want(mirror, &wanted, &offsets);
	if (type < 0)
		return -1;
	mirror_keep(mirror->root, mirror->pins, &wanted);
	wire = wire_reader(buf_text(&offsets), offsets.length);
	for (size_t i = 0; i < wanted.count; i++) {
		if ((type = send_one(mirror, &wanted.entries[i], wire_get_u64(&wire), err)) < 0)
			return -1;
		if (type > 0)
			output_files_release(&listed);
	}
	if (!wire_get_u8(&mirror->stream.payload))
		mirror->sent = output_files_copy(&listed);
	return output_send(&mirror->stream, OUTPUT_END, NULL, err);
}

void mirror_unpin(const struct mirror *mirror)
{
	mirror_keep(mirror->root, mirror->pins, &(struct output_files){ 0 });
}
