/* What the orchestrator's end of a worker moves, against a real program. */
/* tags: threads */
#include "tests/support/unit.h"

#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/failure.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

enum { CHECKPOINT_BYTES = 8 << 20 };

/* Moves bytes until nothing is left to write and `count` bytes came back. */
static void move_until(struct channel *channel, size_t count, double deadline)
{
	struct pollfd polls[CHANNEL_POLLS];

	while (channel->out.length > 0 || channel->reader.in.length < count) {
		assert_true(clock_now() < deadline && !channel->ended);
		channel_polls(channel, polls);
		poll(polls, CHANNEL_POLLS, 100);
		channel_move(channel, polls);
	}
}

static void a_long_text_goes_through_a_pipe_in_order(void **state)
{
	char program[] = "/bin/cat";
	char *argv[] = { program, NULL };
	char name[] = "here";
	const struct host host = { .name = name };
	struct channel channel = { .host = &host };
	unsigned char *bytes = xmalloc(CHECKPOINT_BYTES);
	struct error err;

	(void)state;
	for (size_t i = 0; i < CHECKPOINT_BYTES; i++)
		bytes[i] = (unsigned char)(i * 2654435761u >> 13);
	assert_int_equal(process_start(&channel.process, argv, NULL, &err), 0);
	assert_int_equal(channel_open(&channel, "/dev/null", &err), 0);
	buf_add(&channel.out, bytes, CHECKPOINT_BYTES);
	move_until(&channel, CHECKPOINT_BYTES, clock_now() + 60);
	assert_int_equal(channel.reader.in.length, CHECKPOINT_BYTES);
	assert_memory_equal(channel.reader.in.data, bytes, CHECKPOINT_BYTES);
	channel_end_input(&channel);
	assert_true(channel_reap(&channel, clock_now() + 60));
	assert_true(channel.status.exited && channel.status.code == 0);
	channel_close(&channel);
	free(bytes);
}

static char logged[1024];

static void keep_log(const char *text)
{
	snprintf(logged, sizeof(logged), "%s", text);
}

/* Compares the hellos of two hosts. A warning has to name the remedy. */
static bool compare_kernels(const char *one, const char *two, const char *remedy)
{
	char here[] = "here", there[] = "there";
	const struct host hosts[] = { { .name = here }, { .name = there } };
	struct channel first = { .host = &hosts[0], .hello.kernel = xstrdup(one) };
	struct channel other = { .host = &hosts[1], .hello.kernel = xstrdup(two) };
	bool differ = channel_compare(&first, &other);

	assert_true(!remedy || strstr(logged, remedy));
	free(first.hello.kernel);
	free(other.hello.kernel);
	return differ;
}

static void hosts_with_other_kernels_are_named_with_a_remedy(void **state)
{
	(void)state;
	log_also(keep_log);
	assert_false(compare_kernels("avx2", "avx2", NULL));
	assert_true(compare_kernels("avx512", "avx2", "set DSTRAIN_ISA=avx2 to use"));
	assert_true(compare_kernels("plain", "avx2", "set DSTRAIN_ISA=plain to use"));
	assert_true(compare_kernels("plain", "plain and libopenblasp-r0.3.21.so",
				    "set DSTRAIN_ISA=plain and DSTRAIN_OPENBLAS=no to use"));
	assert_true(compare_kernels("avx2 and libopenblas.so.0", "avx2",
				    "set DSTRAIN_ISA=avx2 and DSTRAIN_OPENBLAS=no to use"));
	log_also(NULL);
}

static void expect_postmortem(struct process_status status, const char *expected)
{
	char name[] = "h", line[] = "bye";
	const struct host host = { .name = name };
	struct channel channel = {
		.host = &host, .first_rank = 2, .ranks = 1, .gone = true, .status = status
	};
	struct buf cause = { 0 }, output = { 0 };

	channel.tail[CHANNEL_TAIL - 1] = line;
	failure_describe(&channel, &cause);
	failure_quote_log(&channel, &output);
	assert_non_null(strstr(buf_text(&cause), expected));
	assert_string_equal(buf_text(&output), "last output of rank 2 on 'h':\n  bye\n");
	buf_release(&cause);
	buf_release(&output);
}

static void the_end_of_a_worker_is_explained(void **state)
{
	(void)state;
	expect_postmortem((struct process_status){ .signal = SIGBUS }, "a disk may be full");
	expect_postmortem((struct process_status){ .signal = SIGILL }, "CPU does not support");
	expect_postmortem((struct process_status){ .exited = true, .code = 127 },
			  "rank 2 on 'h' could not be started");
	expect_postmortem((struct process_status){ .exited = true }, "exited unexpectedly");
	expect_postmortem((struct process_status){ 0 }, "disconnected: connection closed");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_long_text_goes_through_a_pipe_in_order),
		cmocka_unit_test(hosts_with_other_kernels_are_named_with_a_remedy),
		cmocka_unit_test(the_end_of_a_worker_is_explained),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
