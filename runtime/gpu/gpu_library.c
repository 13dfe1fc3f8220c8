/* Finds cuBLAS and NCCL in the system, the CUDA toolkit, and pip and conda environments. */
#define _DEFAULT_SOURCE /* GLOB_BRACE, realpath */
#include "runtime/gpu/gpu_library.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/file.h"
#include "lib/system/library.h"

#define BLAS   "libcublas.so."
#define WHEELS "/lib{,64}/python3*/{site,dist}-packages/nvidia/{cu13,cublas,nccl}/lib"

static const char *const sonames[][4] = {
	[GPU_CUBLAS] = { BLAS "13", BLAS "12", BLAS "11" },
	[GPU_NCCL] = { "libnccl.so.2" },
};

/* Returns the path of the cuBLASLt that belongs to a cuBLAS path, or NULL. Caller frees. */
static char *dependency_of(const char *file)
{
	const char *name = strrchr(file, '/');

	if (!name || strncmp(name + 1, BLAS, strlen(BLAS)) != 0)
		return NULL;
	return xasprintf("%.*s/libcublasLt.so.%s", (int)(name - file), file,
			 name + 1 + strlen(BLAS));
}

static void add_file(struct gpu_libraries *found, const char *file)
{
	for (size_t i = 0; i < found->count; i++)
		if (strcmp(found->files[i], file) == 0)
			return;
	ARRAY_APPEND(found->files, found->count, xstrdup(file));
}

static void add_if_safe(struct gpu_libraries *found, const char *directory, const char *soname)
{
	SCOPED_FREE char *file = path_join(directory, soname);
	SCOPED_FREE char *dependency = dependency_of(file);
	struct error reason;

	if (file_exists(file)) {
		if (library_check(file, &reason) == 0 && (!dependency || !file_exists(dependency) ||
							  library_check(dependency, &reason) == 0))
			add_file(found, file);
		else if (!found->ignored)
			found->ignored = xasprintf("ignoring '%s': %s", file, reason.text);
	}
}

/* Searches the directories below `prefix`, which may be NULL, that match a pattern. */
static void search(struct gpu_libraries *found, enum gpu_library library, const char *prefix,
		   const char *pattern)
{
	SCOPED_BUF struct buf whole = { 0 };
	glob_t matches = { 0 };

	if (!prefix || prefix[0] != '/') /* it would depend on the working directory */
		return;
	for (; *prefix; prefix++)
		buf_addf(&whole, strchr("\\*?[]{},", *prefix) ? "\\%c" : "%c", *prefix);
	buf_addf(&whole, "%s", pattern);
	glob(buf_text(&whole), GLOB_BRACE, NULL, &matches);
	for (size_t i = 0; i < matches.gl_pathc; i++) {
		SCOPED_FREE char *directory = realpath(matches.gl_pathv[i], NULL);

		for (size_t k = 0; directory && sonames[library][k]; k++)
			add_if_safe(found, directory, sonames[library][k]);
	}
	globfree(&matches);
}

/* Returns the installation prefix of the host's Python, or NULL. Symbolic links are not followed,
 * because they lead out of a virtual environment. Caller frees. */
static char *python_prefix(void)
{
	const char *given = getenv("DSTRAIN_PYTHON"), *path = getenv("PATH");
	const char *name = given && *given ? given : "python3";
	char *python =
		strchr(name, '/') ? xstrdup(name) : path_find_program(name, path ? path : "");

	for (int i = 0; i < 2 && python && strrchr(python, '/'); i++)
		*strrchr(python, '/') = '\0';
	return python;
}

struct gpu_libraries gpu_libraries_find(enum gpu_library library)
{
	struct gpu_libraries found = { 0 };
	SCOPED_FREE char *python = python_prefix();
	SCOPED_FREE char *built = cache_path("environments", "", IGNORE_ERROR);
	const char *user = getenv("PYTHONUSERBASE");

	for (size_t k = 0; sonames[library][k]; k++)
		add_file(&found, sonames[library][k]);
	search(&found, library, "/usr/local/cuda", "/lib64");
	search(&found, library, python, "{/lib," WHEELS ",/local" WHEELS "}");
	search(&found, library, getenv("VIRTUAL_ENV"), WHEELS);
	search(&found, library, getenv("CONDA_PREFIX"), "{/lib," WHEELS "}");
	search(&found, library, user ? user : getenv("HOME"), user ? WHEELS : "/.local" WHEELS);
	search(&found, library, built, "/*/venv" WHEELS);
	return found;
}

void gpu_libraries_release(struct gpu_libraries *libraries)
{
	texts_free(libraries->files, libraries->count);
	free(libraries->ignored);
	*libraries = (struct gpu_libraries){ 0 };
}

void *gpu_library_open(const char *file)
{
	SCOPED_FREE char *dependency = dependency_of(file);

	/* Otherwise the loader may pair it with another release from LD_LIBRARY_PATH. */
	library_open((const char *const[]){ dependency, NULL });
	return library_open((const char *const[]){ file, NULL });
}

void *gpu_library_first(enum gpu_library library)
{
	SCOPED(gpu_libraries_release) struct gpu_libraries found = gpu_libraries_find(library);
	void *loaded = NULL;

	for (size_t i = 0; i < found.count && !loaded; i++)
		loaded = gpu_library_open(found.files[i]);
	return loaded;
}
