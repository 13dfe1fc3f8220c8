/* Collects the files that a run needs on its hosts. */
#define _GNU_SOURCE /* F_OFD_SETLK */
#include "lib/provision/upload/provision_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/rundir/inputs.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/program.h"

/* A pin is a read lock on one byte of the root directory, at an offset taken from the digest. All
 * processes of this machine see it, it needs no file, and it ends with its process. */
static struct flock pin_of(const char *digest, short type)
{
	unsigned long long offset = 0;

	sscanf(digest, "%15llx", &offset);
	return (struct flock){ .l_type = type, .l_start = (off_t)offset, .l_len = 1 };
}

static int open_pins(void)
{
	return open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Marks a digest as used by this process, until `files` is released. */
static void pin_digest(struct provision_files *files, const char *digest)
{
	struct flock pin = pin_of(digest, F_RDLCK);

	if (files->pins <= 0)
		files->pins = open_pins();
	fcntl(files->pins, F_OFD_SETLK, &pin);
}

bool provision_is_pinned(const char *digest)
{
	struct flock pin = pin_of(digest, F_WRLCK);
	SCOPED(file_close) int fd = open_pins();

	return fcntl(fd, F_OFD_GETLK, &pin) < 0 || pin.l_type != F_UNLCK;
}

static void push(struct provision_files *files, const struct provision_file *file)
{
	files->entries = xrealloc(files->entries, files->count + 1, sizeof(*files->entries));
	files->entries[files->count++] = *file;
	if (file->digest[0] && (files->programs || file->content.length))
		pin_digest(files, file->digest);
}

void provision_add_part(struct provision_files *files, const char *path, struct buf *part)
{
	struct provision_file file = { .path = xstrdup(path),
				       .bytes = part->length,
				       .content = *part };

	digest_bytes(file.digest, part->data, part->length);
	*part = (struct buf){ 0 };
	push(files, &file);
}

int provision_add_large(struct provision_files *files, const char *path, const char *name,
			struct error *err)
{
	struct provision_file file = { 0 };
	struct file_stamp stamp;

	if (digest_cached(file.digest, &stamp, path, err) < 0)
		return -1;
	file.path = xstrdup(path);
	file.input = xasprintf(SNAPSHOT_INPUT "%s", name);
	file.bytes = stamp.bytes;
	push(files, &file);
	return 0;
}

int provision_add_pack(struct provision_files *files, const char *path, struct pack *pack,
		       struct error *err)
{
	struct provision_file file = { .bytes = pack->bytes, .pack = *pack };

	if (pack_digest_cached(file.digest, pack, err) < 0)
		return -1;
	file.path = xstrdup(path);
	file.input = xstrdup(SNAPSHOT_INPUT);
	*pack = (struct pack){ 0 };
	push(files, &file);
	return 0;
}

void provision_list(struct provision_files *files, const char *name, enum secrecy secrecy)
{
	ARRAY_APPEND(files->listed, files->listed_count,
		     (struct listed_file){ xstrdup(name), secrecy });
}

/* Hosts get the program without debug information. */
static int add_program(struct provision_files *files, bool travel, struct error *err)
{
	struct buf program = { 0 };

	if (!travel)
		return provision_add_file(files, "/proc/self/exe", false, err);
	if (program_read(&program, err) < 0) {
		buf_release(&program);
		return -1;
	}
	provision_add_part(files, "/proc/self/exe", &program);
	files->programs = xcalloc(1, sizeof(*files->programs));
	return 0;
}

static bool provision_has(const struct provision_files *files, const char *path)
{
	for (size_t i = 1; i < files->count; i++)
		if (strcmp(files->entries[i].path, path) == 0)
			return true;
	return false;
}

const char *provision_file_source(const struct provision_file *file)
{
	return file->prepared ? file->prepared->path : file->path;
}

int provision_add_input(struct provision_files *files, const struct input_file *input,
			struct cache_file *prepared, struct error *err)
{
	struct provision_file file = { .bytes = input->bytes, .prepared = prepared };
	struct file_stamp stamp;

	memcpy(file.digest, input->digest, sizeof(file.digest));
	memcpy(file.local_digest, input->digest, sizeof(file.local_digest));
	if (provision_has(files, input->path)) {
		cache_file_close(prepared);
		return 0;
	}
	if (prepared && digest_cached(file.digest, &stamp, prepared->path, err) < 0) {
		cache_file_close(prepared);
		return -1;
	}
	if (prepared)
		file.bytes = prepared->length;
	if (prepared && !prepared->anonymous) /* its mapping keeps it from being evicted */
		file_close(&prepared->fd);
	file.path = xstrdup(input->path);
	push(files, &file);
	return 0;
}

int provision_add_file(struct provision_files *files, const char *path, bool travel,
		       struct error *err)
{
	struct provision_file file = { 0 };

	if (!folder_is(path) && file_size(&file.bytes, path, err) < 0)
		return -1;
	if (access(path, R_OK) < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (provision_has(files, path))
		return 0;
	if (travel && digest_prefix(file.digest, path, file.bytes, err) < 0)
		return -1;
	file.path = xstrdup(path);
	push(files, &file);
	return 0;
}

int provision_collect(struct provision_files *out, bool travel, struct error *err)
{
	struct provision_files files = { .sources = upload_sources_new() };

	if (add_program(&files, travel, err) < 0) {
		provision_files_release(&files);
		return -1;
	}
	if (files.programs)
		provision_programs_find(files.programs, files.entries->path,
					&files.entries->content, files.entries->digest);
	*out = files;
	return 0;
}

void provision_files_release(struct provision_files *files)
{
	for (size_t i = 0; i < files->count; i++) {
		free(files->entries[i].path);
		free(files->entries[i].input);
		buf_release(&files->entries[i].content);
		pack_release(&files->entries[i].pack);
		cache_file_close(files->entries[i].prepared);
	}
	free(files->entries);
	free(files->schema);
	free(files->store);
	if (files->programs)
		provision_programs_release(files->programs);
	free(files->programs);
	workdir_release(&files->workdir);
	environment_release(&files->environment);
	secret_files_release(&files->secrets);
	for (size_t i = 0; i < files->listed_count; i++)
		free(files->listed[i].name);
	free(files->listed);
	upload_sources_free(files->sources);
	routes_free(files->routes);
	if (files->pins > 0)
		close(files->pins);
	*files = (struct provision_files){ 0 };
}
