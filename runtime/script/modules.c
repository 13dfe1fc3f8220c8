/* The Python modules that dstrain provides to users' programs. */
#include "runtime/script/modules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

/* Pairs of strings, a file's name and its contents, ended by an empty name. The Makefile lists the
 * files in modules.s. lib/provision/connection/clean.c must recognise their folders. */
extern const char script_files[];
__asm__(".macro embed name\n"
	".asciz \"\\name\"\n.incbin \"runtime/script/\\name\"\n.byte 0\n"
	".endm\n"
	".section .rodata\n.globl script_files\nscript_files:\n"
	".include \"modules.s\"\n"
	".byte 0\n.previous\n");

enum { DIGITS_KEPT = 12 };

static const char *next_string(const char *string)
{
	return string + strlen(string) + 1;
}

/* Ranks may write the same module at the same time. */
static int write_module(const char *dir, const char *name, const char *text, unsigned rank,
			struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, name);
	SCOPED_FREE char *own = xasprintf("%s.%d-%u", path, (int)getpid(), rank);
	SCOPED_FREE char *parent = path_parent(path);
	uint64_t bytes;

	if (file_size(&bytes, path, IGNORE_ERROR) == 0 && bytes == strlen(text))
		return 0;
	if (dir_make(parent, err) < 0 || file_write(own, text, strlen(text), err) < 0)
		return -1;
	return file_rename(own, path, err);
}

/* The directory is named after its contents, so that versions never share one. */
char *modules_install(unsigned rank, struct error *err)
{
	struct digest *all = digest_begin();
	char digest[DIGEST_HEX], *dir;

	for (const char *name = script_files; *name; name = next_string(next_string(name)))
		digest_add(all, name, strlen(name) + 1 + strlen(next_string(name)));
	digest_end(all, digest);
	digest[DIGITS_KEPT] = '\0';
	dir = cache_path("python", digest, err);
	if (!dir)
		return NULL;
	for (const char *name = script_files; *name; name = next_string(next_string(name))) {
		if (write_module(dir, name, next_string(name), rank, err) < 0) {
			error_prefix(err, "cannot install the Python package; set XDG_CACHE_HOME "
					  "to a writable directory");
			free(dir);
			return NULL;
		}
	}
	return dir;
}

void modules_variables(struct opt_texts *out, const char *modules, const struct job *job)
{
	const char *path = getenv("PYTHONPATH");
	SCOPED_FREE char *directory = job_directory(job);

	words_add(out, "PYTHONPATH=%s/startup%s%s", modules, path && *path ? ":" : "",
		  path ? path : "");
	if (job_has_command(job)) {
		SCOPED_FREE char *absolute = path_absolute(directory);

		words_add(out, "DSTRAIN_DIRECTORY=%s", absolute);
		words_add(out, "DSTRAIN_STARTED=%.6f", clock_wall());
	}
	if (job->snapshot) {
		words_add(out, "DSTRAIN_SNAPSHOT=%s", job->snapshot);
		words_add(out, "DSTRAIN_SNAPSHOT_OF=%s", directory);
	}
}
