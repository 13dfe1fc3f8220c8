/* Makes `python` and the launchers in a user's command, and in its shell scripts, start the host's
 * interpreter. */
#include "runtime/worker/interpreter.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/words.h"
#include "lib/system/cache.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"
#include "runtime/job/job.h"
#include "runtime/script/start.h"

enum { NAME_DIGITS = 16 };

/* Restores dstrain's entry in PYTHONPATH, which wrappers often replace. Then runs the launcher of
 * the selected interpreter, or else the next one in PATH. */
static const char launcher_script[] =
	"#!/bin/sh\n"
	"export PYTHONPATH=\"$DSTRAIN_STARTUP${PYTHONPATH:+:$PYTHONPATH}\"\n"
	"next=$(PATH=$PATH:/dev/null; PATH=${PATH##*\"${0%/*}\":}; command -v \"${0##*/}\") &&\n"
	"[ -z \"$DSTRAIN_PYTHON$DSTRAIN_ENVIRONMENT$VIRTUAL_ENV\" ] && exec \"$next\" \"$@\"\n"
	"[ \"${0##*/}\" = torchrun ] && exec python3 -m torch.distributed.run \"$@\"\n"
	"exec python3 -m accelerate.commands.accelerate_cli \"$@\"\n";

/* A symbolic link would hide the virtual environment that the interpreter belongs to. Ranks may
 * write the same script at once, so each renames its own copy. */
static int write_script(const char *dir, const char *name, const char *text, struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, name);
	SCOPED_FREE char *temporary = xasprintf("%s.XXXXXX", path);
	bool written;
	int fd;

	if (access(path, X_OK) == 0)
		return 0;
	fd = mkstemp(temporary);
	written = fd >= 0 && file_write_all(fd, text, strlen(text)) == 0 && fchmod(fd, 0700) == 0;
	file_close(&fd);
	if (!written || rename(temporary, path) < 0)
		return error_set(err, "cannot write '%s': %s; " CACHE_ADVICE, path,
				 strerror(errno));
	return 0;
}

/* Returns a directory that has the script under two names, or NULL. Caller frees. */
static char *make_scripts(const char *text, const char *first, const char *second,
			  struct error *err)
{
	char digest[DIGEST_HEX];
	SCOPED_FREE char *dir = NULL;

	digest_bytes(digest, text, strlen(text));
	digest[NAME_DIGITS] = '\0';
	dir = cache_path("environments", digest, err);
	if (!dir || dir_make(dir, err) < 0 ||
	    write_script(dir, OWNED_MARK "environment", "", err) < 0 ||
	    write_script(dir, first, text, err) < 0 || write_script(dir, second, text, err) < 0)
		return NULL;
	return TAKE(dir);
}

/* Returns a directory whose `python` and `python3` start `python`, or NULL. Caller frees. */
static char *make_aliases(const char *python, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	buf_addf(&text, "#!/bin/sh\nexec ");
	shell_add_word(&text, python);
	buf_addf(&text, " \"$@\"\n");
	return make_scripts(text.data, "python", "python3", err);
}

/* Adds the directories to search before `path`, each followed by a colon. */
static int add_interpreter(struct buf *dirs, const char *path, struct error *err)
{
	const char *key = script_python();
	const char *name = key ? key : "python3";
	SCOPED_FREE char *own = path_find_program("python", path);
	SCOPED_FREE char *python = NULL;
	SCOPED_FREE char *aliases = NULL;

	if (own && name != key)
		return 0;
	python = strchr(name, '/') ? path_absolute(name) : path_find_program(name, path);
	if (!python || access(python, X_OK) < 0)
		return name != key ? 0
				   : error_set(err,
					       "cannot find the interpreter '%s'; check the hosts "
					       "file's python key",
					       name);
	aliases = make_aliases(python, err);
	if (!aliases)
		return -1;
	buf_addf(dirs, "%s:", aliases);
	if (name == key && strchr(name, '/')) /* for its console scripts */
		buf_addf(dirs, "%.*s:", (int)(strrchr(python, '/') - python), python);
	return 0;
}

int interpreter_path(struct opt_texts *environment, const struct job *job, struct error *err)
{
	const char *path = getenv("PATH");
	SCOPED_BUF struct buf dirs = { 0 };

	path = path ? path : "/usr/local/bin:/usr/bin:/bin";
	if (job_adopts(job)) {
		SCOPED_FREE char *launchers =
			make_scripts(launcher_script, "torchrun", "accelerate", err);

		if (!launchers)
			return -1;
		buf_addf(&dirs, "%s:", launchers);
	}
	if ((job_kind(job)->runs_python || job_has_environment(job)) &&
	    add_interpreter(&dirs, path, err) < 0)
		return -1;
	if (dirs.length)
		words_add(environment, "PATH=%s%s", dirs.data, path);
	return 0;
}
