/* Brings the objects of a backup to this machine. */
#include "lib/provision/backup/backup_home.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup_survey.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"

enum { BULK_BYTES = 16 << 10 };

struct fetch {
	struct backup *backup;
	struct output_files *wanted; /* [count]; `modified_ns` is the number of bytes held */
	uint64_t *bytes;	     /* [count] */
};

/* Returns 1 if the host's object is damaged. A partial file stays after other failures. */
static int receive_object(struct output_stream *stream, const char *store,
			  const struct output_file *file, struct error *err)
{
	SCOPED_FREE char *path = backup_store_object(store, file->digest);
	SCOPED_FREE char *partial = xasprintf("%s.part", path);
	int fd = open(partial, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	struct digest *sum = digest_begin();
	int status = fd < 0 ? output_write_error(partial, err)
			    : output_receive_bytes(stream, fd, sum, err);
	char digest[DIGEST_HEX];

	digest_end(sum, digest);
	if (status == 0 && fdatasync(fd) < 0)
		status = output_write_error(partial, err);
	file_close(&fd);
	if (status != 0 || (file->modified_ns && digest_file(digest, partial, err) < 0))
		return error_prefix(err, "cannot copy '%s'", file->name);
	if (strcmp(digest, file->digest) == 0)
		return rename(partial, path) < 0 ? output_write_error(path, err) : 0;
	unlink(partial);
	error_set(err, "checksum mismatch in the copy of '%s'", file->name);
	return file->modified_ns ? -1 : 1;
}

static int fetch_from(void *arg, size_t i, struct error *err)
{
	const struct fetch *fetch = arg;
	struct backup *backup = fetch->backup;
	const struct output_files *wanted = &fetch->wanted[i];
	struct output_client client = backup_client(backup, &backup->hosts[i]);
	struct output_file object = { 0 };
	int status;

	if (!wanted->count)
		return 0;
	client.is_bulk = fetch->bytes[i] >= BULK_BYTES;
	if (!backup->far.is_moving) /* before an attempt */
		client.stop = stop_flag();
	client.received = &backup->received;
	status = output_client_open(&client, err);
	if (status == 0)
		status = output_send_list(&client.stream, wanted, OUTPUT_WANT, NULL, err);
	for (size_t k = 0; k < wanted->count && status == 0; k++) {
		object.name = wanted->entries[k].digest;
		status = receive_object(&client.stream, backup->catalog.store, &wanted->entries[k],
					err);
	}
	output_client_close(&client);
	if (status > 0)
		output_client_call(&client, OUTPUT_STOCK, &(struct output_files){ &object, 1 },
				   NULL, IGNORE_ERROR);
	output_client_close(&client);
	return status ? error_prefix(err, "%s", backup->hosts[i].session.host->name) : 0;
}

/* A coordinator's own objects need no second copy, unless the program may write to them. */
static bool link_own(const struct backup *backup, const struct output_file *file, const char *path)
{
	for (size_t i = 0; backup->env.coordinator && i < backup->count; i++) {
		const struct host_session *session = &backup->hosts[i].session;
		SCOPED_FREE char *object = backup_store_object(session->cache_dir, file->digest);
		struct stat about;

		if (strcmp(session->host->name, backup->env.coordinator) == 0)
			return stat(object, &about) == 0 &&
			       (about.st_nlink == 1 || backup->finishes) && link(object, path) == 0;
	}
	return false;
}

/* Makes an object from a committed file with the same contents. */
static int copy_committed(const char *store, struct output_file file, const char *from,
			  struct error *err)
{
	SCOPED_FREE char *path = backup_store_object(store, file.digest);
	char target[PATH_MAX];
	ssize_t length = readlink(from, target, sizeof(target));
	SCOPED(file_close) int fd = length < 0 ? open(from, O_RDONLY | O_CLOEXEC) : -1;

	return length < 0 ? backup_store_copy(store, fd, &file, err)
			  : file_write(path, target, (size_t)length, err);
}

/* The holders share the work. The last is usually the second host, which spares rank 0's link. */
static int choose_source(struct fetch *fetch, struct output_file file, struct error *err)
{
	struct backup *backup = fetch->backup;
	SCOPED_FREE char *path = backup_store_object(backup->catalog.store, file.digest);
	SCOPED_FREE char *partial = xasprintf("%s.part", path);
	SCOPED_FREE char *own = xstrdup(json_get_text_or(backup->here, file.digest, ""));
	size_t source = 0;
	int status;

	if (file_exists(path) || link_own(backup, &file, path))
		return 0;
	if (own[0]) {
		pthread_mutex_unlock(&backup->lock);
		status = copy_committed(backup->catalog.store, file, own, err);
		pthread_mutex_lock(&backup->lock);
		return status;
	}
	if (!backup_holders(backup, &file, &source))
		return error_set(err, "no reachable host has '%s'", file.name);
	for (size_t i = source; i-- > 0 && file.size >= BULK_BYTES;)
		if (backup_host_has(&backup->hosts[i], &file) &&
		    fetch->bytes[i] < fetch->bytes[source])
			source = i;
	fetch->bytes[source] += file.size;
	file.modified_ns = 0;
	file_size(&file.modified_ns, partial, IGNORE_ERROR);
	backup->received += file.modified_ns;
	backup->expected += file.size;
	output_files_add(&fetch->wanted[source], &file);
	return 0;
}

int backup_fetch(struct backup *backup, const struct output_files *files, struct error *err)
{
	SCOPED_FREE struct output_files *wanted = xcalloc(backup->count, sizeof(*wanted));
	SCOPED_JSON struct json *seen = json_object_new();
	SCOPED_FREE uint64_t *bytes = xcalloc(backup->count, sizeof(*bytes));
	struct fetch fetch = { backup, wanted, bytes };
	int status = 0;

	if (catalog_check(&backup->catalog, err) < 0 ||
	    backup_store_create(backup->catalog.store, err) < 0)
		return -1;
	backup->received = backup->expected = 0;
	for (size_t i = 0; i < files->count && status == 0; i++) {
		if (!json_get(seen, files->entries[i].digest))
			status = choose_source(&fetch, files->entries[i], err);
		json_add_bool(seen, files->entries[i].digest, true);
	}
	pthread_mutex_unlock(&backup->lock);
	if (status == 0)
		status =
			fanout_all(backup->count, backup->env.width, fetch_from, &fetch, NULL, err);
	pthread_mutex_lock(&backup->lock);
	for (size_t i = 0; i < backup->count; i++)
		output_files_release(&wanted[i]);
	return status;
}

/* Postpones the optional files while others are missing, and then takes one checkpoint at a time.
 * Those that are here stay, with the rest of their checkpoint. */
static void postpone(struct output_files *files)
{
	const char *next = NULL;
	bool is_urgent = false;

	for (size_t i = 0; i < files->count; i++)
		is_urgent |= !(files->entries[i].flags &
			       (BACKUP_OPTIONAL | OUTPUT_SHARES | OUTPUT_LOOSE));
	for (struct output_file *file = files->entries; file < files->entries + files->count;
	     file++) {
		if (!(file->flags & BACKUP_OPTIONAL) || file->flags & OUTPUT_SHARES)
			continue;
		if (!next && !is_urgent && !(file->flags & BACKUP_NEAR))
			next = file->name;
		else if (!next || file->flags & BACKUP_NEAR ||
			 !output_same_checkpoint(file->name, next))
			file->flags |= OUTPUT_GONE;
	}
	output_files_omit(files, OUTPUT_GONE);
}

int backup_copy_home(struct backup *backup, struct output_files *files, struct error *err)
{
	SCOPED(output_files_release) struct output_files missing = { 0 };
	struct catalog *catalog = &backup->catalog;
	int status;

	if (!backup->brings_all)
		postpone(files);
	missing = output_files_copy(files);
	output_files_omit(&missing, OUTPUT_SHARES);
	if (!missing.count && files->count == catalog->home.count)
		return 0;
	if (backup_fetch(backup, &missing, err) < 0)
		return -1;
	pthread_mutex_unlock(&backup->lock);
	status = catalog_stage(catalog, files, err);
	pthread_mutex_lock(&backup->lock);
	if (status < 0 || catalog_commit(catalog, files, err) < 0)
		return -1;
	for (size_t i = 0; i < missing.count; i++)
		backup_store_drop(catalog->store, missing.entries[i].digest);
	pthread_mutex_unlock(&backup->lock);
	if (backup->env.arrived)
		backup->env.arrived(backup->env.arg);
	pthread_mutex_lock(&backup->lock);
	return 1;
}
