/* Surveys of simulated networks with long round trips. */
#include "tests/support/unit.h"

#include "tests/support/survey_net.h"

/* Hosts with NICs of 100 Mbit/s, `per_site` at each site. Sites are `rtt_s` apart, behind uplinks
 * of `uplink` Mbit/s, and their hosts alternate in the list. */
struct wide {
	size_t hosts, per_site;
	double rtt_s, uplink;
};

static void wide_init(struct net_sim *net, struct wide wide, uint64_t seed)
{
	int site[16], sites = (int)(wide.hosts / wide.per_site);
	double nics[16];

	net_init(net, wide.hosts, seed);
	net->spread = 2;
	for (size_t i = 0; i < wide.hosts; i++) {
		site[i] = (int)i % sites;
		nics[i] = 100 * NET_MBIT;
	}
	net_nics(net, nics, nics);
	for (int i = 0; wide.uplink > 0 && i < sites; i++)
		net_rack(net, site, i, wide.uplink * NET_MBIT, wide.uplink * NET_MBIT);
	for (size_t i = 0; i < wide.hosts * wide.hosts; i++)
		if (site[i / wide.hosts] != site[i % wide.hosts])
			net->truth.pairs[i].rtt_s = wide.rtt_s;
}

static struct survey *default_survey(struct net_sim *net)
{
	struct survey_params params = { .seconds = 3.5 + (double)net->truth.hosts,
					.adaptive = true };

	return net_survey(net, &params);
}

struct score {
	size_t pairs, close, intervals, covered, complete;
};

static void add_score(struct score *score, const struct net_sim *net, const struct links *links)
{
	for (size_t i = 0; i < links->hosts * links->hosts; i++) {
		const struct link_pair *pair = &links->pairs[i];
		double truth = links_rate(&net->truth, i / links->hosts, i % links->hosts);

		if (i % (links->hosts + 1) == 0)
			continue;
		score->pairs++;
		score->close += fabs(pair->bytes_per_s - truth) <= 0.15 * truth;
		score->intervals += isfinite(pair->spread) != 0;
		score->covered +=
			fabs(pair->bytes_per_s - truth) <= pair->spread * pair->bytes_per_s;
	}
}

static void four_hosts_are_measured_completely_with_honest_intervals(void **state)
{
	static const double trips[] = { 1e-3, 0.03, 0.1, 0.2, 0.3 };
	static const double noises[] = { 0.01, 0.025, 0.05 };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(trips); i++) {
		struct score score = { 0 };

		for (uint64_t seed = 0; seed < 60; seed++) {
			struct net_sim net;
			struct survey *survey;

			wide_init(&net, (struct wide){ 4, 1, trips[i], 0 }, seed);
			net.noise = noises[seed % ARRAY_SIZE(noises)];
			survey = default_survey(&net);
			add_score(&score, &net, survey_links(survey));
			assert_true(net.steps < 50);
			score.complete += survey_searched(survey);
			survey_free(survey);
			net_release(&net);
		}
		print_message("%3.0f ms: of %zu pairs, %zu within 15 %%, %zu within the interval\n",
			      trips[i] * 1e3, score.pairs, score.close, score.covered);
		assert_true(score.close * 100 >= score.pairs * 98);
		assert_true(score.complete >= 57 || trips[i] > 0.2);
		assert_int_equal(score.intervals, score.pairs);
		assert_true(score.covered * 100 >= score.pairs * 93);
	}
}

static bool has_segment(const struct links *links, const struct link_segment *truth)
{
	for (size_t i = 0; i < links->segment_count; i++)
		if (net_same(truth, &links->segments[i], links->hosts))
			return fabs(links->segments[i].bytes_per_s / truth->bytes_per_s - 1) < 0.15;
	return false;
}

static void the_uplinks_of_sites_are_found(void **state)
{
	static const struct wide networks[] = {
		{ 4, 2, 0.1, 40 }, { 4, 2, 0.1, 130 }, { 9, 3, 0.03, 50 }, { 16, 8, 0.1, 200 }
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(networks); i++) {
		struct score score = { 0 };
		struct net_sim net;
		struct survey *survey;

		wide_init(&net, networks[i], 1);
		survey = default_survey(&net);
		add_score(&score, &net, survey_links(survey));
		print_message("%zu hosts: %.1f s, %zu of %zu pairs within 15 %%\n",
			      networks[i].hosts, net.seconds, score.close, score.pairs);
		assert_true(net.most_at_once <= 24); /* also of pings */
		assert_true(score.close * 100 >= score.pairs * 98);
		for (size_t s = 2 * networks[i].hosts; s < net.truth.segment_count; s++)
			assert_true(has_segment(survey_links(survey), &net.truth.segments[s]));
		survey_free(survey);
		net_release(&net);
	}
}

static void a_fixed_limit_is_kept_and_leaves_unmeasured_pairs_unknown(void **state)
{
	static const double seconds[] = { 0.5, 5, 12, 200 };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(seconds); i++) {
		struct survey_params params = { .seconds = seconds[i] };
		struct net_sim net;
		struct survey *survey;
		size_t measured = 0;

		wide_init(&net, (struct wide){ 5, 1, 0.1, 0 }, 1);
		survey = net_survey(&net, &params);
		for (size_t at = 0; at < 25; at++) {
			bool known = isfinite(survey_links(survey)->pairs[at].bytes_per_s);

			assert_int_equal(survey_streams(survey)[at], known);
			measured += known;
		}
		assert_true(net.seconds < seconds[i] + 1.1); /* half a step */
		assert_int_equal(measured == 0, seconds[i] < 1);
		assert_int_equal(measured == 20, seconds[i] > 100);
		assert_int_equal(survey_searched(survey), seconds[i] > 100);
		survey_free(survey);
		net_release(&net);
	}
}

/* Three slow senders together reach 57 Mbit/s, which is no limit of the receiver. */
static void a_nic_that_no_flows_fill_is_not_a_segment(void **state)
{
	static const double up[] = { 2.5e6, 2.5e6, 2.5e6, 2.5e6 }, down[] = { 1e8, 1e8, 1e8, 1e8 };
	struct survey_params params = { 0 };

	(void)state;
	for (uint64_t seed = 0; seed < 10; seed++) {
		struct net_sim net;
		struct survey *survey;

		net_init(&net, 4, seed);
		net.outliers = 0;
		net_nics(&net, up, down);
		survey = net_survey(&net, &params);
		assert_int_equal(survey_links(survey)->segment_count, 4);
		survey_free(survey);
		net_release(&net);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(four_hosts_are_measured_completely_with_honest_intervals),
		cmocka_unit_test(the_uplinks_of_sites_are_found),
		cmocka_unit_test(a_fixed_limit_is_kept_and_leaves_unmeasured_pairs_unknown),
		cmocka_unit_test(a_nic_that_no_flows_fill_is_not_a_segment),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
