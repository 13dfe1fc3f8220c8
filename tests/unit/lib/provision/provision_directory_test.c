/* A user's directory arrives on a host as it is here, once, and is laid out for each run. */
#include "tests/support/provisioned.h"

#include <pthread.h>

#include "lib/config/opt.h"
#include "lib/protocol/control.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/code_snapshot.h"
#include "lib/provision/program_inputs.h"
#include "runtime/agent/work_copy.h"

static const struct code_snapshot no_code;
static char first[] = "first", second[] = "second", third[] = "third", one[] = "one",
	    kept[] = "kept";

/* A host that was provisioned with the directory `path`, as a worker there knows it. */
struct there {
	struct provision_files files;
	struct program_inputs inputs;
	struct control_plan plan;
	uint64_t sent;
};

static void send_with(struct there *there, const char *path, const struct opt_texts *inputs)
{
	struct host host = make_host("h", server_port);
	struct host_sessions got = { 0 };
	struct error err;
	size_t count;

	*there = (struct there){ 0 };
	if (provision_collect(&there->files, true, &err) < 0 ||
	    program_inputs_find(&there->inputs, inputs, path, &err) < 0 ||
	    program_inputs_add(&there->inputs, &there->files, &no_code, &err) < 0)
		fail_msg("%s", err.text);
	there->files.inputs = &there->inputs;
	if (provision_add_directory(&there->files, path, "train.py", &no_code, &err) < 0 ||
	    provision(&got, &host, &there->files, &err) < 0)
		fail_msg("%s", err.text);
	there->plan.cache_dir = xstrdup(got.entries->cache_dir);
	there->sent = got.entries->sent;
	count = there->files.count;
	there->plan.files = (uint32_t)count - 1;
	there->plan.paths = xcalloc(count, sizeof(char *));
	there->plan.digests = xcalloc(count, sizeof(char *));
	for (size_t i = 1; i < count; i++) {
		there->plan.paths[i - 1] = there->files.entries[i].input
						   ? there->files.entries[i].input
						   : there->files.entries[i].path;
		there->plan.digests[i - 1] = there->files.entries[i].digest;
	}
	host_sessions_release(&got);
	host_release(&host);
}

static void send_directory(struct there *there, const char *path)
{
	send_with(there, path, &(struct opt_texts){ 0 });
}

static void there_release(struct there *there)
{
	program_inputs_release(&there->inputs);
	free(there->plan.paths);
	free(there->plan.digests);
	free(there->plan.cache_dir);
	provision_files_release(&there->files);
}

static char *lay_out(const struct there *there, const char *path)
{
	struct error err;
	char *copy = work_copy_update(&there->plan, path, &err);

	if (!copy)
		fail_msg("%s", err.text);
	return copy;
}

static void a_directory_arrives_as_it_is_here(void **state)
{
	struct there there;
	char *copy;

	(void)state;
	shell("mkdir -p proj/lib/deep proj/data elsewhere && cd proj && echo 'import lib' "
	      ">train.py && "
	      "echo x >lib/deep/a.py && : >lib/empty.py && printf '#!/bin/sh\\n' >tool && "
	      "chmod 755 tool && head -c 3000000 /dev/urandom >large.bin && echo big >data/set && "
	      "echo /data/ >.gitignore && echo else >../elsewhere/file && ln -s ../elsewhere/file "
	      "copied && "
	      "ln -s ../lib/deep lib/linked && ln -s %s/elsewhere out && ln -s nowhere dangling",
	      directory);
	send_directory(&there, "proj");
	assert_int_equal(there.files.count, 2);
	there.plan.work = one;
	copy = lay_out(&there, "proj");
	shell("rm proj/dangling proj/data/set && "
	      "diff -r -x '.dstrain-*' proj %s && test -x %s/tool && ! test -x %s/train.py",
	      copy, copy, copy);
	free(copy);
	there_release(&there);
}

