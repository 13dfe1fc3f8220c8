/* A copy of a run directory has whole generations, whatever happens to the link or the source. */
/* tags: quick */
#include "tests/support/unit.h"

#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>

#include "cmd/unattended/mirror.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/backup/catalog.h"
#include "tests/support/scratch.h"

#define SHELL(command) assert_int_equal(system(command), 0)
#define SAME	       "diff -r --no-dereference source/outputs copy/outputs"

enum { FILE_BYTES = 1000000, ALL = 100 * FILE_BYTES };

struct link {
	int source[2], copy[2];
	size_t limit; /* of the bytes to the copy */
};

static size_t carried; /* by all rounds of a test */
static bool is_second_host, is_final;
static unsigned failures; /* as if all rounds used one connection */

static void *run_source(void *arg)
{
	const struct link *link = arg;
	SCOPED(mirror_release)
	struct mirror mirror = { .stream = { .in = link->copy[0], .out = link->source[0] },
				 .root = "source",
				 .pins = ".dstrain-pins" };
	struct error err;

	mirror_select(&mirror, MIRROR_ALL);
	mirror_send(&mirror, &err);
	shutdown(link->source[0], SHUT_RDWR);
	return NULL;
}

static void *run_link(void *arg)
{
	const struct link *link = arg;
	char bytes[4096];
	ssize_t got;

	for (size_t end = carried + link->limit; carried < end; carried += (size_t)got)
		if ((got = read(link->source[1], bytes, sizeof(bytes))) <= 0 ||
		    file_write_all(link->copy[0], bytes, (size_t)got) < 0)
			break;
	close(link->source[1]);
	shutdown(link->copy[0], SHUT_RDWR);
	return NULL;
}

/* Runs a round on a new connection, which drops after `limit` bytes. */
static int pull(size_t limit)
{
	SCOPED(mirror_release)
	struct mirror mirror = { .root = "copy", .keeps_newer = is_second_host };
	struct link link = { .limit = limit };
	pthread_t source, carrier;
	struct error err;
	int status;

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, link.source), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, link.copy), 0);
	mirror.stream.in = mirror.stream.out = link.copy[1];
	mirror_select(&mirror, MIRROR_ALL);
	pthread_create(&source, NULL, run_source, &link);
	pthread_create(&carrier, NULL, run_link, &link);
	mirror.is_final = is_final;
	mirror.failures = failures;
	status = mirror_receive(&mirror, &err);
	failures = mirror.failures;
	close(link.copy[1]);
	pthread_join(source, NULL);
	pthread_join(carrier, NULL);
	close(link.source[0]);
	close(link.copy[0]);
	return status;
}

/* Records the source's outputs as a generation. All generations have times in the same second. */
static void record(int number)
{
	SCOPED_FREE char *touch =
		xasprintf("find source -newermt @2000 -exec touch -hd @1000.%03d {} +", number);
	const struct backup_env env = { .run_dir = "source", .home = "outputs", .resumes = true };
	struct catalog catalog;

	SHELL(touch);
	catalog_open(&catalog, &env);
	assert_int_equal(catalog_save(&catalog, IGNORE_ERROR), 0);
	catalog_release(&catalog);
	SHELL(touch);
}

/* Replaces all outputs by a checkpoint of two files, and a link to it. */
static void save(int number)
{
	SCOPED_FREE char *command = xasprintf(
		"n=%d; rm -rf source/outputs; mkdir -p source/outputs/$n; cd source/outputs; ln -s "
		"$n last; for f in $n/model.pt optimizer.pt; do head -c %d /dev/urandom >$f; done",
		number, FILE_BYTES);

	SHELL(command);
	record(number);
}

static int copy_first_generation(void **state)
{
	(void)state;
	SHELL("rm -rf source copy first; mkdir -p source/work copy");
	is_second_host = is_final = false;
	save(1);
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME " && cp -a copy/outputs first");
	carried = 0;
	return 0;
}

