/* Passes the objects of a backup between hosts, as uploads do. */
#include "lib/provision/backup/backup_near.h"

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup_home.h"
#include "lib/provision/backup/backup_survey.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/stop.h"

#define AVOID_S 30.0 /* a host that failed to take a copy */

enum { SMALL_BYTES = 64 << 10 }; /* such files reach this machine as fast as another host */

/* One upload between stores. */
struct spread {
	struct provision_files files; /* the first entry stands for the binary */
	struct json *listed;	      /* their digests */
	struct json **wanted;
	struct upload upload;
};

struct pairs {
	struct backup *backup;
	struct output_files *single; /* [count]: the files that only this host has */
};

static void spread_init(struct spread *spread, struct backup *backup, size_t count)
{
	*spread = (struct spread){ .files.ports = backup->env.files->ports,
				   .listed = json_object_new(),
				   .wanted = xcalloc(count, sizeof(*spread->wanted)) };
	ARRAY_APPEND(spread->files.entries, spread->files.count, (struct provision_file){ 0 });
	for (size_t i = 0; i < count; i++)
		spread->wanted[i] = json_object_new();
	spread->upload = (struct upload){ .sessions = xcalloc(count, sizeof(struct host_session)),
					  .count = count,
					  .files = &spread->files,
					  .width = backup->env.width,
					  .stop = &backup->stop,
					  .status = xcalloc(count, sizeof(int)),
					  .errors = xcalloc(count, sizeof(struct error)),
					  .wanted = spread->wanted };
}

static void spread_want(struct spread *spread, size_t host, const struct output_file *file,
			const char *path)
{
	struct provision_file entry = { .bytes = file->size };

	spread->upload.sessions[host].lacks_data = true;
	json_add_bool(spread->wanted[host], file->digest, true);
	if (json_get(spread->listed, file->digest))
		return;
	json_add_bool(spread->listed, file->digest, true);
	entry.path = xstrdup(path);
	memcpy(entry.digest, file->digest, DIGEST_HEX);
	ARRAY_APPEND(spread->files.entries, spread->files.count, entry);
}

static void spread_release(struct spread *spread)
{
	for (size_t i = 0; i < spread->upload.count; i++)
		json_free(spread->wanted[i]);
	free(spread->wanted);
	json_free(spread->listed);
	free(spread->upload.sessions);
	free(spread->upload.status);
	free(spread->upload.errors);
	provision_files_release(&spread->files);
}

/* Returns the usable host with the fastest link, and among equals the next; `from` if none. */
static size_t choose_second(const struct backup *backup, size_t from)
{
	size_t best = from;
	float fastest = 0;

	for (size_t k = 1; k < backup->count; k++) {
		size_t to = (from + k) % backup->count;
		const struct backup_host *host = &backup->hosts[to];
		float rate = backup->tree.rates[from * backup->count + to];

		if (rate > fastest && clock_now() > host->down_until &&
		    clock_now() > host->full_until) {
			fastest = rate;
			best = to;
		}
	}
	return best;
}

static int copy_to_second(void *arg, size_t from, struct error *err)
{
	const struct pairs *pairs = arg;
	struct backup *backup = pairs->backup;
	const struct output_files *files = &pairs->single[from];
	SCOPED(spread_release) struct spread spread = { 0 };
	size_t to = choose_second(backup, from);

	if (!files->count)
		return 0;
	if (to == from)
		return error_set(err, "no other host can take a copy from %s",
				 backup->hosts[from].session.host->name);
	spread_init(&spread, backup, 2);
	spread.upload.sessions[0] = backup->hosts[from].session;
	spread.upload.sessions[1] = backup->hosts[to].session;
	for (size_t i = 0; i < files->count; i++)
		spread_want(&spread, 1, &files->entries[i], "");
	upload_data(&spread.upload);
	*err = spread.upload.errors[1];
	if (spread.upload.status[1] < 0 && !backup->stop)
		backup->hosts[to].full_until = clock_now() + AVOID_S;
	return spread.upload.status[1];
}

/* A copy must not take a fixed port before the workers have theirs. */
static bool has_ports(const struct backup *backup)
{
	for (size_t i = 0; i < backup->count && !backup->trains && !backup->finishes; i++)
		if (strcmp(host_ports(backup->hosts[i].session.host, backup->env.files->ports),
			   "0") != 0)
			return false;
	return true;
}

