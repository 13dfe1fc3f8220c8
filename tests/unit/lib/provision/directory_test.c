/* Files of a user's directory: what git would have, or what a .gitignore leaves over. */
#include "tests/support/unit.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/provision/directory.h"
#include "tests/support/scratch.h"

/* Lists `path` with blanks between the names. */
static void expect(const char *path, const char *needed, const char *names)
{
	struct directory directory = { 0 };
	struct buf found = { 0 };
	struct error err;

	if (directory_list(&directory, path, needed, NULL, &err) < 0)
		fail_msg("%s", err.text);
	for (size_t i = 0; i < directory.count; i++)
		buf_addf(&found, "%s%s", i ? " " : "", directory.names[i]);
	assert_string_equal(buf_text(&found), names);
	buf_release(&found);
	directory_release(&directory);
}

static void shell(const char *command)
{
	if (system(command) != 0)
		fail_msg("failed: %s", command);
}

static void a_plain_directory_is_listed_without_what_is_ignored(void **state)
{
	(void)state;
	shell("mkdir -p plain/lib/__pycache__ plain/data/raw plain/.cache plain/out plain/src/out "
	      "&& cd plain && "
	      "touch train.py lib/net.py lib/__pycache__/net.pyc data/raw/x data/keep .cache/y "
	      ".env .netrc .python_history a.log "
	      "b.log lib/c.log out/z src/out/z src/deep.tmp 'with blank.txt' && ln -s lib/net.py "
	      "link");
	write_text("plain/.gitignore", "# comment\n\n*.log\n!b.log\n/out/\ndata/*\n!data/keep\n");
	write_text("plain/src/.gitignore", "*.tmp\r\n");
	expect("plain", "train.py",
	       ".env .gitignore b.log data/keep lib/net.py link src/.gitignore src/out/z train.py "
	       "with blank.txt");
}

static void environments_and_runs_are_left_out(void **state)
{
	(void)state;
	shell("mkdir -p some/venv/lib some/conda/conda-meta some/runs/a/logs some/conf && cd some "
	      "&& "
	      "touch venv/pyvenv.cfg venv/lib/a.py conda/conda-meta/history conda/b.py train.py "
	      "runs/a/recipe.yaml runs/a/hosts.yaml runs/a/lock runs/a/logs/rank-0.log "
	      "conf/recipe.yaml conf/hosts.yaml runs/notes");
	expect("some", "train.py", "conf/hosts.yaml conf/recipe.yaml runs/notes train.py");
	shell("git init -q some");
	expect("some", "train.py", "conf/hosts.yaml conf/recipe.yaml runs/notes train.py");
}

static void a_repository_is_listed_as_git_knows_it(void **state)
{
	(void)state;
	shell("git init -q repo && cd repo && mkdir -p sub/deep other && "
	      "touch train.py sub/new.py sub/deep/tracked.bin gone.py .hidden && "
	      "git add -f train.py sub/deep/tracked.bin gone.py && rm gone.py && "
	      "printf '*.bin\\nsecret*\\n' >.gitignore && touch secret.txt sub/x.bin && "
	      "git init -q other && touch other/inside.py");
	expect("repo", "train.py",
	       ".gitignore .hidden gone.py other/inside.py sub/deep/tracked.bin sub/new.py "
	       "train.py");
	expect("repo/sub", NULL, "deep/tracked.bin new.py");
	setenv("GIT_DIR", "/nowhere", 1);
	expect("repo/sub", NULL, "deep/tracked.bin new.py");
	unsetenv("GIT_DIR");
}

static void a_package_keeps_its_generated_version(void **state)
{
	const char *names = ".dstrainignore .gitignore a/__init__.py a/_version.py b/__init__.py";

	(void)state;
	shell("mkdir -p made/a made/b made/c && cd made && touch a/__init__.py a/_version.py "
	      "a/keys.py b/__init__.py b/version.py c/__init__.py c/version.py version.py");
	write_text("made/.gitignore", "*version.py\nkeys.py\nc\n");
	write_text("made/.dstrainignore", "b/version.py\n");
	expect("made", NULL, names);
	shell("git init -q made");
	expect("made", NULL, names);
}

/* Such as a home directory whose settings are in git. */
static void a_repository_that_ignores_the_script_does_not_count(void **state)
{
	(void)state;
	shell("git init -q home && cd home && mkdir work && echo '*' >.gitignore && "
	      "touch work/train.py work/net.py");
	expect("home/work", "train.py", "net.py train.py");
	expect("home/work", NULL, "net.py train.py");
}

static void the_rules_of_parent_directories_apply(void **state)
{
	(void)state;
	shell("git init -q top && cd top && mkdir -p scratch/a/b && "
	      "printf 'scratch/\\n*.pem\\nscratch/**/token\\n' >.gitignore && "
	      "echo notes >>.git/info/exclude && cd scratch && touch train.py key.pem notes token "
	      "a/b/token");
	expect("top/scratch", NULL, "train.py");
	shell("rm top/.git/HEAD"); /* git refuses the repository */
	expect("top/scratch", "train.py", "train.py");
}

static void dstrainignore_also_leaves_out_tracked_files(void **state)
{
	(void)state;
	shell("mkdir -p own/docs own/sub && cd own && touch train.py a.md docs/x sub/b.md sub/c "
	      "sub/d && "
	      "printf '/docs/\\n*.md\\n.*\\n' >.dstrainignore && printf 'c\\n!b.md\\n' "
	      ">sub/.dstrainignore");
	expect("own", NULL, "sub/b.md sub/d train.py");
	shell("git init -q own && git -C own add .");
	expect("own", NULL, "sub/b.md sub/d train.py");
	expect("own/sub", NULL, "b.md d");
	shell("printf '\\357\\273\\277d\\r\\nc\\r\\n!b.md' >own/sub/.dstrainignore"); /* Notepad */
	expect("own/sub", NULL, "b.md");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_plain_directory_is_listed_without_what_is_ignored),
		cmocka_unit_test(environments_and_runs_are_left_out),
		cmocka_unit_test(a_repository_is_listed_as_git_knows_it),
		cmocka_unit_test(a_package_keeps_its_generated_version),
		cmocka_unit_test(a_repository_that_ignores_the_script_does_not_count),
		cmocka_unit_test(the_rules_of_parent_directories_apply),
		cmocka_unit_test(dstrainignore_also_leaves_out_tracked_files),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
