/* Steps of a survey on real transports, and the parts of a flow that need none. */
#include "tests/support/unit.h"

#include <math.h>

#include "tests/support/cluster.h"

#include "runtime/probe/probe_pace.h"
#include "runtime/probe/probe_step.h"
#include "runtime/probe/probe_tally.h"

enum { WORLD = 4 };

/* A ring of flows both ways, and a star: a rank sends and receives several at once. */
static size_t make_flows(struct survey_flow *flows, bool star)
{
	size_t count = 0;

	for (int i = 0; i < WORLD; i++) {
		if (star && i > 0) {
			flows[count++] = (struct survey_flow){ 0, i };
			flows[count++] = (struct survey_flow){ i, 0 };
		} else if (!star) {
			flows[count++] = (struct survey_flow){ i, (i + 1) % WORLD };
		}
	}
	return count;
}

static void lead(struct probe_team *team, enum survey_kind kind, bool star)
{
	struct survey_flow flows[2 * WORLD];
	struct survey_result results[2 * WORLD] = { 0 };
	struct survey_step step = { .kind = kind, .flows = flows, .seconds = 0.02, .why = "test" };
	struct error err;

	step.count = make_flows(flows, star);
	cluster_must(probe_team_lead(team, &step, results, &err), &err);
	for (size_t i = 0; i < step.count; i++) {
		if (kind == SURVEY_PING) {
			assert(results[i].rtt_min_s > 0);
			assert(results[i].rtt_s >= results[i].rtt_min_s && results[i].rtt_s < 10);
		} else {
			assert(results[i].bytes_per_s > 1000 && results[i].bytes_per_s < 1e12);
			assert(results[i].spread >= 0);
			assert(results[i].streams == net_streams(team->net, 1));
		}
	}
}

static void body(int rank, struct net *net, void *arg)
{
	struct probe_team team = { .net = net };
	struct error err;

	(void)arg;
	probe_team_begin(&team);
	for (int i = 0; rank == 0 && i < 2; i++) {
		lead(&team, SURVEY_PING, i);
		lead(&team, SURVEY_FLOWS, i);
	}
	cluster_must(rank == 0 ? probe_team_dismiss(&team, &err) : probe_team_follow(&team, &err),
		     &err);
	assert(rank > 0 || (team.steps == 4 && team.bytes > 10 * 4096));
	probe_team_release(&team);
}

static void a_step_measures_every_flow_on_every_transport(void **state)
{
	(void)state;
	cluster_run_every(WORLD, 0, body, NULL);
	cluster_run("tcp streams=3 shared_memory=no", WORLD, body, NULL);
}

/* Messages of 1000 bytes every 10 ms; the receiver sleeps from 95 ms to 145 ms. */
static void a_rate_is_that_of_the_link_also_when_the_receiver_sleeps(void **state)
{
	struct probe_tally tally = { .seconds = 1, .streams = 1 };

	(void)state;
	for (int i = 0; i <= 100; i++) {
		double at = i * 0.01;

		probe_tally_add(&tally, at > 0.095 && at < 0.145 ? 0.145 : at, 1000);
	}
	assert_true(fabs(probe_tally_rate(&tally) / 1e5 - 1) < 0.02);
	assert_true(probe_tally_spread(&tally) > 0.001 && probe_tally_spread(&tally) < 0.1);
}

static void a_rate_that_wanders_is_less_sure_than_one_that_jitters(void **state)
{
	struct probe_tally wanders = { .seconds = 1 }, jitters = { .seconds = 1 };

	(void)state;
	for (int i = 0; i <= 1000; i++) {
		probe_tally_add(&wanders, i * 1e-3, i < 500 ? 900 : 1100);
		probe_tally_add(&jitters, i * 1e-3, i * 7919 % 1000 < 500 ? 900 : 1100);
	}
	assert_true(probe_tally_spread(&wanders) > 1.5 * probe_tally_spread(&jitters));
	assert_true(probe_tally_spread(&jitters) < 0.01);
}

static void few_messages_say_nothing_of_how_sure_they_are(void **state)
{
	struct probe_tally tally = { .seconds = 0.1 };

	(void)state;
	assert_false(probe_tally_add(&tally, 5, 1000));
	assert_true(probe_tally_add(&tally, 10, 1000));
	assert_true(fabs(probe_tally_rate(&tally) - 200) < 1e-3);
	assert_true(probe_tally_spread(&tally) == 1);
}

