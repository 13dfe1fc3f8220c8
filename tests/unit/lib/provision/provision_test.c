/* Hosts get what they lack, once, or say why they cannot. */
#include "tests/support/provisioned.h"

#include <signal.h>

#include "lib/base/json.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/provision/upload/upload_feed.h"
#include "lib/system/limit.h"
#include "lib/system/stop.h"

/* The shell takes none of the command's input, and leaves its environment as it was. */
static void must_run_a_line(struct process *shell)
{
	static const char lines[] = "umask; env | grep -c dstrain_; exec cat\nthe input of cat\n";
	struct process_status status;
	struct pollfd out = { .fd = shell->out, .events = POLLIN };
	struct buf said = { 0 };
	ssize_t got;

	assert_non_null(shell->ops);
	assert_int_equal(file_write_all(shell->in, lines, strlen(lines)), 0);
	file_close(&shell->in);
	while (poll(&out, 1, 60000) > 0 &&
	       (got = read(shell->out, buf_reserve(&said, 100), 100)) > 0)
		said.length += (size_t)got;
	buf_add(&said, "", 1);
	assert_string_equal(buf_text(&said), "0022\n0\nthe input of cat\n");
	assert_int_equal(process_wait(shell, clock_now() + 60, &status), 1);
	buf_release(&said);
	process_release(shell);
}

static void a_host_is_provisioned_once(void **state)
{
	struct host host = make_host("h", server_port);
	char *paths[] = { xasprintf("%s/id_rsa", directory), xasprintf("%s/copy", directory),
			  xasprintf("%s/id_rsa.pub", directory) };
	struct provision_files files = { 0 };
	char here[DIGEST_HEX], *program, *copy;
	struct host_sessions there = { 0 };
	struct error err;

	(void)state;
	shell("rm -rf %s/cache", directory);
	shell("cp %s %s", paths[0], paths[1]);
	assert_int_equal(provision_collect(&files, true, &err), 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(provision_add_file(&files, paths[i], true, &err), 0);
	assert_int_equal(files.count, 4); /* the same bytes under two names travel once */
	if (provision(&there, &host, &files, &err) < 0)
		fail_msg("%s", err.text);
	/* The program travels without debug information, and compressed. */
	assert_true(there.entries->sent > files.entries[1].bytes + files.entries[3].bytes);
	assert_true(there.entries->sent < files.entries[0].bytes);
	program = xasprintf("%s/bin/%s/dstrain", there.entries->cache_dir, files.entries[0].digest);
	copy = xasprintf("%s/data/%s", there.entries->cache_dir, files.entries[1].digest);
	assert_int_equal(access(program, X_OK), 0);
	assert_int_equal(digest_file(here, program, &err), 0);
	assert_string_equal(here, files.entries[0].digest);
	shell("LD_TRACE_LOADED_OBJECTS=1 %s >/dev/null", program); /* it is loaded, not run */
	assert_int_equal(provision(&there, &host, &files, &err), 0);
	assert_int_equal(there.entries->sent, 0);
	must_run_a_line(&there.entries->shell);
	shell("truncate -s 10 %s", copy);
	assert_int_equal(provision(&there, &host, &files, &err), 0);
	assert_in_range(there.entries->sent, files.entries[1].bytes / 2,
			files.entries[1].bytes + 24);
	assert_int_equal(digest_file(here, copy, &err), 0);
	assert_string_equal(here, files.entries[1].digest);
	free(program);
	free(copy);
	provision_files_release(&files);
	shell("rm %s", paths[1]);
	assert_int_equal(provision_collect(&files, true, &err), 0);
	assert_int_equal(provision_add_file(&files, paths[1], true, &err), -1);
	provision_files_release(&files);
	for (int i = 0; i < 3; i++)
		free(paths[i]);
	host_sessions_release(&there);
	host_release(&host);
}

static void a_host_without_gzip_gets_the_program_as_it_is(void **state)
{
	struct provision_files files = { 0 };
	char *lines, *program, here[DIGEST_HEX];
	struct host_sessions there = { 0 };
	struct process other;
	struct host host;
	struct error err;

	(void)state;
	shell("rm -rf %s/cache; mkdir %s/few", directory, directory);
	shell("for p in cat chmod mkdir mv rm sleep uname wc; do ln -s $(command -v $p) %s/few; "
	      "done",
	      directory);
	lines = xasprintf("ForceCommand PATH=%s/few /bin/sh -c \"$SSH_ORIGINAL_COMMAND\"",
			  directory);
	host = make_host("h", start_server(&other, lines));
	assert_int_equal(provision_collect(&files, true, &err), 0);
	if (provision(&there, &host, &files, &err) < 0)
		fail_msg("%s", err.text);
	assert_int_equal(there.entries->sent, files.entries[0].bytes);
	program = xasprintf("%s/bin/%s/dstrain", there.entries->cache_dir, files.entries[0].digest);
	assert_int_equal(digest_file(here, program, &err), 0);
	assert_string_equal(here, files.entries[0].digest);
	provision_files_release(&files);
	free(program);
	free(lines);
	host_sessions_release(&there);
	host_release(&host);
	process_release(&other);
}

/* A host with a program that prints a line. */
#define WITH(program, line)                                                                   \
	"ForceCommand d=$(mktemp -d); printf \"#!/bin/sh\\necho " line "\" >$d/" program "; " \
	"chmod 700 $d/" program "; PATH=$d:$PATH sh -c \"$SSH_ORIGINAL_COMMAND\"; rm -r $d"

#if defined(__x86_64__)
#define OTHER "aarch64"
#else
#define OTHER "x86_64"
#endif

static void a_host_that_cannot_be_provisioned_says_why(void **state)
{
	static const struct {
		const char *lines, *says;
	} cases[] = {
		{ "ForceCommand export XDG_CACHE_HOME=/dev/null; sh -c \"$SSH_ORIGINAL_COMMAND\"",
		  "h: mkdir: cannot create directory" },
		{ WITH("uname", "pdp11"),
		  "h: unsupported architecture pdp11; run without this host" },
		{ WITH("uname", OTHER),
		  "run `make hosts ARCH=" OTHER "` in the dstrain source tree" },
		{ WITH("getconf", "glibc 2.3"),
		  ", but the host has glibc 2.3; run `make hosts` in " },
		{ "ForceCommand export XDG_CACHE_HOME=\"/tmp/it's\"; "
		  "sh -c \"$SSH_ORIGINAL_COMMAND\"; rm -rf \"/tmp/it's\"",
		  "h: cache directory '/tmp/it's/dstrain' must be an absolute path without "
		  "special" },
		{ "ForceCommand echo This account is not available.; exit 1",
		  "h: This account is not available. (the remote command: exit status 1)" },
	};
	struct provision_files files = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(provision_collect(&files, true, &err), 0);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct process other;
		struct host host = make_host("h", start_server(&other, cases[i].lines));
		struct host_sessions there = { 0 };

		assert_int_equal(provision(&there, &host, &files, &err), -1);
		if (!strstr(err.text, cases[i].says))
			fail_msg("no '%s' in: %s", cases[i].says, err.text);
		host_sessions_release(&there);
		host_release(&host);
		process_release(&other);
	}
	provision_files_release(&files);
}

