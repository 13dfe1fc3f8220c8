/* Brings a copy of a run directory up to date. Its files are replaced whole, or else only grow. */
#include "cmd/unattended/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"

#define LISTING ".dstrain-mirrored" /* the outputs that the source had in the last round */
#define STAGED	".dstrain-mirror-%zu"

enum { TAIL_BYTES = 4096, HELD_FILES = 512, LISTINGS = 100 };

/* One round. */
struct round {
	struct mirror *mirror;
	struct output_files listed;
	int *fds;	   /* source: [listed.count] held checkpoint files, or -1 */
	uint64_t *offsets; /* [listed.count] of the wanted files; UINT64_MAX for the others */
};

void mirror_select(struct mirror *mirror, unsigned parts)
{
	static const char *const names[][16] = {
		{ RUNDIR_RECIPE, RUNDIR_INPUTS, RUNDIR_TOKENS, RUNDIR_TEMPLATE, RUNDIR_SNAPSHOTS,
		  RUNDIR_ENVIRONMENT },
		{ RUNDIR_LINKS, RUNDIR_PLAN, RUNDIR_DIAGRAM, RUNDIR_METRICS, RUNDIR_RANK_TIMES,
		  "metrics.prom", "events.out.tfevents.*", RUNDIR_RESULT, RUNDIR_LOGS "/rank-*.log",
		  RUNDIR_COORDINATOR_LOG, RUNDIR_OUTPUTS "*", RUNDIR_WORK "/outputs", RUNDIR_STARTS,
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

static bool grows(const char *name)
{
	return output_is_log(name) && (!strchr(name, '/') || path_below(RUNDIR_LOGS, name));
}

/* Shows whether two files agree up to `end`. */
static void digest_tail(char digest[DIGEST_HEX], int fd, uint64_t end)
{
	size_t length = numbers_min(end, TAIL_BYTES);
	char tail[TAIL_BYTES];
	ssize_t got = pread(fd, tail, length, (off_t)(end - length));

	digest_bytes(digest, tail, got > 0 ? (size_t)got : 0);
}

static int mirror_list(const struct mirror *mirror, struct output_files *out, struct error *err)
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

static void round_begin(struct round *round)
{
	size_t count = round->listed.count;

	round->fds = memset(xcalloc(count, sizeof(int)), -1, count * sizeof(int));
	round->offsets = memset(xcalloc(count, sizeof(uint64_t)), -1, count * sizeof(uint64_t));
}

static void round_release(struct round *round)
{
	for (size_t i = 0; round->fds && i < round->listed.count; i++)
		file_close(&round->fds[i]);
	output_files_release(&round->listed);
	free(round->fds);
	free(round->offsets);
	*round = (struct round){ .mirror = round->mirror };
}

/* Opens the checkpoints, which could otherwise be pruned faster than a slow link carries them.
 * Returns false if one has been pruned already. */
static bool hold_checkpoints(struct round *round)
{
	for (size_t i = 0; i < round->listed.count && i < HELD_FILES; i++) {
		const char *name = round->listed.entries[i].name;

		if (path_below(RUNDIR_CHECKPOINTS, name) &&
		    (round->fds[i] = output_open(round->mirror->root, name)) < 0 && errno == ENOENT)
			return false;
	}
	return true;
}

static int send_listing(struct round *round, struct error *err)
{
	struct output_stream *stream = &round->mirror->stream;
	int tries = 0;

	do {
		round_release(round);
		if (mirror_list(round->mirror, &round->listed, err) < 0)
			return -1;
		round_begin(round);
	} while (!hold_checkpoints(round) && ++tries < LISTINGS);
	for (size_t i = 0; i < round->listed.count; i++)
		if (!(round->listed.entries[i].flags & OUTPUT_LINK) &&
		    output_send_entry(stream, OUTPUT_ENTRY, &round->listed.entries[i], err) < 0)
			return -1;
	return output_send(stream, OUTPUT_END, NULL, err);
}

static void take_want(struct round *round)
{
	struct wire *wire = &round->mirror->stream.payload;
	SCOPED_FREE char *name = wire_get_text(wire), *theirs = wire_get_text(wire);
	const struct output_file *file = output_files_find(&round->listed, name);
	uint64_t offset = wire_get_u64(wire);
	int fd = file && offset ? output_open(round->mirror->root, name) : -1;
	char ours[DIGEST_HEX];

	digest_tail(ours, fd, offset);
	if (file)
		round->offsets[file - round->listed.entries] = strcmp(ours, theirs) ? 0 : offset;
	file_close(&fd);
}

/* Sends the file as it is now. A file that has vanished is left out. */
static int send_one(struct round *round, size_t i, struct error *err)
{
	struct output_stream *stream = &round->mirror->stream;
	struct output_file *file = &round->listed.entries[i];
	uint64_t at = round->offsets[i];
	SCOPED_BUF struct buf bytes = { 0 };
	int *fd = &round->fds[i], status;
	struct stat about;

	if (file->flags & OUTPUT_INNER_LINK)
		return output_send_file(stream, round->mirror->root, file, err);
	*fd = *fd < 0 ? output_open(round->mirror->root, file->name) : *fd;
	if (fstat(*fd, &about) < 0)
		return 0;
	output_file_describe(file, &about);
	output_file_put(&bytes, file);
	wire_put_u64(&bytes, at);
	status = output_send(stream, OUTPUT_FILE, &bytes, err);
	for (; status == 0 && at < file->size; at += bytes.length) {
		ssize_t got;

		bytes.length = 0;
		got = pread(*fd, buf_reserve(&bytes, BLOCK_BYTES),
			    numbers_min(file->size - at, BLOCK_BYTES), (off_t)at);
		if (got <= 0)
			return error_set(err, "cannot read '%s/%s'", round->mirror->root,
					 file->name);
		bytes.length = (size_t)got;
		status = output_send(stream, OUTPUT_DATA, &bytes, err);
	}
	file_close(fd);
	bytes.length = 0;
	wire_put_text(&bytes, "");
	return status < 0 ? -1 : output_send(stream, OUTPUT_FINISH, &bytes, err);
}

int mirror_send(struct mirror *mirror, struct error *err)
{
	struct round round = { .mirror = mirror };
	int type = send_listing(&round, err);

	while (type >= 0 && (type = output_receive(&mirror->stream, err)) == OUTPUT_WANT)
		take_want(&round);
	for (size_t i = 0; i < round.listed.count && type >= 0; i++)
		if (round.offsets[i] != UINT64_MAX)
			type = send_one(&round, i, err);
	round_release(&round);
	return type < 0 ? -1 : output_send(&mirror->stream, OUTPUT_END, NULL, err);
}

static int receive_listing(struct round *round, struct error *err)
{
	struct mirror *mirror = round->mirror;
	int type;

	while ((type = output_receive(&mirror->stream, err)) == OUTPUT_ENTRY) {
		struct output_file file = output_file_get(&mirror->stream.payload);

		if (output_matches_any(&mirror->patterns, file.name) &&
		    (!file.flags || is_output(file.name)))
			output_files_add(&round->listed, &file);
		free(file.name);
	}
	output_files_sort(&round->listed);
	round_begin(round);
	return type < 0 ? -1 : 0;
}

static bool is_wanted(const struct mirror *mirror, const struct output_file *file,
		      const struct output_file *own)
{
	if (!own || !mirror->keeps_newer)
		return !output_file_same(file, own);
	return grows(file->name) ? own->size < file->size : own->modified_ns < file->modified_ns;
}

/* Returns the number of wanted files. */
static long send_wants(const struct round *round, const struct output_files *own, struct error *err)
{
	struct mirror *mirror = round->mirror;
	long count = 0;

	for (size_t i = 0; i < round->listed.count; i++) {
		const struct output_file *file = &round->listed.entries[i];
		const struct output_file *copy = output_files_find(own, file->name);
		uint64_t offset = copy && grows(file->name) ? copy->size : 0;
		SCOPED_BUF struct buf want = { 0 };
		char digest[DIGEST_HEX];
		int fd;

		if (!is_wanted(mirror, file, copy))
			continue;
		fd = offset ? output_open(mirror->root, file->name) : -1;
		digest_tail(digest, fd, offset);
		file_close(&fd);
		wire_put_text(&want, file->name);
		wire_put_text(&want, digest);
		wire_put_u64(&want, offset);
		if (output_send(&mirror->stream, OUTPUT_WANT, &want, err) < 0)
			return -1;
		count++;
	}
	return output_send(&mirror->stream, OUTPUT_END, NULL, err) < 0 ? -1 : count;
}

/* Stores the file that follows under a temporary name. Returns 1 if it is invalid. */
static int stage_one(struct round *round, struct error *err)
{
	struct output_stream *stream = &round->mirror->stream;
	struct output_file sent = output_file_get(&stream->payload);
	SCOPED_FREE char *name = sent.name, *path = NULL;
	struct output_file *file = output_files_find(&round->listed, name);
	uint64_t offset = stream->payload.left ? wire_get_u64(&stream->payload) : 0;
	size_t i = file ? (size_t)(file - round->listed.entries) : 0;
	int status;

	if (!file || (offset && !grows(name)))
		return error_set(err, "received an unexpected file (protocol error)");
	file->size = sent.size;
	file->modified_ns = sent.modified_ns;
	path = xasprintf("%s/" STAGED, round->mirror->root, i);
	status = output_receive_file(stream, file, path, err);
	if (status == 0)
		round->offsets[i] = offset;
	return status == 0 && !file->flags && !offset ? file_sync(path, err) : status;
}

/* Adds a staged tail to its file. */
static int append_staged(const char *root, const char *staged, const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(root, name);
	int in = output_open(root, staged), out = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
	ssize_t moved = lseek(out, 0, SEEK_END) < 0 ? -1 : 1;
	struct stat about;

	while (moved > 0)
		moved = sendfile(out, in, NULL, INT32_MAX);
	if (moved < 0 || fstat(in, &about) < 0)
		moved = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	else
		futimens(out, (struct timespec[]){ about.st_atim, about.st_mtim });
	file_close(&in);
	file_close(&out);
	return (int)moved;
}

/* Moves the staged files into place, unless `status` is negative. */
static int install_staged(const struct round *round, int status, struct error *err)
{
	const char *root = round->mirror->root;

	for (size_t i = 0; i < round->listed.count; i++) {
		const char *name = round->listed.entries[i].name;
		SCOPED_FREE char *staged = xasprintf(STAGED, i);

		if (round->offsets[i] == UINT64_MAX)
			continue;
		if (status == 0)
			status = round->offsets[i] ? append_staged(root, staged, name, err)
						   : output_move(root, staged, name, err);
		output_remove(root, staged);
	}
	return status;
}

/* Removes the outputs that the source has removed. Files that the user has added or changed stay.
 */
static int remove_outputs(const struct round *round, const struct output_files *own,
			  struct error *err)
{
	SCOPED_FREE char *path = path_join(round->mirror->root, LISTING);
	SCOPED_BUF struct buf before = { 0 }, now = { 0 };
	struct wire wire;

	file_read(&before, path, SIZE_MAX / 2, err);
	for (wire = wire_reader(buf_text(&before), before.length); wire.left && !wire.failed;) {
		struct output_file file = output_file_get(&wire);

		if (!output_files_find(&round->listed, file.name) &&
		    output_file_same(&file, output_files_find(own, file.name)))
			output_remove(round->mirror->root, file.name);
		free(file.name);
	}
	for (size_t i = 0; i < round->listed.count; i++)
		if (is_output(round->listed.entries[i].name))
			output_file_put(&now, &round->listed.entries[i]);
	if (now.length == before.length && !memcmp(buf_text(&now), buf_text(&before), now.length))
		return 0;
	return file_write_unsynced(path, now.data, now.length, err);
}

static uint64_t newest_step(const struct output_files *files)
{
	unsigned long long step, newest = 0;

	for (size_t i = 0; i < files->count; i++)
		if (sscanf(files->entries[i].name, RUNDIR_CHECKPOINTS "/step-%llu", &step) == 1)
			newest = step > newest ? step : newest;
	return newest;
}

/* The root may have been replaced during the wait, so `waits` can cancel before anything is
 * written. */
static int receive_next(struct output_stream *stream, struct error *err)
{
	int type = output_receive(stream, err);

	return type >= 0 && stream->waits && stream->waits(stream->arg, 0, err) < 0 ? -1 : type;
}

int mirror_receive(struct mirror *mirror, struct error *err)
{
	struct round round = { .mirror = mirror };
	struct output_files own = { 0 };
	long missing = receive_listing(&round, err) < 0 || mirror_list(mirror, &own, err) < 0
			       ? -1
			       : send_wants(&round, &own, err);
	int type = missing < 0 ? -1 : 0;

	while (type >= 0 && (type = receive_next(&mirror->stream, err)) == OUTPUT_FILE) {
		type = stage_one(&round, err);
		missing -= type == 0;
	}
	type = install_staged(&round, type < 0 ? -1 : 0, err);
	if (type == 0 && !missing && !mirror->keeps_newer)
		type = remove_outputs(&round, &own, err);
	mirror->newest_step = type == 0 && !missing ? newest_step(&round.listed) : 0;
	output_files_release(&own);
	round_release(&round);
	return type < 0 ? -1 : missing != 0;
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
					 : !grows(name))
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
	opt_texts_release(&mirror->patterns);
}
