/* A repository for hosts that names the user's commit, but has no files, history or settings. */
#define _DEFAULT_SOURCE /* strsep */
#include "lib/provision/git_stub.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/file_rules.h"
#include "lib/provision/code_snapshot.h"
#include "lib/system/child.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"

#define GIT_S 60.0

/* Builds the stub of $0 in $1, and lists its files. `git status` needs the commit's tree, so a
 * replacement is used instead, which is empty if the user's files are unchanged. */
static const char script[] =
	"set -e; t=$1; unset $(git rev-parse --local-env-vars); cd \"$0\"\n"
	"ids=$(git rev-parse HEAD 'HEAD^{tree}' --symbolic-full-name HEAD); set -- $ids\n"
	"changes=$(git --no-optional-locks status --porcelain -uno)\n"
	"git --no-replace-objects cat-file commit $1 >\"$t/commit\"\n"
	"tag=refs/tags/$(git describe --tags) || tag=HEAD\n"
	"mkdir \"$t/.git\"; cd \"$t/.git\"; export GIT_DIR=.\n"
	"mkdir -p objects refs/replace \"$(dirname $3)\" \"$(dirname $tag)\"\n"
	"echo $1 >$tag; echo \"ref: $3\" >HEAD; echo $1 >$3; echo $1 >shallow\n"
	"printf '[status]\\nshowUntrackedFiles=no\\n[core]\\nbare=false\\n' >config\n"
	"[ ${#1} = 40 ] ||\n"
	"printf 'repositoryFormatVersion=1\\n[extensions]\\nobjectFormat=sha256\\n' >>config\n"
	"git hash-object -w --literally -t commit --stdin <../commit >&2\n"
	"tree=$({ [ -z \"$changes\" ] || printf '100644 blob %s\\tuncommitted-changes\\n' \\\n"
	"$(git hash-object -w --stdin </dev/null); } | git mktree)\n"
	"[ $tree = $2 ] || echo $tree >refs/replace/$2\n"
	"cd ..; find .git -type f\n";

static void put_files(struct buf *archive, const char *stub, char *names)
{
	for (char *name; (name = strsep(&names, "\n")) && *name;) {
		SCOPED_FREE char *path = path_join(stub, name);
		struct code_file file = { .name = name };

		if (file_read(&file.content, path, SIZE_MAX / 2, IGNORE_ERROR) == 0)
			code_file_put(&file, archive);
		buf_release(&file.content);
	}
}

void git_stub_put(struct buf *archive, const char *path)
{
	SCOPED(file_rules_release)
	struct file_rules rules = file_rules_open(path, FILE_UPLOAD, true);
	SCOPED_FREE char *root = xstrdup(rules.base), *command = xstrdup(script);
	SCOPED_BUF struct buf names = { 0 };
	char shell[] = "/bin/sh", flag[] = "-c", stub[] = "/tmp/dstrain-git-XXXXXX";
	char *argv[] = { shell, flag, command, root, stub, NULL };

	if (file_rules_for_name(&rules, ".git/") != FILE_SEND || !mkdtemp(stub))
		return;
	if (owned_create(stub, "git", IGNORE_ERROR) == 0 &&
	    child_run(argv, GIT_S, &names, IGNORE_ERROR) == 0)
		put_files(archive, stub, names.data);
	owned_remove(stub, "git", NULL, IGNORE_ERROR);
}