/* Feeds a tally on a path of 100 ms with messages every 5 ms, at the rates (MB/s) of successive
 * round trips; the last `period` of them repeat. Returns the rate once the tally is ready. */
static double rate_when_ready(const double *rates, size_t count, size_t period, bool cold)
{
	struct probe_tally tally = { .seconds = 0.4, .rtt_s = 0.1, .streams = 1, .cold = cold };

	for (size_t i = 0; i < 1000; i++) {
		size_t trip = i / 20 < count ? i / 20 : count - period + (i / 20 - count) % period;

		if (probe_tally_add(&tally, (double)i * 5e-3, (size_t)(rates[trip] * 5e3)))
			return probe_tally_rate(&tally) * 1e-6;
	}
	return NAN;
}

static void the_burst_of_a_token_bucket_is_not_the_rate(void **state)
{
	struct probe_tally tally = { .seconds = 0.15, .streams = 1 };
	double now = 0;

	(void)state;
	while (!probe_tally_add(&tally, now, 4000))
		now += 4000 / (now < 0.2 ? 4e5 : 2.4e5);
	assert_true(fabs(probe_tally_rate(&tally) / 2.4e5 - 1) < 0.02);
}

static void a_pause_in_slow_start_is_not_the_rate(void **state)
{
	static const double rates[] = { 1, 2, 4, 4, 4, 4, 4, 4, 8, 12 };

	(void)state;
	assert_true(fabs(rate_when_ready(rates, ARRAY_SIZE(rates), 1, true) - 12) < 0.6);
}

static void bursts_after_lost_packets_lengthen_the_window(void **state)
{
	static const double rates[] = { 0.5, 2, 6, 11, 7, 3.5 };

	(void)state;
	assert_true(fabs(rate_when_ready(rates, 6, 6, false) - 5) < 0.5);
}

/* Runs a stream for `trips` round trips over a link with a first-in, first-out queue. Returns the
 * rate of the last message. */
static double ride(struct probe_pace *pace, double rate, double rtt_s, double trips)
{
	struct {
		double asked, arrives, before;
		size_t bytes;
	} ring[PROBE_SLOTS];
	double now = 0, link_free = 0, requested = 0, received = 0, last = 0;
	size_t posted = 0, done = 0;

	probe_pace_begin(pace, now, rtt_s, 0, 1);
	while (now < 0.1 + trips * rtt_s) {
		for (; requested - received < pace->window && posted - done < PROBE_SLOTS;
		     posted++) {
			size_t bytes = probe_pace_chunk(pace), slot = posted % PROBE_SLOTS;

			link_free = fmax(link_free, now + rtt_s) + (double)bytes / rate;
			ring[slot].asked = now;
			ring[slot].arrives = link_free;
			ring[slot].before = received;
			ring[slot].bytes = bytes;
			requested += (double)bytes;
		}
		size_t slot = done++ % PROBE_SLOTS;

		now = ring[slot].arrives;
		received += (double)ring[slot].bytes;
		last = (received - ring[slot].before) / (now - ring[slot].asked);
		probe_pace_arrived(pace, now, ring[slot].bytes, received - ring[slot].before,
				   now - ring[slot].asked);
	}
	return last;
}

static void the_window_fills_the_path_within_twelve_round_trips(void **state)
{
	static const double rates[] = { 125e3, 1e6, 12e6, 120e6, 1.2e9 };
	static const double trips[] = { 1e-4, 1e-2, 0.05, 0.3 };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(rates); i++)
		for (size_t j = 0; j < ARRAY_SIZE(trips); j++) {
			struct probe_pace pace;

			assert_true(ride(&pace, rates[i], trips[j], 12) > 0.95 * rates[i]);
			assert_true(pace.window < rates[i] * (3 * trips[j] + 0.02) + 16384);
		}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_rate_is_that_of_the_link_also_when_the_receiver_sleeps),
		cmocka_unit_test(a_rate_that_wanders_is_less_sure_than_one_that_jitters),
		cmocka_unit_test(few_messages_say_nothing_of_how_sure_they_are),
		cmocka_unit_test(the_burst_of_a_token_bucket_is_not_the_rate),
		cmocka_unit_test(a_pause_in_slow_start_is_not_the_rate),
		cmocka_unit_test(bursts_after_lost_packets_lengthen_the_window),
		cmocka_unit_test(the_window_fills_the_path_within_twelve_round_trips),
		cmocka_unit_test(a_step_measures_every_flow_on_every_transport),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
