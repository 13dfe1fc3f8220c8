/* The Python modules that dstrain provides to users' programs. */
#include "runtime/script/modules.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/cache.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

extern const char script_module[], startup_module[];
__asm__(".section .rodata\n.globl script_module\nscript_module:\n"
	".incbin \"runtime/script/dstrain.py\"\n"
	".byte 0\n.globl startup_module\nstartup_module:\n"
	".incbin \"runtime/script/startup/sitecustomize.py\"\n"
	".byte 0\n.previous\n");

enum { DIGITS_KEPT = 12 };

/* Ranks may write the same module at the same time. */
static int write_module(const char *dir, const char *name, const char *text, unsigned rank,
			struct error *err)
{
	char *path = path_join(dir, name), *own = xasprintf("%s.%d-%u", path, (int)getpid(), rank);
	struct error ignored;
	uint64_t bytes;
	int status = 0;

	if (file_size(&bytes, path, &ignored) < 0 || bytes != strlen(text)) {
		status = dir_make(dir, err) < 0 ? -1 : file_write(own, text, strlen(text), err);
		if (status == 0 && rename(own, path) < 0)
			status = error_set(err, "cannot rename '%s': %s", own, strerror(errno));
	}
	free(own);
	free(path);
	return status;
}

char *modules_install(unsigned rank, struct error *err)
{
	struct digest *both = digest_begin();
	char digest[DIGEST_HEX], *dir, *startup;

	digest_add(both, script_module, strlen(script_module));
	digest_add(both, startup_module, strlen(startup_module));
	digest_end(both, digest);
	digest[DIGITS_KEPT] = '\0';
	dir = cache_path("python", digest, err);
	if (!dir)
		return NULL;
	startup = path_join(dir, "startup");
	if (write_module(dir, "dstrain.py", script_module, rank, err) < 0 ||
	    write_module(startup, "sitecustomize.py", startup_module, rank, err) < 0) {
		error_prefix(err,
			     "the module for scripts needs a writable cache; see XDG_CACHE_HOME");
		free(dir);
		dir = NULL;
	}
	free(startup);
	return dir;
}

void modules_variables(char *out[MODULES_VARIABLES], const char *modules, const struct job *job)
{
	const char *path = getenv("PYTHONPATH");
	char *directory = job_directory(job);

	out[0] = path && *path ? xasprintf("PYTHONPATH=%s/startup:%s", modules, path)
			       : xasprintf("PYTHONPATH=%s/startup", modules);
	out[1] = xasprintf("DSTRAIN_SNAPSHOT=%s", job->snapshot);
	out[2] = xasprintf("DSTRAIN_SNAPSHOT_OF=%s", directory);
	free(directory);
}
