/* The orchestrator compares what the workers say of themselves. */
/* tags: threads */
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/supervise.h"
#include "lib/orchestrator/watch.h"
#include "lib/system/log.h"

static char empty[] = "", checksum[] = "ab12";

static void plan_of(void *arg, size_t channel, struct control_plan *plan)
{
	(void)arg;
	(void)channel;
	*plan = (struct control_plan){ .recipe = empty,
				       .network = empty,
				       .data_addr = empty,
				       .cache_dir = empty,
				       .bench = { .collective = empty },
				       .probe = empty,
				       .plan = empty };
}

static void say_hello(struct watch *w, struct channel *channel, char *kernel, uint32_t cores)
{
	struct control_hello hello = { .release = empty,
				       .cores = cores,
				       .digest = checksum,
				       .machine = empty,
				       .address = empty,
				       .kernel = kernel,
				       .kills_file = empty };
	struct control_frame frame;
	struct error err;

	control_put_hello(&channel->reader.in, &hello);
	assert_int_equal(control_next(&channel->reader, &frame, &err), 1);
	assert_int_equal(watch_take(w, channel, &frame, &err), 0);
}

static void kernels_are_compared_in_whatever_order_hosts_report(void **state)
{
	char name[] = "h", plain[] = "plain", avx2[] = "avx2";
	const struct host host = { .name = name };
	struct channel channels[4] = { 0 };
	struct supervise s = { .channels = channels, .count = 4, .world = 4, .plan_of = plan_of };
	struct watch_rank rank_states[4] = { 0 };
	struct watch w = { .s = &s, .rank_states = rank_states };

	(void)state;
	for (size_t i = 0; i < 4; i++) {
		channels[i].host = &host;
		channels[i].checksum = checksum;
	}
	say_hello(&w, &channels[2], avx2, 1);
	say_hello(&w, &channels[3], avx2, 1);
	assert_false(w.kernels_differ);
	say_hello(&w, &channels[1], plain, 1);
	assert_true(w.kernels_differ);
	for (size_t i = 0; i < 4; i++) {
		channels[i].process.in = channels[i].process.out = channels[i].process.err = -1;
		channel_close(&channels[i]);
	}
}

static void listen_as(struct watch *w, struct channel *channel, unsigned rank)
{
	const struct control_address address = { empty, empty, 1, empty, 1 };
	struct control_frame frame;
	struct error err;

	control_put_address(&channel->reader.in, rank, &address);
	assert_int_equal(control_next(&channel->reader, &frame, &err), 1);
	assert_int_equal(watch_take(w, channel, &frame, &err), 0);
}

static char said[256];

static void keep(const char *text)
{
	snprintf(said, sizeof(said), "%s", text);
}

static void hosts_without_slots_are_told_their_number_of_workers(void **state)
{
	char name[] = "h", plain[] = "plain";
	const struct host host = { .name = name, .one_slot = true };
	struct channel channels[2] = { 0 };
	struct supervise s = { .channels = channels, .count = 2, .world = 2, .plan_of = plan_of };
	struct watch_rank rank_states[2] = { 0 };
	struct watch w = { .s = &s, .rank_states = rank_states };

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		channels[i].host = &host;
		channels[i].checksum = checksum;
		channels[i].first_rank = i;
		channels[i].ranks = 1;
		say_hello(&w, &channels[i], plain, 2 + 14 * i);
	}
	log_also(keep);
	listen_as(&w, &channels[0], 0);
	assert_string_equal(said, "");
	listen_as(&w, &channels[1], 1);
	log_also(NULL);
	assert_non_null(
		strstr(said, "'h' has 16 cores and no `slots` setting; running one worker"));
	for (size_t i = 0; i < 2; i++) {
		channels[i].process.in = channels[i].process.out = channels[i].process.err = -1;
		channel_close(&channels[i]);
		control_address_release(&rank_states[i].address);
	}
}

static void a_reason_for_leaving_outranks_a_lost_peer_in_either_order(void **state)
{
	char name[] = "h", plain[] = "plain", lost[] = "lost rank 1", reason[] = "uneven steps";
	const struct host host = { .name = name };
	const struct control_failure failures[] = {
		{ .lost_peer = true, .text = lost },
		{ .lost_peer = true, .explains = true, .text = reason },
	};

	(void)state;
	for (unsigned first = 0; first < 2; first++) {
		struct channel channel = { .host = &host, .checksum = checksum, .ranks = 2 };
		struct supervise s = {
			.channels = &channel, .count = 1, .world = 2, .plan_of = plan_of
		};
		struct watch_rank rank_states[2] = { 0 };
		struct watch w = { .s = &s, .rank_states = rank_states };
		struct control_frame frame;
		struct error err;

		say_hello(&w, &channel, plain, 1);
		for (unsigned i = 0; i < 2; i++) {
			control_put_failure(&channel.reader.in, i ^ first, &failures[i ^ first]);
			assert_int_equal(control_next(&channel.reader, &frame, &err), 1);
			assert_int_equal(watch_take(&w, &channel, &frame, &err), 0);
		}
		assert_string_equal(w.failure.text, "rank 1 on 'h': uneven steps");
		assert_false(w.own_failure || s.nonfinite);
		channel.process.in = channel.process.out = channel.process.err = -1;
		channel_close(&channel);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(kernels_are_compared_in_whatever_order_hosts_report),
		cmocka_unit_test(hosts_without_slots_are_told_their_number_of_workers),
		cmocka_unit_test(a_reason_for_leaving_outranks_a_lost_peer_in_either_order),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
