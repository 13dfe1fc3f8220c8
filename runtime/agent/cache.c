/* Files that the orchestrator has sent to this host's cache directory. */
#define _DEFAULT_SOURCE /* flock */
#include "runtime/agent/cache.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

/* Locks a file against removal by uploads of newer versions, until this process ends. The mapping
 * keeps the lock without using up a descriptor. */
static void hold(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) == 0)
		(void)mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);
	file_close(&fd);
}

/* A cached file that does not match its digest would train something else. */
int cache_check(const char *path, const char *digest, struct error *err)
{
	char is[DIGEST_HEX];

	hold(path);
	if (digest_file(is, path, err) < 0)
		return -1;
	if (strcmp(is, digest) == 0)
		return 0;
	unlink(path);
	return error_set(
		err, "cached file '%s' was corrupt and has been removed; run again to upload it",
		path);
}

char *cache_name_sources(const struct control_plan *plan, const char *text)
{
	SCOPED_FREE char *prefix = xasprintf("%s/data/", plan->cache_dir);
	struct buf named = { 0 };

	for (const char *at; plan->cache_dir[0] && (at = strstr(text, prefix));) {
		const char *digest = at + strlen(prefix);
		uint32_t k = 0;

		while (k < plan->files && strncmp(digest, plan->digests[k], DIGEST_HEX - 1) != 0)
			k++;
		buf_addf(&named, "%.*s%s", (int)(at - text), text,
			 k < plan->files ? plan->paths[k] : prefix);
		text = k < plan->files ? digest + strlen(plan->digests[k]) : digest;
	}
	buf_addf(&named, "%s", text);
	return buf_take(&named);
}

int cache_map_files(const struct control_plan *plan, struct job *job, struct error *err)
{
	size_t count;
	int status = 0;
	SCOPED_FREE char ***files = job_files(job, &count);

	for (size_t i = 0; i < count && plan->cache_dir[0]; i++) {
		for (uint32_t k = 0; k < plan->files; k++) {
			if (strcmp(*files[i], plan->paths[k]) != 0)
				continue;
			free(*files[i]);
			*files[i] = xasprintf("%s/data/%s", plan->cache_dir, plan->digests[k]);
			status |= cache_check(*files[i], plan->digests[k], err);
			break;
		}
	}
	return status;
}
