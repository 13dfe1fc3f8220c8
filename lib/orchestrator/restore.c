/* Sends a checkpoint's files to the workers that resume from it. */
#include "lib/orchestrator/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/excerpt.h"
#include "lib/checkpoint/manifest.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/private.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/protocol/control.h"
#include "lib/protocol/output_files.h"
#include "lib/rundir/collect.h"
#include "lib/system/file.h"

enum {
	QUEUED_BYTES = 1 << 20,
	PIECE_BYTES = 4 * CONTROL_CHUNK /* read at once */
};

/* Files for a rank, in this order. */
enum kind { MODEL, OPTIMIZER, SCRIPT, SHARED, OWN, OWN_SCRIPT, PRIVATE, SUMS, KINDS };

/* Position in the files for the ranks of one channel. */
struct course {
	uint32_t rank;
	enum kind kind;
	uint64_t offset;
	struct excerpt *excerpt; /* NULL unless one is being sent */
};

struct restore {
	struct restore_env env;
	struct course *courses; /* [env.count] */
	char *newest_dir;	/* NULL unless only private tensors are sent */
	struct manifest newest;
};

static struct restore_rank rank_of(const struct restore *restore, uint32_t rank)
{
	return restore->env.ranks ? restore->env.ranks[rank]
				  : (struct restore_rank){ .replica = rank };
}

/* Returns NULL if the rank needs the whole file, or none of it. */
static const struct json *selection_of(const struct restore *restore, uint32_t rank, enum kind kind)
{
	static const char *const keys[KINDS] = {
		[MODEL] = "model", [OPTIMIZER] = "optimizer", [SHARED] = "shared", [OWN] = "own",
		[SUMS] = "own",
	};

	return keys[kind] ? json_get(rank_of(restore, rank).selection, keys[kind]) : NULL;
}

/* Private tensors belong to a slot of a host, whatever its rank is now. */
static const struct manifest_file *find_private(const struct restore *restore,
						const struct channel *channel, uint32_t rank)
{
	size_t slot = rank - channel->first_rank;
	SCOPED_FREE char *name = NULL;

	for (const struct channel *other = restore->env.channels; other < channel; other++)
		if (strcmp(other->host->name, channel->host->name) == 0)
			slot += other->ranks;
	name = private_file(channel->host->name, slot);
	return manifest_find(restore->env.manifest, name);
}

/* The file of any rank has the strategy's shared arrays. */
static const struct manifest_file *find_shared(const struct manifest *manifest)
{
	const struct manifest_file *file = manifest_find(manifest, CHECKPOINT_SHARED);

	return file ? file : manifest_find(manifest, "rank-0.safetensors");
}

/* Returns the rank's file of that kind; NULL: there is none. */
static const struct manifest_file *find_file(const struct restore *restore, uint32_t rank,
					     enum kind kind)
{
	static const char *const common[] = { [MODEL] = "model.safetensors",
					      [OPTIMIZER] = "optimizer.safetensors",
					      [SCRIPT] = "script.pt" };
	const struct manifest *manifest = restore->env.manifest;
	uint32_t replica = rank_of(restore, rank).replica;
	char name[64];

	if (restore->newest_dir)
		return NULL;
	if (kind <= SCRIPT)
		return replica == 0 || selection_of(restore, rank, kind)
			       ? manifest_find(manifest, common[kind])
			       : NULL;
	if (kind == SHARED)
		return selection_of(restore, rank, kind) ? find_shared(manifest) : NULL;
	snprintf(name, sizeof(name), "rank-%u.%s", replica, kind == OWN ? "safetensors" : "pt");
	return manifest->world == restore->env.world ? manifest_find(manifest, name) : NULL;
}

/* Opens the rank's share of the residuals of the former replicas. */
static struct excerpt *open_sums(const struct restore *restore, uint32_t rank, struct error *err)
{
	const struct manifest *manifest = restore->env.manifest;
	struct excerpt *excerpt;
	char **paths = NULL, name[64];
	size_t count = 0;

	for (uint32_t old = rank_of(restore, rank).replica; old < manifest->world;
	     old += restore->env.world) {
		snprintf(name, sizeof(name), "rank-%u.safetensors", old);
		if (!manifest_find(manifest, name))
			continue;
		ARRAY_APPEND(paths, count, path_join(restore->env.dir, name));
	}
	excerpt = excerpt_open_sums(paths, count, selection_of(restore, rank, SUMS), err);
	texts_free(paths, count);
	return excerpt;
}

/* Reads the next bytes of an excerpt of `file`, or of the sums if that is NULL. */
static int read_excerpt(const struct restore *restore, struct course *course,
			const struct manifest_file *file, struct buf *out, struct error *err)
{
	SCOPED_FREE char *path = file ? path_join(restore->env.dir, file->name) : NULL;
	const struct json *selection = selection_of(restore, course->rank, course->kind);
	int status;

	heartbeat_away(restore->env.heartbeat);
	if (!course->excerpt)
		course->excerpt = file ? excerpt_open(path, selection, err)
				       : open_sums(restore, course->rank, err);
	status = course->excerpt ? excerpt_read(course->excerpt, PIECE_BYTES, out, err) : -1;
	heartbeat_back(restore->env.heartbeat);
	return status;
}