/* Returns the files that lack a second host: the required ones, or else one spare checkpoint. */
static size_t find_single(struct pairs *pairs, const struct output_files *files, uint32_t spare)
{
	const char *first = NULL;
	size_t count = 0, from = 0;

	for (const struct output_file *file = files->entries; file < files->entries + files->count;
	     file++) {
		if ((file->flags & BACKUP_OPTIONAL) != spare || backup_is_beside(file->name) ||
		    (spare && first && !output_same_checkpoint(first, file->name)) ||
		    backup_holders(pairs->backup, file, &from) != 1)
			continue;
		first = first ? first : file->name;
		output_files_add(&pairs->single[from], file);
		count++;
	}
	return count;
}

int backup_copy_near(struct backup *backup, struct output_files *files, struct error *err)
{
	SCOPED_FREE struct output_files *single = xcalloc(backup->count, sizeof(*single));
	struct pairs pairs = { backup, single };
	int status;

	if (!backup->env.files || backup->env.coordinator || backup->count < 2 ||
	    !has_ports(backup) || output_files_bytes(files, 0) < SMALL_BYTES ||
	    (!find_single(&pairs, files, 0) && !find_single(&pairs, files, BACKUP_SPARE)))
		return 0;
	pthread_mutex_unlock(&backup->lock);
	status = fanout_all(backup->count, backup->env.width, copy_to_second, &pairs, NULL, err);
	pthread_mutex_lock(&backup->lock);
	for (size_t i = 0; i < backup->count; i++)
		output_files_release(&single[i]);
	return status < 0 ? -1 : 1;
}

/* The first hosts of the backup are the remote sessions, in their order. */
static size_t supply_remote(struct backup *backup, const struct host_sessions *sessions,
			    const struct output_files *wanted, int *status, struct error *errors)
{
	SCOPED(spread_release) struct spread spread = { 0 };
	size_t failed = 0;
	uint64_t bytes = 0;

	spread_init(&spread, backup, backup->count);
	spread.files.links = backup->env.files->links;
	spread.upload.stop = stop_flag();
	for (size_t k = 0; k < backup->count; k++) {
		spread.upload.sessions[k] = backup->hosts[k].session;
		spread.upload.status[k] = clock_now() < backup->hosts[k].down_until ? -1 : 0;
		error_set(&spread.upload.errors[k], "%s: the host is unreachable",
			  backup->hosts[k].session.host->name);
	}
	for (size_t i = 0, k = 0; i < sessions->count; k += sessions->entries[i++].ssh != NULL)
		for (size_t n = 0; sessions->entries[i].ssh && n < wanted[i].count; n++) {
			const struct output_file *file = &wanted[i].entries[n];
			const char *path = json_get_text_or(backup->here, file->digest, "");

			if (backup_host_has(&backup->hosts[k], file))
				continue;
			spread_want(&spread, k, file, path);
			bytes += path[0] ? file->size : SMALL_BYTES;
		}
	spread.upload.is_direct = bytes < SMALL_BYTES;
	upload_data(&spread.upload);
	for (size_t i = 0, k = 0; i < sessions->count; k += sessions->entries[i++].ssh != NULL) {
		status[i] =
			sessions->entries[i].ssh && wanted[i].count ? spread.upload.status[k] : 0;
		if (status[i] < 0)
			errors[i] = spread.upload.errors[k];
		failed += status[i] < 0;
	}
	return failed;
}

/* Gets the objects that this machine has to provide: for itself, for a host that the others have
 * failed to reach, and for committed symbolic links, which cannot be read as files. */
static int supply_here(struct backup *backup, const struct host_sessions *sessions,
		       const struct output_files *wanted, const int *status, struct error *err)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	int result;

	for (size_t i = 0; i < sessions->count; i++)
		for (size_t n = 0; n < wanted[i].count; n++) {
			const struct output_file *file = &wanted[i].entries[n];

			if (!sessions->entries[i].ssh || file->flags & OUTPUT_INNER_LINK ||
			    (status[i] < 0 && !json_get(backup->here, file->digest)))
				output_files_add(&files, file);
		}
	if (!files.count)
		return 0;
	pthread_mutex_lock(&backup->lock);
	result = backup_fetch(backup, &files, err);
	backup->surveyed = 0;
	pthread_mutex_unlock(&backup->lock);
	backup_survey(backup);
	return result < 0 ? -1 : 1;
}

size_t backup_supply(struct backup *backup, const struct host_sessions *sessions,
		     const struct output_files *wanted, int *status, struct error *errors)
{
	size_t failed;

	if (supply_here(backup, sessions, wanted, status, &errors[0]) < 0) {
		status[0] = -1;
		return 1;
	}
	if (!backup->env.files)
		return 0;
	failed = supply_remote(backup, sessions, wanted, status, errors);
	if (failed && !stop_signal() &&
	    supply_here(backup, sessions, wanted, status, IGNORE_ERROR) > 0)
		failed = supply_remote(backup, sessions, wanted, status, errors);
	return failed;
}
