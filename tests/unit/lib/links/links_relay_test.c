/* Relayed pairs as segments. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/links_relay.h"

enum { HOSTS = 5, PAIRS = HOSTS * (HOSTS - 1) / 2 };

/* The rates differ, and suggest a slow NIC of the first host. `pairs` has a bit for each pair. */
static void measure(struct links *links, bool *relayed, unsigned pairs)
{
	static const char *const names[] = { "relay", "b", "c", "d", "e" };
	struct link_segment *up;

	links_init(links, names, HOSTS);
	up = links_add_segment(links, "relay.up", 50);
	up->from[0] = true;
	for (size_t a = 1; a < HOSTS; a++) {
		up->to[a] = true;
		for (size_t b = 0; b < a; b++, pairs >>= 1) {
			relayed[a * HOSTS + b] = relayed[b * HOSTS + a] = pairs & 1;
			links_pair(links, a, b)->bytes_per_s = 100;
			links_pair(links, b, a)->bytes_per_s = 900;
		}
	}
	links_set_relayed(links, relayed);
}

static void every_set_of_pairs_is_stored_exactly(void **state)
{
	(void)state;
	for (unsigned pairs = 0; pairs < 1u << PAIRS; pairs++) {
		SCOPED(links_release) struct links links = { 0 }, read = { 0 };
		SCOPED_JSON struct json *json = NULL;
		bool relayed[HOSTS * HOSTS] = { 0 };

		measure(&links, relayed, pairs);
		json = links_json(&links);
		assert_int_equal(links_from_json(&read, json, IGNORE_ERROR), 0);
		for (size_t i = 0; i < HOSTS * HOSTS; i++)
			assert_int_equal(links_is_relayed(&read, i / HOSTS, i % HOSTS), relayed[i]);
	}
}

static void the_relay_replaces_the_structure_that_it_caused(void **state)
{
	SCOPED(links_release) struct links links = { 0 };
	bool relayed[HOSTS * HOSTS] = { 0 };

	(void)state;
	measure(&links, relayed, (1u << PAIRS) - 1);
	assert_int_equal(links.segment_count, 1);
	assert_string_equal(links_relay(&links)->name, "relay");
	assert_true(links_rate(&links, 0, 1) == 100 && links_rate(&links, 3, 4) == 100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_set_of_pairs_is_stored_exactly),
		cmocka_unit_test(the_relay_replaces_the_structure_that_it_caused),
	};

	json_start();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
