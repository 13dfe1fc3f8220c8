/* Removal takes only what is proven to be dstrain's. */
#define _GNU_SOURCE /* unshare */
#include "tests/support/unit.h"

#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "lib/system/owned.h"
#include "tests/support/scratch.h"

static struct error err;

static void plant(const char *dir, const char *file)
{
	assert_int_equal(dir_make(dir, &err), 0);
	write_text(file, "kept");
}

static void a_marked_tree_is_removed(void **state)
{
	(void)state;
	assert_int_equal(owned_create("tree", "job", &err), 0);
	plant("tree/a/b", "tree/a/b/.c");
	assert_int_equal(owned_create("tree", "job", &err), 0);
	assert_true(owned_is_marked("tree", "job"));
	assert_int_equal(owned_remove("tree", "job", NULL, &err), 0);
	assert_false(file_exists("tree"));
	assert_int_equal(owned_remove("tree", "job", NULL, &err), 0);
}

static void a_directory_without_the_mark_is_neither_adopted_nor_removed(void **state)
{
	(void)state;
	plant("results", "results/thesis");
	assert_int_equal(owned_create("results", "job", &err), -1);
	assert_int_equal(owned_remove("results", "job", NULL, &err), 1);
	assert_string_equal(err.text, "not removing 'results': dstrain did not create it");
	assert_true(file_exists("results/thesis"));

	assert_int_equal(owned_create("other", "login", &err), 0);
	assert_int_equal(owned_create("other", "job", &err), -1);
	assert_int_equal(owned_remove("other", "job", NULL, &err), 1);
	assert_true(owned_is_marked("other", "login"));
}

static void entries_that_are_not_listed_stay(void **state)
{
	static const char *const names[] = { "logs", "logs/rank-*.log", "*.json", NULL };

	(void)state;
	assert_int_equal(owned_create("run", "job", &err), 0);
	plant("run/logs", "run/logs/rank-0.log");
	plant("run/plots", "run/plots/loss.json");
	write_text("run/result.json", "");
	assert_int_equal(owned_remove("run", "job", names, &err), 1);
	assert_string_equal(
		err.text, "not removing 'run': it contains 'plots', which dstrain did not create");
	assert_true(file_exists("run/plots/loss.json"));
	assert_false(file_exists("run/logs") || file_exists("run/result.json"));
	assert_int_equal(rename("run/plots", "plots"), 0);
	assert_int_equal(owned_remove("run", "job", names, &err), 0);
}

static void symbolic_links_are_not_followed(void **state)
{
	(void)state;
	assert_int_equal(owned_create("target", "job", &err), 0);
	write_text("target/file", "kept");
	assert_int_equal(symlink("target", "link"), 0);
	assert_int_equal(owned_create("link", "job", &err), -1);
	assert_int_equal(owned_remove("link", "job", NULL, &err), 1);
	assert_int_equal(owned_remove("link/", "job", NULL, &err), 1);
	assert_int_equal(owned_create("holder", "job", &err), 0);
	assert_int_equal(symlink("../target", "holder/link"), 0);
	assert_int_equal(owned_remove("holder", "job", NULL, &err), 0);
	assert_true(file_exists("target/file"));
}

static void a_bind_mount_is_not_entered(void **state)
{
	(void)state;
	plant("dataset", "dataset/rows");
	assert_int_equal(owned_create("work", "job", &err), 0);
	assert_int_equal(mkdir("work/data", 0700), 0);
	if (unshare(CLONE_NEWNS) < 0 || mount("none", "/", "", MS_REC | MS_PRIVATE, NULL) < 0)
		skip(); /* needs root */
	assert_int_equal(mount("dataset", "work/data", "", MS_BIND, NULL), 0);
	assert_int_equal(owned_remove("work", "job", NULL, &err), 1);
	assert_int_equal(umount("work/data"), 0);
	assert_true(file_exists("dataset/rows"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_marked_tree_is_removed),
		cmocka_unit_test(a_directory_without_the_mark_is_neither_adopted_nor_removed),
		cmocka_unit_test(entries_that_are_not_listed_stay),
		cmocka_unit_test(symbolic_links_are_not_followed),
		cmocka_unit_test(a_bind_mount_is_not_entered),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
