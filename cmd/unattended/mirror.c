/* Brings a copy of a run directory up to date. Its files are replaced whole, or else only grow. */
#include "cmd/unattended/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/copy_time.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"

#define CATALOG	    RUNDIR_WORK "/generations.0" /* of the outputs */
#define OLD_CATALOG RUNDIR_WORK "/outputs"	 /* the only one of 0.4.0 */

/* A copy keeps the list of each generation in a file, whose name shows its state. */
#define BEGUN	  ".dstrain-begun-" /* from the coordinator (0) or the second host (1) */
#define ARRIVED	  ".dstrain-arrived"
#define COMMITTED ".dstrain-mirrored"
#define STAGED	  ".dstrain-staged" /* a directory with its files, named by version_path */
#define PART	  ".part"	    /* the suffix of those that are not verified yet */

enum { TAIL_BYTES = 4096, RETRIES = 3 };

/* One round of a copy. */
struct round {
	struct mirror *mirror;
	struct output_files own, committed;
	struct output_files live, generation; /* of the source */
	struct output_files wanted;
	bool continues; /* the generation is that of an earlier round */
};

void mirror_select(struct mirror *mirror, unsigned parts)
{
	static const char *const names[][20] = {
		{ RUNDIR_RECIPE, RUNDIR_INPUTS, RUNDIR_TOKENS, RUNDIR_TEMPLATE, RUNDIR_SNAPSHOTS,
		  RUNDIR_ENVIRONMENT },
		{ RUNDIR_LINKS, RUNDIR_PLAN, RUNDIR_DIAGRAM, RUNDIR_METRICS, RUNDIR_RANK_TIMES,
		  "metrics.prom", "events.out.tfevents.*", RUNDIR_RESULT, RUNDIR_LOGS "/rank-*.log",
		  RUNDIR_COORDINATOR_LOG, RUNDIR_OUTPUTS "*", RUNDIR_WORK "/outputs",
		  RUNDIR_WORK "/generations.?", RUNDIR_WORK "/backup.*.json", RUNDIR_STARTS,
		  RUNDIR_ENDING },
		{ RUNDIR_CHECKPOINTS "/step-*" },
		{ RUNDIR_UNATTENDED },
	};

	for (size_t part = 0; part < ARRAY_SIZE(names); part++)
		for (size_t i = 0; parts >> part & 1 && names[part][i]; i++)
			opt_texts_add(&mirror->patterns, names[part][i]);
}

static bool is_output(const char *name)
{
	return output_matches(RUNDIR_OUTPUTS "*", name);
}

bool mirror_grows(const char *name)
{
	return output_is_log(name) && (!strchr(name, '/') || path_below(RUNDIR_LOGS, name));
}

bool mirror_is_live(const char *name)
{
	return mirror_grows(name) || strcmp(name, "metrics.prom") == 0;
}

void mirror_digest_tail(char digest[DIGEST_HEX], int fd, uint64_t end)
{
	size_t length = numbers_min(end, TAIL_BYTES);
	char tail[TAIL_BYTES];
	ssize_t got = pread(fd, tail, length, (off_t)(end - length));

	digest_bytes(digest, tail, got > 0 ? (size_t)got : 0);
}

char *mirror_version(const char *root, const char *dir, const struct output_file *file)
{
	char digest[DIGEST_HEX];

	digest_bytes(digest, file->name, strlen(file->name));
	return xasprintf("%s/%s/%s-%ju-%ju", root, dir, digest, (uintmax_t)file->size,
			 (uintmax_t)file->modified_ns);
}

void mirror_keep(const char *root, const char *dir, const struct output_files *kept)
{
	SCOPED(output_files_release) struct output_files paths = { 0 };
	SCOPED_FREE char *folder = path_join(root, dir);
	SCOPED_DIR DIR *entries = opendir(folder);

	for (size_t i = 0; i < kept->count; i++)
		ARRAY_APPEND(paths.entries, paths.count,
			     (struct output_file){
				     .name = mirror_version(root, dir, &kept->entries[i]) });
	output_files_sort(&paths);
	for (const struct dirent *entry; entries && (entry = readdir(entries));) {
		SCOPED_FREE char *path = xasprintf("%s/%.*s", folder,
						   (int)strcspn(entry->d_name, "."), entry->d_name);

		if (!output_files_find(&paths, path))
			unlinkat(dirfd(entries), entry->d_name, 0);
	}
	rmdir(folder);
}