/* Reads the next bytes of a file. */
static int read_piece(const struct restore *restore, const struct manifest_file *file,
		      uint64_t offset, struct buf *out, struct error *err)
{
	size_t wanted = numbers_min(file->bytes - offset, PIECE_BYTES);
	SCOPED_FREE char *path = path_join(restore->env.dir, file->name);
	char *to = buf_reserve(out, wanted);
	ssize_t got = 0;
	SCOPED(file_close) int fd = -1;

	heartbeat_away(restore->env.heartbeat);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	while (fd >= 0 && out->length < wanted &&
	       (got = pread(fd, to + out->length, wanted - out->length,
			    (off_t)(offset + out->length))) > 0)
		out->length += (size_t)got;
	heartbeat_back(restore->env.heartbeat);
	if (fd < 0 || got < 0)
		error_set(err, "cannot read '%s': %s", path, strerror(errno));
	else if (out->length < wanted)
		error_set(err, "'%s' is truncated", path);
	return out->length < wanted ? -1 : 0;
}

/* Queues the next bytes of a file, or of the sums if it is NULL. Returns 1 if there were any. */
static int send_piece(const struct restore *restore, struct channel *channel, struct course *course,
		      const struct manifest_file *file, struct error *err)
{
	char sums[] = CHECKPOINT_RESIDUAL_FILE, shared[] = CHECKPOINT_SHARED;
	struct control_chunk chunk = { .step = restore->env.manifest->step,
				       .name = file ? file->name : sums };
	SCOPED_BUF struct buf piece = { 0 };
	int status = 0;

	if (course->kind == SHARED)
		chunk.name = shared;
	if (!file || selection_of(restore, course->rank, course->kind))
		status = read_excerpt(restore, course, file, &piece, err);
	else if (course->offset < file->bytes)
		status = read_piece(restore, file, course->offset, &piece, err);
	if (status == 0)
		chunk.size = file ? file->bytes : excerpt_file_size(course->excerpt);
	for (size_t done = 0; status == 0 && done < piece.length; done += chunk.length) {
		chunk.offset = course->offset + done;
		chunk.bytes = piece.data + done;
		chunk.length = numbers_min(piece.length - done, CONTROL_CHUNK);
		control_put_chunk(&channel->out, course->rank, &chunk);
	}
	course->offset += piece.length;
	return status < 0 ? -1 : chunk.length > 0;
}

/* Returns 1 at the end of the course, 0 after a piece. */
static int advance(const struct restore *restore, struct channel *channel, struct course *course,
		   struct error *err)
{
	const struct manifest_file *file = NULL;
	bool sums = course->kind == SUMS && !restore->newest_dir &&
		    restore->env.manifest->world != restore->env.world;
	int sent;

	if (course->rank == channel->first_rank + channel->ranks)
		return 1;
	if (course->kind == PRIVATE)
		file = find_private(restore, channel, course->rank);
	else if (course->kind != SUMS)
		file = find_file(restore, course->rank, course->kind);
	sent = file || sums ? send_piece(restore, channel, course, file, err) : 0;
	if (sent != 0)
		return sent < 0 ? -1 : 0;
	excerpt_free(course->excerpt);
	if (course->kind == SUMS)
		*course = (struct course){ .rank = course->rank + 1 };
	else
		*course = (struct course){ .rank = course->rank, .kind = course->kind + 1 };
	return 0;
}

struct restore *restore_new(const struct restore_env *env)
{
	struct restore *restore = xcalloc(1, sizeof(*restore));

	restore->env = *env;
	restore->courses = xcalloc(env->count, sizeof(*restore->courses));
	for (size_t i = 0; i < env->count; i++)
		restore->courses[i].rank = env->channels[i].first_rank;
	return restore;
}

struct restore *restore_new_private(const struct restore_env *env, const char *checkpoints)
{
	struct restore *restore = restore_new(env);

	heartbeat_away(env->heartbeat);
	restore->env.dir = restore->newest_dir =
		collect_newest(checkpoints, &restore->newest, IGNORE_ERROR);
	heartbeat_back(env->heartbeat);
	restore->env.manifest = &restore->newest;
	if (restore->newest_dir)
		return restore;
	restore_free(restore);
	return NULL;
}

int restore_send(struct restore *restore, struct error *err)
{
	int all = 1;

	for (size_t i = 0; i < restore->env.count; i++) {
		struct channel *channel = &restore->env.channels[i];
		int status = 0;

		while (status == 0 && channel->out.length - channel->written < QUEUED_BYTES)
			status = advance(restore, channel, &restore->courses[i], err);
		if (status < 0)
			return -1;
		all &= status;
	}
	return all;
}

void restore_list(const struct restore *restore, uint32_t rank, struct output_files *out)
{
	for (enum kind kind = MODEL; kind <= OWN; kind++) {
		const struct manifest_file *file = find_file(restore, rank, kind);

		if (!file || (kind == SHARED && strcmp(file->name, CHECKPOINT_SHARED) != 0))
			continue;
		output_files_add(out, &(struct output_file){ file->name, .size = file->bytes });
		memcpy(out->entries[out->count - 1].digest, file->digest, DIGEST_HEX);
	}
}

void restore_refer(struct restore *restore, size_t i)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	struct control_chunk chunk = { .length = DIGEST_HEX, .is_stored = true };
	uint32_t rank = restore->courses[i].rank++;

	restore_list(restore, rank, &files);
	for (size_t k = 0; k < files.count; k++) {
		chunk.name = files.entries[k].name;
		chunk.bytes = files.entries[k].digest;
		control_put_chunk(&restore->env.channels[i].out, rank, &chunk);
	}
}

void restore_free(struct restore *restore)
{
	if (!restore)
		return;
	for (size_t i = 0; i < restore->env.count; i++)
		excerpt_free(restore->courses[i].excerpt);
	manifest_release(&restore->newest);
	free(restore->newest_dir);
	free(restore->courses);
	free(restore);
}
