/* The cache of measured links, and the policy on reusing them. */
#include "tests/support/unit.h"

#include <glob.h>
#include <math.h>
#include <string.h>
#include <utime.h>

#include "cmd/planning/network.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/links_cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

static char a[] = "a", b[] = "b", c[] = "c", one[] = "10.0.0.1", two[] = "10.0.0.2";
static char pin[] = "SHA256:one";
static struct host three[] = { { .name = a, .address = one, .port = 22, .host_key = pin },
			       { .name = b, .address = two, .port = 22, .host_key = pin },
			       { .name = c, .address = two, .port = 2222, .host_key = pin } };

/* The rate from host i to host j is unit * (10 i + j); host 2 has a segment. */
static void store(struct host *entries, size_t count, double unit)
{
	static const char *const names[] = { a, b, c };
	struct links links;

	links_init(&links, names, count);
	links.compute_s = xcalloc(count, sizeof(*links.compute_s));
	for (size_t p = 0; p < count * count; p++)
		if (p / count != p % count)
			links.pairs[p].bytes_per_s = unit * (double)(10 * (p / count) + p % count);
	if (count == 3) {
		struct link_segment *up = links_add_segment(&links, "c.up", 5000);

		up->from[2] = up->to[0] = up->to[1] = true;
	}
	links_cache_store(&links, &(struct hosts){ .entries = entries, .count = count }, NULL,
			  LINKS_PROBED);
	links_release(&links);
}

/* Returns the rate from the first host to the second, or 0 if nothing is cached. */
static double load(struct host *entries, size_t count)
{
	struct links links = { 0 };
	bool found = network_cached(&links, &(struct hosts){ .entries = entries, .count = count },
				    NULL, NETWORK_LAST_PROBE) >= 0;
	double rate = found ? links_pair(&links, 0, 1)->bytes_per_s : 0;

	links_release(&links);
	return rate;
}

static int empty_cache(void **state)
{
	struct error err;

	(void)state;
	remove_tree("dstrain", &err);
	return setenv("XDG_CACHE_HOME", scratch, 1);
}

static size_t age_entries(time_t seconds)
{
	time_t date = (time_t)clock_wall() - seconds;
	struct utimbuf then = { date, date };
	glob_t found = { 0 };
	size_t count;

	glob("dstrain/links/*", 0, NULL, &found);
	for (count = 0; count < found.gl_pathc; count++)
		assert_int_equal(utime(found.gl_pathv[count], &then), 0);
	globfree(&found);
	return count;
}

static void hosts_are_found_by_address_in_any_order(void **state)
{
	struct host renamed[] = { three[2], three[0] };
	struct links links;

	(void)state;
	renamed[0].name = a;
	renamed[1].name = b;
	store(three, 3, 1);
	assert_true(network_cached(&links, &(struct hosts){ .entries = renamed, .count = 2 }, NULL,
				   NETWORK_FRESH_RATES) >= 0);
	assert_string_equal(links.names[0], "a");
	assert_true(links_rate(&links, 0, 1) == 20 && links_rate(&links, 1, 0) == 2);
	assert_string_equal(links.segments[0].name, "a.up");
	assert_null(links.compute_s);
	links_release(&links);
	renamed[0].port = 23;
	assert_true(load(renamed, 2) == 0);
	renamed[0] = three[0];
	assert_true(load(renamed, 2) == 0);
}

static void other_machines_at_the_same_addresses_share_nothing(void **state)
{
	static char file[] = "known_hosts", other[] = "SHA256:other";
	struct host pair[] = { three[0], three[1] };

	(void)state;
	store(pair, 2, 1);
	pair[0].host_key = other;
	assert_true(load(pair, 2) == 0);
	pair[0].host_key = NULL;
	pair[0].known_hosts = pair[0].global_known_hosts = (char *[]){ file };
	pair[0].known_hosts_count = pair[0].global_known_hosts_count = 1;
	write_text(file, "10.0.0.1 ssh-ed25519 AAAA\n");
	store(pair, 2, 2);
	write_text(file, "10.0.0.1 ssh-ed25519 BBBB\n");
	assert_true(load(pair, 2) == 0);
	write_text(file, "@cert-authority 10.* ssh-ed25519 CCCC\n");
	store(pair, 2, 3);
	assert_true(load(pair, 2) == 3);
	write_text(file, "10.0.0.9 ssh-ed25519 BBBB\n10.0.0.1 ssh-ed25519 AAAA\n");
	assert_true(load(pair, 2) == 2);
}

static void hosts_with_unknown_ambiguous_or_unchecked_keys_are_not_cached(void **state)
{
	static char file[] = "known_hosts";
	struct host pair[] = { three[0], three[1] };

	(void)state;
	pair[0].host_key = NULL;
	pair[0].known_hosts = pair[0].global_known_hosts = (char *[]){ file };
	pair[0].known_hosts_count = pair[0].global_known_hosts_count = 1;
	write_text(file, "");
	store(pair, 2, 1);
	write_text(file, "10.0.0.1 ssh-ed25519 AAAA\n10.0.0.1 ssh-ed25519 BBBB\n");
	store(pair, 2, 1);
	write_text(file, "10.0.0.1 ssh-ed25519 AAAA\n");
	pair[0].host_key_check = HOST_KEY_NO_CHECK;
	store(pair, 2, 1);
	assert_int_equal(age_entries(0), 0);
}