int mirror_lock(const char *root, int operation)
{
	int fd = output_open(root, RUNDIR_WORK);

	while (flock(fd, operation) < 0 && errno == EINTR)
		;
	return fd;
}

/* Adds the files of a stored list. */
static void read_list(struct output_files *files, const char *root, const char *name)
{
	SCOPED_FREE char *path = path_join(root, name);
	SCOPED_BUF struct buf bytes = { 0 };

	file_read(&bytes, path, SIZE_MAX / 2, IGNORE_ERROR);
	for (struct wire wire = wire_reader(buf_text(&bytes), bytes.length);
	     wire.left && !wire.failed;)
		ARRAY_APPEND(files->entries, files->count, output_file_get(&wire));
}

int mirror_list(const struct mirror *mirror, struct output_files *out, struct error *err)
{
	if (output_files_list(out, mirror->root, &mirror->patterns, err) < 0)
		return -1;
	for (struct output_file *file = out->entries; file < out->entries + out->count; file++) {
		SCOPED_FREE char *target =
			file->flags ? output_link_target(mirror->root, file->name) : NULL;

		file->size = target ? strlen(target) : file->size;
		file->flags = target ? OUTPUT_INNER_LINK : file->flags;
	}
	return 0;
}

/* Removals come first, as a file may replace a directory. The user's files stay. Repeatable. */
static int install_arrived(const char *root, struct error *err)
{
	SCOPED(output_files_release) struct output_files before = { 0 }, now = { 0 };

	read_list(&before, root, COMMITTED);
	read_list(&now, root, ARRIVED);
	for (const struct output_file *file = before.entries; file < before.entries + before.count;
	     file++) {
		SCOPED_FREE char *path = path_join(root, file->name);
		struct output_file own = { 0 };
		struct stat about;

		if (!is_output(file->name) || output_files_find(&now, file->name) ||
		    lstat(path, &about) < 0)
			continue;
		output_file_describe(&own, &about);
		if (output_file_is_copy(&own, file))
			output_remove(root, file->name);
	}
	for (size_t i = 0; i < now.count; i++) {
		SCOPED_FREE char *staged = mirror_version(root, STAGED, &now.entries[i]);

		if (lstat(staged, &(struct stat){ 0 }) == 0 &&
		    output_move(root, staged + strlen(root) + 1, now.entries[i].name, err) < 0)
			return -1;
	}
	run_file_remove(root, BEGUN "0");
	run_file_remove(root, BEGUN "1");
	mirror_keep(root, STAGED, &(struct output_files){ 0 });
	return output_move(root, ARRIVED, COMMITTED, err);
}

int mirror_commit(const char *root, struct error *err)
{
	int lock = mirror_lock(root, LOCK_EX);
	int status = run_file_exists(root, ARRIVED) ? install_arrived(root, err) : 0;

	file_close(&lock);
	return status;
}

/* The root may have been replaced during the wait, so `waits` can cancel before anything is
 * written. */
static int receive_next(struct output_stream *stream, struct error *err)
{
	int type = output_receive(stream, err);

	return type >= 0 && stream->waits && stream->waits(stream->arg, 0, err) < 0 ? -1 : type;
}

static int receive_listing(struct round *round, struct error *err)
{
	struct mirror *mirror = round->mirror;
	int type;

	while ((type = receive_next(&mirror->stream, err)) == OUTPUT_ENTRY) {
		struct output_file file = output_file_get(&mirror->stream.payload);

		if (output_matches_any(&mirror->patterns, file.name) &&
		    (!file.flags || is_output(file.name)))
			output_files_add(mirror_is_live(file.name) ? &round->live
								   : &round->generation,
					 &file);
		free(file.name);
	}
	output_files_sort(&round->generation);
	mirror->lacks_outputs = wire_get_u8(&mirror->stream.payload);
	if (type < 0 || mirror_commit(mirror->root, err) < 0)
		return -1;
	read_list(&round->committed, mirror->root, COMMITTED);
	return mirror_list(mirror, &round->own, err);
}

