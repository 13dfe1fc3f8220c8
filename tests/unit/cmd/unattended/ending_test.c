/* The paths in a coordinator's messages, as the starting machine shows them. */
/* tags: quick */
#include "tests/support/unit.h"

#include "cmd/unattended/ending.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "tests/support/scratch.h"

#define STORE "/workspace/cache/dstrain/runs/1.0"

static char logged[200];

static void keep_line(const char *text)
{
	snprintf(logged, sizeof(logged), "%s", text);
}

static const char *relayed(const char *line)
{
	char dir[] = "run";
	struct follow follow = { .rundir.path = dir };
	SCOPED_JSON struct json *record = json_object_new();
	uint64_t offset = 0;
	struct error err;

	json_add_text(record, "coordinator", "h1");
	json_add_text(record, "store", STORE);
	assert_int_equal(dir_make("run/" RUNDIR_LOGS, &err), 0);
	assert_int_equal(file_write("run/" RUNDIR_COORDINATOR_LOG, line, strlen(line), &err), 0);
	log_also(keep_line);
	ending_relay_log(&follow, record, &offset);
	log_also(NULL);
	return logged;
}

static void a_store_below_workspace_becomes_the_run_directory(void **state)
{
	(void)state;
	assert_string_equal(relayed("dstrain: outputs: 1 file in '" STORE "/outputs'\n"),
			    "dstrain: outputs: 1 file in 'run/outputs'");
}

static void a_message_about_the_disk_names_the_host(void **state)
{
	(void)state;
	assert_string_equal(relayed("dstrain: 1 B is free in '" STORE "'; free some disk space\n"),
			    "dstrain: 1 B is free in 'h1:" STORE "'; free some disk space");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_store_below_workspace_becomes_the_run_directory),
		cmocka_unit_test(a_message_about_the_disk_names_the_host),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
