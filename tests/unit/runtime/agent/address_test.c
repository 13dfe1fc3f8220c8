/* The address that peers are told: what was asked for, and never one they cannot reach. */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "runtime/agent/address.h"

static struct address_hints hints_of(const char *data_addr, const char *network,
				     const char *reached_by, bool loopback_allowed)
{
	return (struct address_hints){ .data_addr = data_addr,
				       .network = network,
				       .reached_by = reached_by,
				       .loopback_allowed = loopback_allowed };
}

static void assert_picked(struct address_hints hints, const char *wanted)
{
	struct error err = { "" };
	char *picked = address_pick(&hints, &err);

	if (!picked)
		fail_msg("%s", err.text);
	assert_string_equal(picked, wanted);
	free(picked);
}

static void assert_refused(struct address_hints hints, const char *reason)
{
	struct error err = { "" };

	assert_null(address_pick(&hints, &err));
	if (!strstr(err.text, reason))
		fail_msg("'%s' does not say '%s'", err.text, reason);
}

static void the_exact_address_comes_first(void **state)
{
	(void)state;
	assert_picked(hints_of("127.0.0.2", "10.0.0.0/8", "192.0.2.9", true), "127.0.0.2");
}

static void a_network_picks_the_address_within_it(void **state)
{
	(void)state;
	assert_picked(hints_of("", "127.0.0.0/8", "192.0.2.9", true), "127.0.0.1");
	assert_picked(hints_of("", "lo", "192.0.2.9", true), "127.0.0.1");
	assert_refused(hints_of("", "absent0", "", true),
		       "no address in network 'absent0'; its addresses are 127.0.0.1 (lo)");
	assert_picked(hints_of("", "127.0.0.1/32", "", true), "127.0.0.1");
	assert_refused(hints_of("", "127.0.0.2/32", "", true),
		       "no address in network '127.0.0.2/32'; its addresses are 127.0.0.1");
	assert_refused(hints_of("", "203.0.113.0/24", "192.0.2.9", true),
		       "no address in network '203.0.113.0/24'");
}

static void one_family_is_not_taken_for_the_other(void **state)
{
	(void)state;
	assert_picked(hints_of("", "0.0.0.0/0", "", true), "127.0.0.1");
	assert_refused(hints_of("", "2001:db8::/32", "", true),
		       "no address in network '2001:db8::/32'");
}

static void what_is_no_network_is_refused(void **state)
{
	static const char *const wrong[] = { "10.0.0.0",    "10.0.0.0/33",  "10.0.0/24",
					     "10.0.0.0/",   "10.0.0.0/24x", "::/129",
					     "10.0.0.0/-1", "/24",	    "1.2.3.4/24/24",
					     "300.0.0.0/8" };

	(void)state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		assert_refused(hints_of("", wrong[i], "", true), "; use CIDR notation");
}

static void loopback_is_for_one_machine_only(void **state)
{
	static const char *const loops[] = { "127.0.0.1", "127.1.2.3", "::1", "::ffff:127.0.0.1",
					     "0:0:0:0:0:0:0:1" };

	(void)state;
	assert_picked(hints_of("", "", "", true), "127.0.0.1");
	assert_picked(hints_of("", "", "192.0.2.9", true), "127.0.0.1");
	for (size_t i = 0; i < sizeof(loops) / sizeof(loops[0]); i++) {
		assert_picked(hints_of(loops[i], "", "", true), loops[i]);
		assert_refused(hints_of(loops[i], "", "", false), "is a loopback address");
	}
	assert_refused(hints_of("", "127.0.0.0/8", "", false), "is a loopback address");
}

static void assert_addresses(struct address_hints hints, const char *dialled, const char *listen,
			     const char *public)
{
	hints.dialled = dialled;
	assert_picked(hints, listen);
	assert_string_equal(address_public(&hints, listen), public);
}

static void a_host_behind_nat_listens_on_its_private_address(void **state)
{
	const char *own = "10.1.2.3", *public = "203.0.113.7";

	(void)state;
	assert_addresses(hints_of("", "", own, false), public, own, public);
	assert_addresses(hints_of("", "", own, false), own, own, "");
	assert_addresses(hints_of("", "203.0.113.0/24", own, false), public, own, public);
	assert_addresses(hints_of(public, "", own, false), "198.51.100.1", own, public);
}

static void a_foreign_data_addr_is_refused_without_nat(void **state)
{
	(void)state;
	assert_refused(hints_of("203.0.113.7", "", "198.51.100.1", false),
		       "cannot listen on '203.0.113.7', which is not an address of this host");
}

static void a_public_address_outside_the_network_is_not_dialled(void **state)
{
	struct address_hints hints = hints_of("", "10.0.0.0/8", "10.1.2.3", false);

	(void)state;
	hints.dialled = "203.0.113.7";
	assert_string_equal(address_public(&hints, "10.1.2.3"), "");
}

static void assert_reached_by(const char *connection, const char *wanted)
{
	char *address;

	if (connection)
		setenv("SSH_CONNECTION", connection, 1);
	else
		unsetenv("SSH_CONNECTION");
	address = address_reached_by();
	assert_string_equal(address, wanted);
	free(address);
}

static void the_address_by_which_ssh_came_is_the_third_word(void **state)
{
	(void)state;
	assert_reached_by("198.51.100.7 50000 10.0.0.3 22", "10.0.0.3");
	assert_reached_by("fe80::1 50000 fd00::3 22", "fd00::3");
	assert_reached_by("198.51.100.7 50000", "");
	assert_reached_by("", "");
	assert_reached_by(NULL, "");
}

static void without_ssh_it_is_the_one_that_leads_to_srun(void **state)
{
	char *address;

	(void)state;
	unsetenv("SSH_CONNECTION");
	setenv("SLURM_LAUNCH_NODE_IPADDR", "127.0.0.1", 1);
	address = address_reached_by();
	assert_string_equal(address, "127.0.0.1");
	free(address);
	unsetenv("SLURM_LAUNCH_NODE_IPADDR");
}

static void an_address_has_an_interface_or_none(void **state)
{
	char *name = address_interface("127.0.0.1");

	(void)state;
	assert_string_equal(name, "lo");
	free(name);
	assert_null(address_interface("192.0.2.1"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_exact_address_comes_first),
		cmocka_unit_test(a_network_picks_the_address_within_it),
		cmocka_unit_test(one_family_is_not_taken_for_the_other),
		cmocka_unit_test(what_is_no_network_is_refused),
		cmocka_unit_test(loopback_is_for_one_machine_only),
		cmocka_unit_test(a_host_behind_nat_listens_on_its_private_address),
		cmocka_unit_test(a_foreign_data_addr_is_refused_without_nat),
		cmocka_unit_test(a_public_address_outside_the_network_is_not_dialled),
		cmocka_unit_test(the_address_by_which_ssh_came_is_the_third_word),
		cmocka_unit_test(without_ssh_it_is_the_one_that_leads_to_srun),
		cmocka_unit_test(an_address_has_an_interface_or_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