static bool has_outputs(const struct output_files *files)
{
	for (size_t i = 0; i < files->count; i++)
		if (path_below(RUNDIR_OUTPUTS, files->entries[i].name))
			return true;
	return false;
}

/* True if the source has lost outputs, or has older ones than the copy. */
static bool is_behind(const struct round *round)
{
	const char *catalog = output_files_find(&round->own, CATALOG) ? CATALOG : OLD_CATALOG;
	const struct output_file *ours = output_files_find(&round->own, catalog);
	const struct output_file *theirs = output_files_find(&round->generation, catalog);

	if (!has_outputs(&round->generation))
		return has_outputs(&round->own);
	if (round->mirror->lacks_outputs || (ours && !theirs))
		return true;
	return round->mirror->keeps_newer && has_outputs(&round->own) && ours &&
	       theirs->modified_ns < ours->modified_ns;
}

static bool is_of_outputs(const char *name)
{
	return is_output(name) || output_matches(RUNDIR_WORK "/*.0*", name);
}

/* Continues the generation that has begun to arrive. If a new one is behind, it gets the outputs of
 * the copy. */
static void choose_generation(struct round *round, const char *begun)
{
	struct output_files *files = &round->generation;

	round->continues = !round->mirror->is_final && run_file_exists(round->mirror->root, begun);
	if (round->continues) {
		output_files_release(files);
		read_list(files, round->mirror->root, begun);
	} else if (is_behind(round)) {
		for (size_t i = 0; i < files->count; i++)
			if (is_of_outputs(files->entries[i].name))
				files->entries[i].flags = OUTPUT_GONE;
		output_files_omit(files, OUTPUT_GONE);
		for (size_t i = 0; i < round->committed.count; i++) {
			const struct output_file *file = &round->committed.entries[i];

			if (is_of_outputs(file->name) &&
			    output_file_is_copy(output_files_find(&round->own, file->name), file))
				output_files_add(files, file);
		}
		output_files_sort(files);
	}
}

/* With coarse times, only the committed list distinguishes two versions from the same second. */
static bool is_wanted(const struct round *round, const struct output_file *file)
{
	const struct output_file *own = output_files_find(&round->own, file->name);
	const struct output_file *known = output_files_find(&round->committed, file->name);

	if (output_file_same(own, file))
		return false;
	if (output_file_is_copy(own, known))
		own = known;
	if (own && round->mirror->keeps_newer && !is_of_outputs(file->name))
		return mirror_grows(file->name) ? own->size < file->size
						: own->modified_ns < file->modified_ns;
	return !output_file_same(own, file);
}

/* Records the generation, and frees the space of abandoned ones. Returns 0 if nothing has changed,
 * and otherwise 1 or -1. */
static int begin_generation(const struct round *round, const char *begun, struct error *err)
{
	const char *root = round->mirror->root;
	SCOPED_FREE char *path = path_join(root, begun);
	bool differs = round->generation.count != round->committed.count || round->continues;
	SCOPED(output_files_release)
	struct output_files kept = output_files_copy(&round->generation);
	SCOPED_BUF struct buf bytes = { 0 };

	read_list(&kept, root, round->mirror->keeps_newer ? BEGUN "0" : BEGUN "1");
	for (size_t i = 0; i < round->generation.count; i++) {
		differs |= is_wanted(round, &round->generation.entries[i]);
		output_file_put(&bytes, &round->generation.entries[i]);
	}
	mirror_keep(root, STAGED, &kept);
	if (differs && file_write(path, buf_text(&bytes), bytes.length, err) < 0)
		return error_set_kind(err, ERROR_WRITE);
	return differs;
}