/* Returns the bytes that were sent. */
static uint64_t send_and_compare(const struct opt_texts *inputs, const char *afterwards)
{
	struct there there;
	uint64_t sent;
	char *copy;

	send_with(&there, "many", inputs);
	there.plan.work = one;
	shell("rm -rf %s/work/one*", there.plan.cache_dir);
	copy = lay_out(&there, "many");
	shell("diff -r many/data %s/data && cd %s && %s", copy, copy, afterwards);
	sent = there.sent;
	free(copy);
	there_release(&there);
	return sent;
}

static void only_changed_inputs_are_sent_again(void **state)
{
	struct opt_texts inputs = { 0 };

	(void)state;
	opt_texts_add(&inputs, "data");
	shell("mkdir -p many/data/sub && cd many && touch train.py data/.empty && echo data "
	      ">.gitignore && "
	      "head -c 17000000 /dev/urandom >data/large && cd data/sub && "
	      "head -c 3000000 /dev/urandom | split -b 10001");
	assert_true(
		send_and_compare(&inputs, "echo x | tee -a data/large data/sub/xaa >/dev/null") >
		20000000);
	/* Inputs that a program modifies are sent once more, and from then on copied. */
	assert_true(send_and_compare(&inputs, "echo x | tee data/large >data/sub/xaa") > 17000000);
	assert_in_range(send_and_compare(&inputs, "true"), 1, 10000);
	shell("echo 2 >many/data/sub/xab");
	assert_in_range(send_and_compare(&inputs,
					 "find ../../data -size 17000000c -exec dd if=/dev/zero "
					 "of={} count=1 conv=notrunc status=none \\;"),
			10000, 4000000);
	assert_in_range(send_and_compare(&inputs, "true"), 17000000, 18000000);
	opt_texts_release(&inputs);
}

static void a_huge_input_is_linked_and_checked_by_its_time(void **state)
{
	char name[] = SNAPSHOT_INPUT "set/huge", digest[] = "0123456789", cache[] = "cache";
	char *paths[] = { name }, *digests[] = { digest }, *copy;
	struct control_plan plan = {
		.cache_dir = cache, .work = first, .files = 1, .paths = paths, .digests = digests
	};
	struct error err;

	(void)state;
	shell("mkdir -p cache/data && cd cache/data && truncate -s 50G %s && touch -d @%lld %s",
	      digest, (long long)snapshot_time(digest), digest);
	copy = work_copy_update(&plan, "none", &err);
	assert_non_null(copy);
	shell("test %s/set/huge -ef cache/data/%s && echo x >>%s/set/huge", copy, digest, copy);
	plan.work = second;
	assert_null(work_copy_update(&plan, "none", &err));
	assert_non_null(strstr(err.text, "has been modified or removed"));
	free(copy);
}

enum { WORKERS = 6 };

struct worker {
	struct there *there;
	char *copy;
	pthread_t thread;
};

static void *work(void *arg)
{
	struct worker *worker = arg;
	struct control_plan plan = worker->there->plan;
	struct error err;

	plan.first_rank = (uint32_t)(uintptr_t)worker->copy;
	worker->copy = work_copy_update(&plan, "shared", &err);
	return NULL;
}

static void workers_of_a_run_share_a_copy_that_other_runs_do_not_see(void **state)
{
	struct worker workers[WORKERS];
	struct there there;
	char *other;

	(void)state;
	shell("mkdir -p shared/sub && cd shared && touch train.py $(seq -f 'sub/%%g' 300)");
	send_directory(&there, "shared");
	there.plan.work = first;
	for (uintptr_t i = 0; i < WORKERS; i++) {
		workers[i] = (struct worker){ .there = &there, .copy = (char *)i };
		pthread_create(&workers[i].thread, NULL, work, &workers[i]);
	}
	for (size_t i = 0; i < WORKERS; i++) {
		pthread_join(workers[i].thread, NULL);
		assert_non_null(workers[i].copy);
		assert_string_equal(workers[i].copy, workers[0].copy);
	}
	shell("diff -r -x '.dstrain-*' shared %s && echo changed >%s/train.py", workers[0].copy,
	      workers[0].copy);
	there.plan.work = second;
	other = lay_out(&there, "shared");
	shell("diff -r -x '.dstrain-*' shared %s && test $(ls %s/work | wc -l) = 6", other,
	      there.plan.cache_dir);
	free(other);
	for (size_t i = 0; i < WORKERS; i++)
		free(workers[i].copy);
	there_release(&there);
}