static void a_brief_measurement_does_not_replace_a_probe(void **state)
{
	struct hosts hosts = { .entries = three, .count = 3 };
	struct links links;

	(void)state;
	store(three, 3, 1);
	age_entries(60);
	assert_true(network_cached(&links, &hosts, NULL, NETWORK_LAST_RATES) >= 60);
	links_pair(&links, 0, 1)->bytes_per_s = 7;
	links_cache_store(&links, &hosts, NULL, LINKS_BRIEF);
	links_release(&links);
	assert_true(load(three, 3) == 1);
	assert_true(network_cached(&links, &hosts, NULL, NETWORK_FRESH_RATES) >= 60);
	assert_true(links_rate(&links, 0, 1) == 1);
	assert_int_equal(age_entries(3600), 2);
	links_cache_store(&links, &hosts, NULL, LINKS_BRIEF);
	links_release(&links);
	assert_true(network_cached(&links, &hosts, NULL, NETWORK_LAST_RATES) < 3600);
	links_release(&links);
}

static void a_measurement_is_fresh_for_minutes(void **state)
{
	struct links links;

	(void)state;
	store(three, 3, 1);
	age_entries(3600);
	assert_false(network_cached(&links, &(struct hosts){ .entries = three, .count = 3 }, NULL,
				    NETWORK_FRESH_RATES) >= 0);
	assert_true(load(three, 3) == 1);
}

static void the_latest_complete_measurement_counts_for_a_week(void **state)
{
	(void)state;
	store(three, 3, 1);
	age_entries(6 * 86400);
	store(three, 2, 7);
	store(three, 2, NAN);
	assert_true(load(three, 2) == 7 && load(three, 3) == 1);
	assert_int_equal(age_entries(8 * 86400), 2);
	assert_true(load(three, 2) == 0);
	store(three, 2, 3);
	assert_int_equal(age_entries(0), 1);
}

static bool is_reused(const struct routes *routes)
{
	SCOPED(links_release) struct links links = { 0 };

	return network_cached(&links, &(struct hosts){ .entries = three, .count = 3 }, routes,
			      NETWORK_LAST_RATES) >= 0;
}

static void a_measurement_is_reused_only_on_its_routes(void **state)
{
	struct routes *routes = routes_new(true);

	(void)state;
	routes->network.listeners = json_object_new();
	store(three, 3, 1);
	assert_true(is_reused(routes));
	routes->network.name = xstrdup("ib0");
	assert_false(is_reused(routes));
	free(TAKE(routes->network.name));
	routes_add_relayed(routes, c, a);
	assert_false(is_reused(routes));
	routes_free(routes);
}

static void the_number_of_entries_is_bounded(void **state)
{
	struct host pair[] = { three[0], three[1] };

	(void)state;
	for (pair[0].port = 1; pair[0].port <= 20; pair[0].port++)
		store(pair, 2, 1);
	assert_int_equal(age_entries(0), 16);
}

static void a_damaged_cache_is_ignored(void **state)
{
	(void)state;
	write_text("dstrain", "not a directory");
	store(three, 3, 1);
	assert_true(load(three, 3) == 0);
	remove("dstrain");
	store(three, 3, 1);
	age_entries(60);
	write_text("dstrain/links/0123456789abcdef", "{\"hosts\": [");
	assert_true(load(three, 3) == 1);
}

static void an_unfinished_probe_is_not_cached(void **state)
{
	struct hosts hosts = { .entries = three, .count = 3 };
	struct links links;

	(void)state;
	store(three, 3, 1);
	assert_true(network_cached(&links, &hosts, NULL, NETWORK_FRESH_PROBE) >= 0);
	links_pair(&links, 0, 1)->bytes_per_s = 7;
	links.incomplete = true;
	network_remember(&links, &hosts, NULL, false);
	assert_true(load(three, 3) == 1);
	links_release(&links);
}

static void an_entry_without_a_format_is_ignored(void **state)
{
	struct buf text = { 0 };
	glob_t found = { 0 };

	(void)state;
	store(three, 3, 1);
	assert_int_equal(glob("dstrain/links/*", 0, NULL, &found), 0);
	assert_int_equal(file_read(&text, found.gl_pathv[0], SIZE_MAX / 2, IGNORE_ERROR), 0);
	strstr(text.data, "\"format\"")[1] = 'x';
	write_text(found.gl_pathv[0], buf_text(&text));
	assert_true(load(three, 3) == 0);
	buf_release(&text);
	globfree(&found);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(hosts_are_found_by_address_in_any_order, empty_cache),
		cmocka_unit_test_setup(the_latest_complete_measurement_counts_for_a_week,
				       empty_cache),
		cmocka_unit_test_setup(other_machines_at_the_same_addresses_share_nothing,
				       empty_cache),
		cmocka_unit_test_setup(
			hosts_with_unknown_ambiguous_or_unchecked_keys_are_not_cached, empty_cache),
		cmocka_unit_test_setup(a_brief_measurement_does_not_replace_a_probe, empty_cache),
		cmocka_unit_test_setup(a_measurement_is_fresh_for_minutes, empty_cache),
		cmocka_unit_test_setup(a_measurement_is_reused_only_on_its_routes, empty_cache),
		cmocka_unit_test_setup(the_number_of_entries_is_bounded, empty_cache),
		cmocka_unit_test_setup(an_unfinished_probe_is_not_cached, empty_cache),
		cmocka_unit_test_setup(an_entry_without_a_format_is_ignored, empty_cache),
		cmocka_unit_test_setup(a_damaged_cache_is_ignored, empty_cache),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