static int send_want(struct round *round, const struct output_file *file, struct error *err)
{
	const char *root = round->mirror->root;
	SCOPED_FREE char *staged = mirror_version(root, STAGED, file);
	SCOPED_FREE char *part = xasprintf("%s" PART, staged);
	SCOPED_BUF struct buf want = { 0 };
	char digest[DIGEST_HEX];
	struct stat about = { 0 };
	int fd;

	if (lstat(staged, &about) == 0)
		return 0;
	fd = output_open(root, mirror_grows(file->name) ? file->name : part + strlen(root) + 1);
	fstat(fd, &about);
	mirror_digest_tail(digest, fd, (uint64_t)about.st_size);
	file_close(&fd);
	wire_put_text(&want, file->name);
	wire_put_text(&want, digest);
	wire_put_u64(&want, (uint64_t)about.st_size);
	wire_put_u64(&want, file->size);
	wire_put_u64(&want, file->modified_ns);
	output_files_add(&round->wanted, file);
	return output_send(&round->mirror->stream, OUTPUT_WANT, &want, err);
}

static int send_wants(struct round *round, struct error *err)
{
	const struct output_files *lists[] = { &round->live, &round->generation };
	SCOPED_BUF struct buf end = { 0 };

	for (size_t k = 0; k < ARRAY_SIZE(lists); k++)
		for (size_t i = 0; i < lists[k]->count; i++)
			if (is_wanted(round, &lists[k]->entries[i]) &&
			    send_want(round, &lists[k]->entries[i], err) < 0)
				return -1;
	output_files_sort(&round->wanted);
	wire_put_u8(&end, round->continues);
	return output_send(&round->mirror->stream, OUTPUT_END, &end, err);
}

/* Writes the bytes that follow at `offset`. Returns 1 if the file is invalid. */
static int receive_bytes(struct output_stream *stream, const struct output_file *file,
			 const char *path, uint64_t offset, struct error *err)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600), type = 0;
	bool failed = fd < 0 || ftruncate(fd, (off_t)offset) < 0 || lseek(fd, 0, SEEK_END) < 0;
	SCOPED_FREE char *problem = NULL, *theirs = NULL;
	struct digest *digest = digest_begin();
	char ours[DIGEST_HEX];

	while (!failed && (type = receive_next(stream, err)) >= 0 && type != OUTPUT_FINISH) {
		digest_add(digest, stream->payload.next, stream->payload.left);
		failed = file_write_all(fd, stream->payload.next, stream->payload.left) < 0;
	}
	if (failed || (!mirror_is_live(file->name) && fsync(fd) < 0))
		type = error_as(err, ERROR_WRITE, "cannot write '%s': %s", file->name,
				strerror(errno));
	fchmod(fd, file_user_mode(file->mode) | 0600);
	file_close(&fd);
	digest_end(digest, ours);
	if (type < 0 || (offset && !mirror_grows(file->name) && digest_file(ours, path, err) < 0))
		return -1;
	problem = wire_get_text(&stream->payload);
	theirs = wire_get_text(&stream->payload);
	return problem[0] || (theirs[0] && strcmp(ours, theirs) != 0);
}

/* Sets the time of a received file. The content of a link becomes its target. */
static int settle_file(const struct output_file *file, const char *path, struct error *err)
{
	SCOPED_BUF struct buf target = { 0 };

	if (file->flags && (file_read(&target, path, PATH_MAX, err) < 0 ||
			    !output_link_is_inner(file->name, buf_text(&target))))
		return error_set(err, "a link leaves the directory (protocol error)");
	if (file->flags && (unlink(path) < 0 || symlink(buf_text(&target), path) < 0))
		return error_set(err, "cannot create '%s': %s", path, strerror(errno));
	copy_time_set(path, file->modified_ns);
	return 0;
}

