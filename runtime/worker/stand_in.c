/* Temporary snapshot copies of programs named in a local command, such as shell scripts, that have
 * changed since the snapshot. */
#include "runtime/worker/stand_in.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

static bool needs_stand_in(const char *word, const char *name, bool is_command)
{
	const char *dot = strrchr(name, '.');

	if (snapshot_is_config(name) || (dot && strcmp(dot, ".py") == 0 && !is_command))
		return false;
	return !is_command || strchr(word, '/'); /* otherwise it is searched for in PATH */
}

static bool has_content(const char *path, const struct buf *content)
{
	char wanted[DIGEST_HEX], found[DIGEST_HEX];

	digest_bytes(wanted, buf_text(content), content->length);
	return digest_file(found, path, IGNORE_ERROR) == 0 && strcmp(found, wanted) == 0;
}

static int write_stand_in(struct stand_ins *stand_ins, const char *original,
			  const struct buf *content, struct error *err)
{
	const char *base = path_base(original);
	uint32_t token;
	SCOPED_FREE char *path = NULL;
	SCOPED(file_close) int fd = -1;

	if (random_bytes(&token, sizeof(token), err) < 0)
		return -1;
	path = xasprintf("%.*s.dstrain-%08" PRIx32 "-%s", (int)(base - original), original, token,
			 base);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0700);
	if (fd >= 0)
		ARRAY_APPEND(stand_ins->paths, stand_ins->count, xstrdup(path));
	if (fd < 0 || file_write_all(fd, content->data, content->length) < 0)
		return error_set(err, "cannot restore '%s' from the code snapshot to '%s': %s",
				 base, path, strerror(errno));
	return 0;
}

static int replace_word(struct stand_ins *stand_ins, char **word, const char *name,
			const struct job *job, struct error *err)
{
	SCOPED_FREE char *saved = path_join(job->snapshot, name);
	SCOPED_FREE char *original = path_join(job->launch.directory, name);
	SCOPED_BUF struct buf content = { 0 };

	if (file_read(&content, saved, SIZE_MAX / 2, IGNORE_ERROR) < 0 ||
	    has_content(original, &content))
		return 0;
	if (write_stand_in(stand_ins, original, &content, err) < 0)
		return -1;
	*word = stand_ins->paths[stand_ins->count - 1];
	return 0;
}

int stand_ins_make(struct stand_ins *stand_ins, char **argv, const struct job *job,
		   struct error *err)
{
	int status = 0;

	for (size_t i = 0; job->snapshot && argv[i] && status == 0; i++) {
		const char *name = snapshot_name(job->launch.directory, argv[i]);

		if (name && needs_stand_in(argv[i], name, i == 0))
			status = replace_word(stand_ins, &argv[i], name, job, err);
	}
	return status;
}

void stand_ins_release(struct stand_ins *stand_ins)
{
	for (size_t i = 0; i < stand_ins->count; i++)
		unlink(stand_ins->paths[i]);
	texts_free(stand_ins->paths, stand_ins->count);
	*stand_ins = (struct stand_ins){ 0 };
}