static void a_generation_arrives_whole_over_a_link_that_drops_after_each_save(void **state)
{
	(void)state;
	save(2);
	SHELL("cp -a source/outputs second");
	for (int number = 3; pull(FILE_BYTES / 2) < 0; number++) {
		assert_true(number < 10);
		SHELL("diff -r first copy/outputs");
		save(number);
	}
	SHELL("diff -r second copy/outputs");
	assert_in_range(carried, 2 * FILE_BYTES, 5 * FILE_BYTES / 2);
	assert_int_equal(pull(ALL), 0);
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME " && test ! -e source/.dstrain-pins && test ! -e copy/.dstrain-staged");
}

static void a_damaged_beginning_is_sent_again(void **state)
{
	(void)state;
	save(2);
	assert_int_equal(pull(FILE_BYTES / 2), -1);
	SHELL("for f in copy/.dstrain-staged/*.part; do echo damaged 1<>$f; done");
	assert_int_equal(pull(ALL), 1);
	SHELL("diff -r first copy/outputs");
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME);
}

static void rounds_from_a_final_source_do_not_fail_for_ever(void **state)
{
	(void)state;
	is_final = true;
	for (int round = 1; round <= 4; round++) {
		save(1 + round);
		assert_int_equal(pull(FILE_BYTES / 2), -1);
		SHELL("for f in copy/.dstrain-staged/*.part; do echo damaged 1<>$f; done");
		assert_int_equal(pull(ALL), round < 4 ? 1 : -1);
	}
}

static void a_generation_that_has_vanished_is_skipped(void **state)
{
	(void)state;
	save(2);
	assert_int_equal(pull(3 * FILE_BYTES / 2), -1);
	save(3);
	SHELL("rm -r source/.dstrain-pins");
	assert_int_equal(pull(ALL), 1);
	SHELL("diff -r first copy/outputs");
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME);
}

static void an_interrupted_commit_is_finished_without_the_source(void **state)
{
	(void)state;
	save(2);
	SHELL("rm copy/outputs/last; mkdir -p copy/outputs/last/obstacle");
	assert_int_equal(pull(ALL), -1);
	SHELL("rm -r copy/outputs/last");
	assert_int_equal(mirror_commit("copy", IGNORE_ERROR), 0);
	SHELL(SAME);
}

static void files_that_the_source_has_lost_stay(void **state)
{
	static const char *const losses[] = { "rm source/outputs/1/model.pt",
					      "rm -r source/outputs", "rm -r source/work",
					      "rm -r source" };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(losses); i++) {
		SHELL(losses[i]);
		pull(ALL);
		SHELL("diff -r first copy/outputs");
	}
}

static void the_second_host_supplies_only_a_newer_generation(void **state)
{
	(void)state;
	is_second_host = true;
	save(0);
	assert_int_equal(pull(ALL), 0);
	SHELL("diff -r first copy/outputs");
	save(2);
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME);
}

static void a_directory_and_a_link_change_places(void **state)
{
	(void)state;
	SHELL("cd source/outputs; rm last; mv 1 last; ln -s last 1");
	record(2);
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME);
}

static void whole_seconds_neither_repeat_nor_hide_a_change(void **state)
{
	(void)state;
	SHELL("find copy -exec touch -hd @1000 {} +");
	assert_int_equal(pull(ALL), 0);
	assert_true(carried < 1000);
	save(2);
	assert_int_equal(pull(ALL), 0);
	SHELL(SAME);
}

#define TEST(name) cmocka_unit_test_setup(name, copy_first_generation)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_generation_arrives_whole_over_a_link_that_drops_after_each_save),
		TEST(a_damaged_beginning_is_sent_again),
		TEST(rounds_from_a_final_source_do_not_fail_for_ever),
		TEST(a_generation_that_has_vanished_is_skipped),
		TEST(an_interrupted_commit_is_finished_without_the_source),
		TEST(files_that_the_source_has_lost_stay),
		TEST(the_second_host_supplies_only_a_newer_generation),
		TEST(a_directory_and_a_link_change_places),
		TEST(whole_seconds_neither_repeat_nor_hide_a_change),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