/* Stages the file that follows, or updates a live one. Returns 1 if it is invalid. */
static int receive_one(struct round *round, struct error *err)
{
	struct output_stream *stream = &round->mirror->stream;
	const char *root = round->mirror->root;
	struct output_file sent = output_file_get(&stream->payload);
	SCOPED_FREE char *name = sent.name, *dir = path_join(root, STAGED);
	const struct output_file *file = output_files_find(&round->wanted, name);
	uint64_t offset = wire_get_u64(&stream->payload);
	bool appends = offset && mirror_grows(name);
	SCOPED_FREE char *staged = mirror_version(root, STAGED, &sent);
	SCOPED_FREE char *path = appends ? path_join(root, name) : xasprintf("%s" PART, staged);
	size_t below = strlen(root) + 1;
	int status;

	if (!file)
		return error_set(err, "received an unexpected file (protocol error)");
	sent.flags = file->flags;
	mkdir(dir, 0700);
	if (!offset)
		unlink(path);
	status = receive_bytes(stream, &sent, path, offset, err);
	if (status > 0)
		unlink(path);
	if (status != 0 || (status = settle_file(&sent, path, err)) < 0)
		return status;
	if (output_move(root, path + below, mirror_is_live(name) ? name : staged + below, err) < 0)
		return -1;
	return !mirror_is_live(name) && !output_file_same(&sent, file);
}

static uint64_t newest_step(const struct output_files *files)
{
	unsigned long long step, newest = 0;

	for (size_t i = 0; i < files->count; i++)
		if (sscanf(files->entries[i].name, RUNDIR_CHECKPOINTS "/step-%llu", &step) == 1)
			newest = step > newest ? step : newest;
	return newest;
}

static int receive_round(struct round *round, struct error *err)
{
	struct mirror *mirror = round->mirror;
	const char *begun = mirror->keeps_newer ? BEGUN "1" : BEGUN "0";
	size_t received = 0;
	int differs, type;

	choose_generation(round, begun);
	differs = begin_generation(round, begun, err);
	type = differs < 0 ? -1 : send_wants(round, err);
	while (type >= 0 && (type = receive_next(&mirror->stream, err)) == OUTPUT_FILE)
		if ((type = receive_one(round, err)) == 0)
			received++;
	if (type < 0)
		return -1;
	if (received != round->wanted.count) {
		error_set(err, "the files changed while they were being sent");
		run_file_remove(mirror->root, begun);
		return mirror->is_final && ++mirror->failures > RETRIES ? -1 : 1;
	}
	if (differs && (output_move(mirror->root, begun, ARRIVED, err) < 0 ||
			mirror_commit(mirror->root, err) < 0))
		return -1;
	mirror->newest_step = newest_step(&round->generation);
	return round->continues;
}

int mirror_receive(struct mirror *mirror, struct error *err)
{
	struct round round = { .mirror = mirror };
	int status;

	mirror->newest_step = 0;
	status = receive_listing(&round, err) < 0 ? -1 : receive_round(&round, err);
	output_files_release(&round.own);
	output_files_release(&round.committed);
	output_files_release(&round.live);
	output_files_release(&round.generation);
	output_files_release(&round.wanted);
	return status;
}

int mirror_sync(const char *root, struct error *err)
{
	SCOPED(mirror_release) struct mirror mirror = { .root = root };
	SCOPED(output_files_release) struct output_files files = { 0 };
	int status;

	mirror_select(&mirror, MIRROR_ALL);
	status = mirror_list(&mirror, &files, err);
	for (size_t i = 0; i < files.count && status == 0; i++) {
		const char *name = files.entries[i].name,
			   *last = i ? files.entries[i - 1].name : "";

		for (size_t length = 1; length <= strlen(name) && status == 0; length++) {
			SCOPED_FREE char *path = NULL;

			if (name[length] ? name[length] != '/' || !strncmp(name, last, length + 1)
					 : !mirror_grows(name))
				continue;
			path = xasprintf("%s/%.*s", root, (int)length, name);
			status = file_sync(path, err);
		}
	}
	return status;
}

double mirror_pause(double round_s)
{
	return fmin(fmax(4 * round_s, 1), 5);
}

void mirror_release(struct mirror *mirror)
{
	output_stream_release(&mirror->stream);
	output_files_release(&mirror->sent);
	output_files_release(&mirror->omitted);
	opt_texts_release(&mirror->patterns);
}
