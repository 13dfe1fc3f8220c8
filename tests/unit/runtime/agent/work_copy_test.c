/* A host's copy of the program's directory, in a damaged cache and after an interrupted update. */
#include "tests/support/unit.h"

#include <utime.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/control.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/digest.h"
#include "runtime/agent/work_copy.h"
#include "tests/support/scratch.h"

static const struct output_files no_outputs;

static void a_work_copy_that_cannot_be_locked_is_not_updated(void **state)
{
	char cache[] = "cache", work[] = "id";
	const struct control_plan plan = { .cache_dir = cache, .work = work };
	struct error err;

	(void)state;
	write_text("cache", "");
	assert_null(work_copy_update(&plan, "program", &err));
	assert_non_null(strstr(err.text, "'cache"));
	assert_int_equal(unlink("cache"), 0);
	assert_int_equal(dir_make("cache/work/id.lock", &err), 0);
	assert_null(work_copy_update(&plan, "program", &err));
	assert_non_null(strstr(err.text, "cannot write 'cache/work/id.lock'"));
	assert_false(file_exists("cache/work/id"));
}

#define COPY "host/work/id"

/* Installs one input. Unless the update `finishes`, it then fails at a second one. */
static void install_input(const char *name, const char *text, bool finishes)
{
	char cache[] = "host", work[] = "id", digest[DIGEST_HEX], missing[] = "0123456789";
	SCOPED_FREE char *path = xasprintf(SNAPSHOT_INPUT "%s", name), *cached = NULL, *copy = NULL;
	char *paths[] = { path, path }, *digests[] = { digest, missing };
	const struct control_plan plan = { .cache_dir = cache,
					   .work = work,
					   .files = finishes ? 1 : 2,
					   .paths = paths,
					   .digests = digests };
	struct error err;

	digest_bytes(digest, text, strlen(text));
	cached = xasprintf("host/data/%s", digest);
	assert_int_equal(dir_make("host/data", &err), 0);
	write_text(cached, text);
	assert_int_equal(utime(cached, &(struct utimbuf){ .modtime = snapshot_time(digest) }), 0);
	copy = work_copy_update(&plan, "program", &err);
	assert_int_equal(copy != NULL, finishes);
}

static void assert_only_output(const char *name)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	struct error err;

	assert_int_equal(output_files_list(&files, COPY, &(struct opt_texts){ 0 }, &err), 0);
	assert_int_equal(work_copy_omit_installed(&files, COPY, &no_outputs, &err), 0);
	assert_int_equal(files.count, 1);
	assert_string_equal(files.entries[0].name, name);
}

static void inputs_of_unfinished_updates_are_no_outputs_and_are_replaced(void **state)
{
	SCOPED_BUF struct buf rows = { 0 };
	struct error err;

	(void)state;
	install_input("my rows", "first", false);
	write_text(COPY "/model", "weights");
	assert_only_output("model");
	install_input("my rows", "second", true);
	assert_only_output("model");
	install_input("my rows", "third", false);
	install_input("my rows", "fourth", false);
	install_input("obsolete", "other", false);
	assert_only_output("model");
	install_input("my rows", "last", true);
	assert_only_output("model");
	assert_int_equal(file_read(&rows, COPY "/my rows", 100, &err), 0);
	assert_string_equal(buf_text(&rows), "last");
	assert_false(file_exists(COPY "/obsolete"));
}

/* The file is removed after the listing, so reading it would fail. */
static void an_unchanged_source_is_recognised_from_the_listing_alone(void **state)
{
	char cache[] = "sources", work[] = "id", name[] = "train.py", program[] = "program";
	char digest[DIGEST_HEX], *paths[] = { program }, *digests[] = { digest };
	const struct control_plan plan = {
		.cache_dir = cache, .work = work, .files = 1, .paths = paths, .digests = digests
	};
	SCOPED(output_files_release) struct output_files files = { 0 };
	SCOPED_FREE char *cached = NULL, *copy = NULL;
	SCOPED_BUF struct buf part = { 0 };
	struct error err;

	(void)state;
	snapshot_put(&part, &(struct snapshot_entry){ name, SNAPSHOT_FILE, "pass", 4 });
	digest_bytes(digest, part.data, part.length);
	cached = path_join("sources/data", digest);
	assert_int_equal(dir_make("sources/data", &err), 0);
	assert_int_equal(file_write(cached, part.data, part.length, &err), 0);
	copy = work_copy_update(&plan, program, &err);
	assert_int_equal(output_files_list(&files, copy, &(struct opt_texts){ 0 }, &err), 0);
	assert_int_equal(files.count, 1);
	assert_int_equal(unlink("sources/work/id/train.py"), 0);
	assert_int_equal(work_copy_omit_installed(&files, copy, &no_outputs, &err), 0);
	assert_int_equal(files.count, 0);
}

static void a_damaged_record_of_inputs_fails_the_listing(void **state)
{
	struct error err;

	(void)state;
	write_text(".dstrain-installed", "damaged\n");
	assert_int_equal(
		work_copy_omit_installed(&(struct output_files){ 0 }, ".", &no_outputs, &err), -1);
	assert_non_null(strstr(err.text, ".dstrain-installed:1: expected a digest"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_work_copy_that_cannot_be_locked_is_not_updated),
		cmocka_unit_test(inputs_of_unfinished_updates_are_no_outputs_and_are_replaced),
		cmocka_unit_test(an_unchanged_source_is_recognised_from_the_listing_alone),
		cmocka_unit_test(a_damaged_record_of_inputs_fails_the_listing),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