static char *send_and_update(const char *path)
{
	struct there there;
	char *copy;

	send_directory(&there, path);
	there.plan.work = kept;
	copy = lay_out(&there, path);
	there_release(&there);
	return copy;
}

static void an_update_replaces_code_and_keeps_what_the_program_wrote(void **state)
{
	char *copy;

	(void)state;
	shell("mkdir updated && cd updated && for f in train.py old.py input log; do echo 1 >$f; "
	      "done && head -c 2000000 /dev/urandom | gzip >large.gz");
	copy = send_and_update("updated");
	shell("cd %s && for f in train.py log checkpoint; do echo host >$f; done", copy);
	free(copy);
	shell("cd updated && rm old.py && for f in train.py input log checkpoint; do echo 2 >$f; "
	      "done");
	copy = send_and_update("updated");
	shell("cmp updated/large.gz %s/large.gz && cd %s && test ! -e old.py && "
	      "test \"$(echo $(cat train.py input log checkpoint))\" = '2 2 host host'",
	      copy, copy);
	free(copy);
}

static void expect_refusal(const char *path, const char *text)
{
	struct provision_files files = { 0 };
	struct error err;

	assert_int_equal(provision_add_directory(&files, path, "train.py", &no_code, &err), -1);
	assert_string_equal(err.text, text);
	provision_files_release(&files);
}

static void what_is_no_program_is_refused(void **state)
{
	(void)state;
	shell("mkdir -p vast/images vast/lib && touch vast/train.py vast/lib/x && "
	      "truncate -s 600M vast/images/all");
	expect_refusal("vast",
		       "directory 'vast' is too large to upload: 600.0 MiB in 3 files, mostly in "
		       "'images'; name data in the recipe key inputs, and add files that the "
		       "program does not need to .dstrainignore");
	shell("rm vast/images/all && cd vast/images && seq 20100 | xargs touch");
	expect_refusal("vast", "directory 'vast' is too large to upload: 0 B in more than 20000 "
			       "files, mostly in 'images'; name data in the recipe key inputs, and "
			       "add files that the program does not need to .dstrainignore");
}

static void a_link_to_what_a_host_lacks_is_said_there(void **state)
{
	struct there there;
	struct error err;

	(void)state;
	shell("mkdir -p linking set && touch linking/train.py && ln -s ../set linking/data");
	send_directory(&there, "linking");
	shell("rmdir set");
	there.plan.work = third;
	assert_null(work_copy_update(&there.plan, "linking", &err));
	assert_non_null(
		strstr(err.text, "'data' in the program's directory is a symbolic link to '/tmp/"));
	assert_non_null(strstr(
		err.text,
		"/set', which does not exist on this host; add 'data' to the recipe key inputs"));
	there_release(&there);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_directory_arrives_as_it_is_here),
		cmocka_unit_test(only_changed_inputs_are_sent_again),
		cmocka_unit_test(a_huge_input_is_linked_and_checked_by_its_time),
		cmocka_unit_test(workers_of_a_run_share_a_copy_that_other_runs_do_not_see),
		cmocka_unit_test(an_update_replaces_code_and_keeps_what_the_program_wrote),
		cmocka_unit_test(what_is_no_program_is_refused),
		cmocka_unit_test(a_link_to_what_a_host_lacks_is_said_there),
	};

	play_agent(argc, argv);
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
