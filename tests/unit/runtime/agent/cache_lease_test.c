/* Uploads leave the files that another host uses, also where flock does not cross machines. */
#include "tests/support/unit.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "lib/base/json.h"
#include "lib/system/lock.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/agent/cache_store.h"
#include "tests/support/scratch.h"

#define DIGEST(last) "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcde" last
#define OLD	     DIGEST("0")
#define NEW	     DIGEST("1")
#define ORIGIN	     DIGEST("2")

static struct error err;

static void make_old(const char *path)
{
	assert_int_equal(utimensat(AT_FDCWD, path, (struct timespec[2]){ { 0 }, { 0 } }, 0), 0);
}

static void upload_new_version(void)
{
	static const char list[] = "[{\"digest\": \"" NEW "\", \"origin\": \"" ORIGIN "\"}]";
	struct json *files = json_parse(list, strlen(list), &err);
	static struct cache_store stores[2]; /* a store lasts as long as its process */
	static size_t count;
	struct cache_store *store = &stores[count++];

	assert_int_equal(cache_store_open(store, "shared", files, &err), 0);
	cache_store_remove(store, &store->files[0], OLD);
	json_free(files);
}

static void old_versions_stay_until_the_lease_expires(void **state)
{
	(void)state;
	assert_int_equal(dir_make("shared/origins/" ORIGIN "." OLD, &err), 0);
	assert_int_equal(dir_make("shared/data", &err), 0);
	assert_int_equal(dir_make("shared/leases", &err), 0);
	write_text("shared/data/" OLD, "rows");
	write_text("shared/data/" OLD ".part", "ro");
	write_text("shared/data/" OLD ".txt", "notes");
	make_old("shared/data/" OLD ".part");
	make_old("shared/data/" OLD ".txt");
	write_text("shared/leases/h9.lease", OLD "\n");
	write_text("shared/leases/h9.lease" LOCK_RECORD, "7 1 another-boot pid:[1] h9\n");
	upload_new_version();
	assert_true(file_exists("shared/data/" OLD) && file_exists("shared/data/" OLD ".part"));

	make_old("shared/leases/h9.lease" LOCK_RECORD);
	upload_new_version();
	assert_false(file_exists("shared/data/" OLD) || file_exists("shared/data/" OLD ".part"));
	assert_true(file_exists("shared/data/" OLD ".txt"));
}

static void a_lease_covers_its_files_until_it_ends(void **state)
{
	(void)state;
	setenv("XDG_CACHE_HOME", scratch, 1);
	cache_lease_take("run");
	cache_lease_add(NEW);
	assert_true(cache_lease_covers("dstrain", NEW));
	assert_false(cache_lease_covers("dstrain", OLD));
	cache_lease_end();
	assert_false(cache_lease_covers("dstrain", NEW));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(old_versions_stay_until_the_lease_expires),
		cmocka_unit_test(a_lease_covers_its_files_until_it_ends),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