static void a_file_that_changes_before_its_upload_is_refused(void **state)
{
	static const char *const edits[] = { "echo 2,2 >", "echo 1 >" };
	struct host host = make_host("h", server_port);
	char *path = xasprintf("%s/table", directory);
	struct host_sessions there = { 0 };
	struct error err;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(edits); i++) {
		struct provision_files files = { 0 };

		shell("echo 1,1 >%s", path);
		assert_int_equal(provision_collect(&files, true, &err), 0);
		assert_int_equal(provision_add_file(&files, path, true, &err), 0);
		shell("%s%s", edits[i], path);
		assert_int_equal(provision(&there, &host, &files, &err), -1);
		assert_non_null(strstr(err.text, "/table' has changed since the run started"));
		shell("[ ! -e %s/data/%s ]", there.entries->cache_dir, files.entries[1].digest);
		provision_files_release(&files);
	}
	host_sessions_release(&there);
	host_release(&host);
	free(path);
}

static struct json *parse(char *text)
{
	struct error err;
	struct json *json = json_parse(text, strlen(text), &err);

	assert_non_null(json);
	free(text);
	return json;
}

static double feed_began;

/* Stops the agent, and reports 1.5 MB per round trip until a second channel has opened its pipe. */
static int play_long_link(void *feed, const struct json *beat, struct error *err)
{
	const struct json *pipe = json_at(json_get(beat, "pipes"), 0);
	double rtt_s, measured;
	char *opened;
	int status;

	if (!pipe)
		return 0;
	kill((pid_t)json_get_count(pipe, "pid", 0), SIGSTOP);
	clock_sleep(0.2);
	upload_feed_beat(feed, beat, err);
	measured = clock_now();
	rtt_s = measured - feed_began;
	opened =
		xasprintf("[ $(ls -l /proc/[0-9]*/fd 2>/dev/null | grep -cF 'pipe:[%llu]') -gt 2 ]",
			  json_get_count(pipe, "inode", 0));
	while (system(opened) != 0 && clock_now() < measured + 20) {
		struct json *fast = parse(xasprintf("{\"received\": %.0f}",
						    1.5e6 * (clock_now() - measured) / rtt_s));

		upload_feed_beat(feed, fast, err);
		json_free(fast);
		clock_sleep(0.05);
	}
	status = system(opened) == 0 ? 0 : -1;
	kill((pid_t)json_get_count(pipe, "pid", 0), SIGCONT);
	free(opened);
	return status;
}

