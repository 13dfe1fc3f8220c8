/* The user's names of racks survive a measurement. */
#include "tests/support/unit.h"

#include <stdio.h>

#include "lib/links/links.h"
#include "lib/links/rack_names.h"

static const char *const names[] = { "a", "b", "c", "d", "e" };

/* Bit i of `members` stands for host i. */
static void add_rack(struct links *links, const char *name, unsigned members)
{
	for (int up = 1; up >= 0; up--) {
		char full[32];
		struct link_segment *segment;

		snprintf(full, sizeof(full), "%s.%s", name, up ? "up" : "down");
		segment = links_add_segment(links, full, 1e6);
		for (size_t host = 0; host < links->hosts; host++) {
			segment->from[host] = (int)(members >> host & 1) == up;
			segment->to[host] = !segment->from[host];
		}
	}
}

static void racks_with_the_same_hosts_get_their_names(void **state)
{
	struct links given, measured;

	(void)state;
	links_init(&given, names, 5);
	add_rack(&given, "left", 0x03);
	add_rack(&given, "right", 0x1c);
	links_init(&measured, names, 4);
	add_rack(&measured, "a", 0x01);
	add_rack(&measured, "rack1", 0x0c);
	add_rack(&measured, "rack2", 0x03);
	rack_names_restore(&measured, &given);
	assert_string_equal(measured.segments[0].name, "a.up");
	assert_string_equal(measured.segments[2].name, "right.up");
	assert_string_equal(measured.segments[3].name, "right.down");
	assert_string_equal(measured.segments[4].name, "left.up");
	links_release(&given);
	links_release(&measured);
}

static void another_rack_does_not_take_a_given_name(void **state)
{
	struct links given, measured;

	(void)state;
	links_init(&given, names, 5);
	add_rack(&given, "rack1", 0x0c);
	links_init(&measured, names, 5);
	add_rack(&measured, "rack1", 0x03);
	add_rack(&measured, "rack2", 0x0c);
	rack_names_restore(&measured, &given);
	assert_string_equal(measured.segments[0].name, "rack3.up");
	assert_string_equal(measured.segments[1].name, "rack3.down");
	assert_string_equal(measured.segments[2].name, "rack1.up");
	links_release(&given);
	links_release(&measured);
}

static void names_survive_measurements_that_number_the_racks_differently(void **state)
{
	struct links known;

	(void)state;
	links_init(&known, names, 5);
	add_rack(&known, "r1", 0x03);
	add_rack(&known, "rack1", 0x1c);
	for (size_t turn = 0; turn < 4; turn++) {
		struct links measured;

		links_init(&measured, names, 5);
		add_rack(&measured, "rack1", turn % 2 ? 0x1c : 0x03);
		add_rack(&measured, "rack2", turn % 2 ? 0x03 : 0x1c);
		rack_names_restore(&measured, &known);
		assert_string_equal(measured.segments[turn % 2 ? 2 : 0].name, "r1.up");
		assert_string_equal(measured.segments[turn % 2 ? 0 : 2].name, "rack1.up");
		links_release(&known);
		known = measured;
	}
	links_release(&known);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(racks_with_the_same_hosts_get_their_names),
		cmocka_unit_test(another_rack_does_not_take_a_given_name),
		cmocka_unit_test(names_survive_measurements_that_number_the_racks_differently),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