static void a_file_arrives_in_order_over_several_channels(void **state)
{
	struct host host = make_host("h", server_port);
	char *path = xasprintf("%s/large", directory);
	struct json *request =
		parse(xstrdup("{\"do\": \"transfer\", \"files\": [0], \"offsets\": [0]}"));
	struct provision_files files = { 0 };
	struct host_sessions there = { 0 };
	struct upload_agent agent = { .stop = stop_flag() };
	struct upload_feed *feed;
	struct error err;
	const char *digest;

	(void)state;
	shell("head -c 30000000 /dev/urandom >%s", path);
	assert_int_equal(provision_collect(&files, true, &err), 0);
	assert_int_equal(provision(&there, &host, &files, &err), 0);
	assert_int_equal(provision_add_file(&files, path, true, &err), 0);
	digest = files.entries[1].digest;
	agent.session = there.entries;
	assert_int_equal(
		upload_agent_open(&agent,
				  parse(xasprintf("{\"key\": \"%s\", \"ports\": \"\", \"files\": "
						  "[{\"digest\": \"%s\", \"origin\": \"%s\", "
						  "\"bytes\": 30000000}]}",
						  digest, digest, digest)),
				  &err),
		0);
	upload_agent_send(&agent, json_clone(request));
	feed_began = clock_now();
	feed = upload_feed_start(&agent, &files, request);
	assert_int_equal(upload_agent_await(&agent, play_long_link, feed, &err), 0);
	upload_feed_end(feed, false);
	shell("cmp %s %s/data/%s", path, there.entries->cache_dir, digest);
	upload_agent_release(&agent);
	host_sessions_release(&there);
	provision_files_release(&files);
	host_release(&host);
	json_free(request);
	free(path);
}

/* The last test: a signal that came stays. */
static void a_signal_ends_an_upload(void **state)
{
	struct host host = make_host("h", server_port);
	struct provision_files files = { 0 };
	struct host_sessions there = { 0 };
	struct error err;

	(void)state;
	shell("rm -rf %s/cache", directory);
	assert_int_equal(provision_collect(&files, true, &err), 0);
	stop_install(false);
	raise(SIGTERM);
	assert_int_equal(provision(&there, &host, &files, &err), -1);
	assert_string_equal(err.text, "interrupted");
	provision_files_release(&files);
	host_sessions_release(&there);
	host_release(&host);
}

static int refuse(void *arg, const struct host_sessions *sessions, struct error *err)
{
	*(uint64_t *)arg = sessions->entries[0].memory_bytes;
	return error_set(err, "too small");
}

static void a_refused_host_tells_its_memory_and_receives_nothing(void **state)
{
	struct host host = make_host("h", server_port);
	struct host_sessions got = { .admits = true };
	struct provision_files files = { 0 };
	struct error err;
	uint64_t bytes = 0;
	int status = 0;
	char name[] = "refused", *paths[] = { name };

	(void)state;
	shell("echo never sent >refused");
	assert_int_equal(provision_collect(&files, true, &err), 0);
	assert_int_equal(provision_add_file(&files, paths[0], true, &err), 0);
	files.admit = refuse;
	files.admit_arg = &bytes;
	assert_int_equal(provision_hosts(&got, &(struct hosts){ .entries = &host, .count = 1 },
					 &files, 1, &status, &err),
			 1);
	assert_string_equal(err.text, "too small");
	assert_int_equal(bytes, limit_memory().bytes);
	assert_true(got.refused && got.entries[0].lacks_data);
	assert_int_equal(got.entries[0].sent, 0);
	host_sessions_release(&got);
	/* After an upload, the query alone finds the file. */
	got = (struct host_sessions){ 0 };
	assert_int_equal(provision(&got, &host, &files, &err), 0);
	host_sessions_release(&got);
	got = (struct host_sessions){ .admits = true };
	provision_hosts(&got, &(struct hosts){ .entries = &host, .count = 1 }, &files, 1, &status,
			&err);
	assert_true(got.refused && !got.entries[0].lacks_data);
	host_sessions_release(&got);
	provision_files_release(&files);
	host_release(&host);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_host_is_provisioned_once),
		cmocka_unit_test(a_host_without_gzip_gets_the_program_as_it_is),
		cmocka_unit_test(a_host_that_cannot_be_provisioned_says_why),
		cmocka_unit_test(a_file_that_changes_before_its_upload_is_refused),
		cmocka_unit_test(a_file_arrives_in_order_over_several_channels),
		cmocka_unit_test(a_refused_host_tells_its_memory_and_receives_nothing),
		cmocka_unit_test(a_signal_ends_an_upload),
	};

	play_agent(argc, argv);
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
