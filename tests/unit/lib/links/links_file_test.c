/* Links from files: topologies as the lab's, tables of clouds, links.json; mistakes and places. */
#include "tests/support/unit.h"

#include <glob.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/links/links_file.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

static const double mbit = 1e6 / 8 * 1448 / 1514; /* bytes of payload per second */

struct outcome {
	struct links links;
	struct links_script script;
	struct problems problems;
	struct error err;
	int status;
};

static void load(struct outcome *o, const char *path, const char *rtt_path)
{
	*o = (struct outcome){ 0 };
	o->status = links_load(&o->links, &o->script, path, rtt_path, &o->problems, &o->err);
}

static struct links *must(struct outcome *o)
{
	if (o->status < 0)
		fail_msg("%s\n%s", o->err.text, buf_text(&o->problems.text));
	assert_int_equal(o->problems.count, 0);
	return &o->links;
}

static void load_text(struct outcome *o, const char *text)
{
	write_text("links", text);
	load(o, "links", NULL);
}

static void outcome_release(struct outcome *o)
{
	links_release(&o->links);
	links_script_release(&o->script);
	problems_release(&o->problems);
}

static void assert_near(double is, double should)
{
	if (!(fabs(is - should) <= 1e-9 * fabs(should)))
		fail_msg("%.12g instead of %.12g", is, should);
}

static void assert_rate(const struct links *links, const char *from, const char *to, double rate)
{
	assert_near(links_rate(links, links_find(links, from), links_find(links, to)), rate);
}

static double rtt(const struct links *links, const char *from, const char *to)
{
	return links_pair(links, links_find(links, from), links_find(links, to))->rtt_s;
}

/* Refused, with exactly these lines of problems; or with no place, and that in the error. */
static void expect(const char *text, const char *problems)
{
	struct outcome o;

	load_text(&o, text);
	assert_int_equal(o.status, -1);
	assert_int_equal(o.links.hosts, 0);
	assert_string_equal(buf_text(&o.problems.text), problems);
	outcome_release(&o);
}

static void hosts_on_one_switch_have_a_nic_each(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, "nic: 100mbit\nhosts: 3\n");
	links = must(&o);
	assert_int_equal(links->hosts, 3);
	assert_string_equal(links->names[2], "h3");
	assert_int_equal(links->segment_count, 6);
	assert_string_equal(links->segments[1].name, "h1.down");
	assert_rate(links, "h1", "h3", 100 * mbit);
	assert_true(isnan(rtt(links, "h1", "h2"))); /* nothing said of delays */
	assert_true(isnan(links_rate(links, 0, 0)));
	outcome_release(&o);
}

static void racks_stand_in_racks_and_the_narrowest_uplink_counts(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, "nic: 1gbit\nuplink: 500mbit\nhosts: [out]\n"
		      "racks:\n"
		      "  row1:\n    r1: h[1-2]\n    r2: [h3, gpu-box]\n"
		      "  row2: {r3: 2}\n"
		      "overrides:\n"
		      "  row1: {uplink: {up: 200mbit}}\n"
		      "  h1: {nic: {down: 10mbit}, slots: 2, home_files: {.bashrc: hello}}\n"
		      "  ctl: {nic: 10mbit}\n");
	links = must(&o);
	assert_int_equal(links->hosts, 7);
	assert_string_equal(links->names[0], "out");
	assert_string_equal(links->names[4], "gpu-box");
	assert_string_equal(links->names[6], "h7"); /* numbered on from all so far */
	assert_rate(links, "h3", "gpu-box", 1000 * mbit);
	assert_rate(links, "h3", "h2", 500 * mbit);
	assert_rate(links, "h3", "h6", 200 * mbit);
	assert_rate(links, "h6", "h3", 500 * mbit);
	assert_rate(links, "out", "h1", 10 * mbit);
	assert_int_equal(o.script.count, 0);
	assert_int_equal(o.script.slots[1], 2);
	assert_int_equal(o.script.slots[0], 1);
	outcome_release(&o);
}

static void a_round_trip_passes_each_link_twice(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, "delay: 0.25ms\nracks: {r1: 2, r2: 2}\n"
		      "overrides: {r2: {delay: 10ms}, h4: {delay: 1ms}}\n");
	links = must(&o);
	assert_near(rtt(links, "h1", "h2"), 1e-3);
	assert_near(rtt(links, "h1", "h3"), 21e-3);
	assert_near(rtt(links, "h4", "h1"), 22.5e-3);
	assert_near(rtt(links, "h3", "h4"), 2.5e-3);
	assert_int_equal(links->segment_count, 0);
	outcome_release(&o);
}

static void changes_are_in_order_of_time(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, "nic: 100mbit\nracks: {r1: 2, r2: 2}\n"
		      "changes:\n"
		      "  - {at: 4s, link: h1, rate: none}\n"
		      "  - {at: 500ms, link: r1.up, rate: 25mbit}\n"
		      "repeat: 8s\n");
	links = must(&o);
	assert_true(o.script.repeat_s == 8);
	assert_int_equal(o.script.count, 3);
	assert_true(o.script.events[0].at_s == 0.5);
	assert_string_equal(links->segments[o.script.events[0].segment].name, "r1.up");
	assert_near(o.script.events[0].bytes_per_s, 25 * mbit);
	assert_string_equal(links->segments[o.script.events[1].segment].name, "h1.up");
	assert_string_equal(links->segments[o.script.events[2].segment].name, "h1.down");
	assert_true(isnan(o.script.events[2].bytes_per_s));
	/* Until it changes, that uplink is as fast as there is. */
	assert_rate(links, "h1", "h3", 100 * mbit);
	outcome_release(&o);
}

static void every_mistake_of_a_topology_has_its_place(void **state)
{
	(void)state;
	expect("nic: 1gbit\n",
	       "links: the topology has no hosts; add 'hosts: 4', or 'racks:' with hosts\n");
	expect("hosts: 2\nrakcs: {}\n", "links:2:1: unknown key 'rakcs'; did you mean 'racks'?\n");
	expect("hosts: 2\nnic: fast\n",
	       "links:2:6: invalid rate 'fast'; expected a value such as 100mbit, 1gbit or none\n");
	expect("hosts: 2\nnic: {upp: 1gbit}\n",
	       "links:2:7: unknown key 'upp'; did you mean 'up'?\n");
	expect("hosts: [Big_Box]\n", "links:1:8: invalid name 'Big_Box'; use a-z, 0-9 and -, and "
				     "at most 10 characters\n");
	expect("racks:\n  r1: h[1-2]\n  r2: h[2-3]\n",
	       "links:3:7: the name 'h2' is already in use\n");
	expect("hosts: 2\noverrides: {h9: {nic: 1gbit}, h1: {uplink: 1gbit}}\n",
	       "links:2:13: unknown host or rack 'h9'\n"
	       "links:2:36: unknown key 'uplink'\n");
	expect("hosts: 2\njitter: some\n",
	       "links:2:9: 'some' is not a duration such as 2s or 5m\n");
	expect("hosts: 2\nloss: 0.1\n",
	       "links:2:7: invalid loss '0.1'; use a percentage below 100, such as 0.1%\n");
	expect("hosts: 2\noverrides: {h1: {loss: 100%}}\n",
	       "links:2:24: invalid loss '100%'; use a percentage below 100, such as 0.1%\n");
	expect("hosts: 2\noverrides: {h1: {nat: yes}}\n",
	       "links:2:23: invalid nat 'yes'; use 'forward', 'outbound' or 'mapped'\n");
	expect("hosts: 2\ndelay: soon\n", "links:2:8: 'soon' is not a duration such as 2s or 5m\n");
	expect("hosts: 5000\n", "links:1:8: more than 4096 hosts\n");
	expect("hosts: h[1-99999999999]\n", "links:1:8: more than 4096 hosts\n");
	expect("hosts: {a: 1}\n",
	       "links:1:8: 'hosts' needs a count, a range such as h[1-4], or a list of names\n");
	expect("racks:\n  r1:\n  r2: 2\n", "links:2:3: the rack has no hosts\n");
	expect("racks: 4\n",
	       "links:1:8: each entry of 'racks' needs a name, such as 'r1: h[1-4]'\n");
	expect("hosts: 1\nchanges: 4\n",
	       "links:2:10: 'changes' must be a list of {at: TIME, link: NAME, rate: RATE}\n");
	expect("hosts: 1\nchanges:\n  - {at: 1s, link: h2.up}\n",
	       "links:3:5: missing 'rate'; a change has the form {at: TIME, link: NAME, rate: "
	       "RATE}\n");
	expect("hosts: 1\nrepeat: 2s\nchanges:\n  - {at: 2s, link: h1.left, rate: 1mbit}\n",
	       "links:4:20: unknown host or rack 'h1.left'; name a host or rack, optionally with "
	       ".up or .down for one direction\n"
	       "links:4:10: the time of a change must be less than the 'repeat' period\n");
	expect("hosts: 1\n  nic: 1gbit\n",
	       "links:2:6: unexpected ':'; check the indentation, or quote the value\n");
}

static void every_topology_of_the_lab_can_be_read(void **state)
{
	const char *root = *state;
	char *pattern = xasprintf("%s/tests/lab/topologies/*.yaml", root);
	struct outcome o;
	glob_t found;

	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	assert_true(found.gl_pathc > 5);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		load(&o, found.gl_pathv[i], NULL);
		assert_true(must(&o)->hosts >= 2);
		outcome_release(&o);
	}
	globfree(&found);
	free(pattern);
}

static const char matrix[] = "from\\to,a:1,b:2,c:3\r\n"
			     "a:1,,2.5,1\r\n"
			     "b:2,0.5,,\r\n"
			     "c:3,1,4,9\r\n";

static void a_matrix_is_read_row_by_row(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, matrix);
	links = must(&o);
	assert_int_equal(links->hosts, 3);
	assert_string_equal(links->names[1], "b:2");
	assert_rate(links, "a:1", "b:2", 2.5e9 / 8);
	assert_rate(links, "b:2", "a:1", 0.5e9 / 8);
	assert_true(isnan(links_pair(links, 1, 2)->bytes_per_s)); /* an empty cell */
	assert_true(isnan(links_pair(links, 2, 2)->bytes_per_s)); /* nobody to himself */
	assert_true(isnan(rtt(links, "a:1", "b:2")));
	outcome_release(&o);
}

static void round_trips_beside_a_matrix_are_found_by_name(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	write_text("rates", matrix);
	write_text("rtts", "from\\to,c:3,d:4,a:1\nc:3,,1,30\nd:4,1,,2\na:1,40.5,2,\n");
	load(&o, "rates", "rtts");
	links = must(&o);
	assert_int_equal(links->hosts, 3); /* those of the rates alone */
	assert_near(rtt(links, "c:3", "a:1"), 0.030);
	assert_near(rtt(links, "a:1", "c:3"), 0.0405);
	assert_true(isnan(rtt(links, "a:1", "b:2")));
	assert_rate(links, "a:1", "b:2", 2.5e9 / 8);
	outcome_release(&o);
}

static void rows_of_pairs_hold_both_ways(void **state)
{
	struct outcome o;
	struct links *links;

	(void)state;
	load_text(&o, "region_a,region_b,delay_ms,bandwidth_gbps\n"
		      "Oregon,Virginia,67,0.79\nVirginia,Ohio,11,1.12\n");
	links = must(&o);
	assert_int_equal(links->hosts, 3);
	assert_rate(links, "Virginia", "Oregon", 0.79e9 / 8);
	assert_near(rtt(links, "Oregon", "Virginia"), 0.067);
	assert_true(isnan(rtt(links, "Oregon", "Ohio")));
	outcome_release(&o);
	load_text(&o, "region_a,region_b,delay_ms,bandwidth_gbps\nA,B,9,2\nB,A,9,0.5\n");
	assert_rate(must(&o), "A", "B", 2e9 / 8);
	assert_rate(must(&o), "B", "A", 0.5e9 / 8);
	outcome_release(&o);
	expect("region_a,region_b,delay_ms,bandwidth_gbps\nA,B,9,2\nA,B,9,3\n",
	       "links:3:1: duplicate row from 'A' to 'B'; keep only one\n");
	expect("region_a,region_b,delay_ms\nA,B,9\n",
	       "links:1:1: missing column 'bandwidth_gbps'\n");
}

/* All of them mean the same as the first. */
static void tables_may_come_from_a_spreadsheet(void **state)
{
	static const char *const matrices[] = {
		"from,Ohio,Paris\nOhio,,8\nParis,4,\n",
		"sep=;\r\nfrom;Ohio;Paris\r\nOhio;;8\r\nParis;4;\r\n",
		"from\tOhio\tParis\rOhio\t\t8\rParis\t4\t\r",
		"\"from\",\"Ohio\",\"Paris\"\n\"OHIO\",\"\",\"8\"\n\"paris\",\"4\",\"\"\n",
		"from,Ohio,Paris,,\nOhio,,8,,\nParis,4,,,\n,,,,\n",
		"from;Ohio;Paris\nOhio;0,000;8,000\nParis;4,000;0,000\n",
		"from,Ohio,Paris\nOhio,,\"8,0 Gbit/s\"\nParis,\"4000,000 Mbit/s\",\n",
		"Rates of May,,\n,,\nfrom,Ohio,Paris\nOhio,,8\nParis,4,\n",
	};
	static const char *const pairs[] = {
		"region_a,region_b,delay_ms,bandwidth_gbps\nOhio,Paris,90,8\nOhio,Rome,95,4\n",
		"Region A,Region B,Delay ms,Bandwidth Gbps\nOhio,Paris,90,8\nOhio,Rome,95,4\n",
		"from;to;rtt (s);rate (Gbit/s)\nOhio;Paris;0,09;8,000\nOhio;Rome;0,095;4\n",
		"from;to;gpus;rtt_ms;rate_gbps\nOhio;Paris;0,1;90;8.0\nOhio;Rome;0,1;95;4\n",
		("Bandwidth_Gbps;Region_A;note;Region_B;Delay_ms\n8;Ohio;x;Paris;90\n4;OHIO;;"
		 "Rome;95\n"),
	};
	struct outcome o;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(matrices); i++) {
		load_text(&o, matrices[i]);
		assert_int_equal(must(&o)->hosts, 2);
		assert_rate(&o.links, "Ohio", "Paris", 1e9);
		assert_rate(&o.links, "Paris", "Ohio", 0.5e9);
		outcome_release(&o);
	}
	for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
		load_text(&o, pairs[i]);
		assert_int_equal(must(&o)->hosts, 3);
		assert_rate(&o.links, "Paris", "Ohio", 1e9);
		assert_rate(&o.links, "Ohio", "Rome", 0.5e9);
		assert_near(rtt(&o.links, "Ohio", "Rome"), 95e-3);
		outcome_release(&o);
	}
	expect("x;a;b\na;;1,500\nb;2;\n", "links:2:4: '1,500' may have a thousands separator; "
					  "remove it, or write all values with decimal points\n");
	expect("x;a;b\na;;1.500\nb;2,5;\n", "links:2:4: '1.500' may have a thousands separator; "
					    "remove it, or write all values with decimal points\n");
}

static void a_matrix_is_read_in_the_unit_that_it_states(void **state)
{
	static const struct {
		const char *text;
		double rate; /* from a to b */
	} cases[] = {
		{ "Mbit/s,a,b\na,,94\nb,93,\n", 94e6 / 8 },
		{ "from/to (Mb/s),a,b\na,,94\nb,93,\n", 94e6 / 8 },
		{ "iperf3 Mbits/sec,a,b\na,,94\nb,93,\n", 94e6 / 8 },
		{ "bandwidth_mbps,a,b\na,,94\nb,93,\n", 94e6 / 8 },
		{ "Mbit/s,a,b\na,0,94\nb,93,0.0\n", 94e6 / 8 },
		{ "Mbit/s,a,b\nb,93,-\nA,inf,94\n", 94e6 / 8 },
		{ "from,to,bandwidth_mbps\na,a,0\na,b,94\nb,a,93\n", 94e6 / 8 },
		{ "dst,src,Speed (MB/s),rtt_ms\na,b,93,2\nb,a,94,2\n", 94e6 },
		{ "Mbit/s,a,b,client,server,rate\na,,94,1,1,1\n", 94e6 / 8 },
		{ "MBps,a,b\na,,94\nb,93,\n", 94e6 },
		{ "GiB/s,a,b\na,,2\nb,1,\n", 0x1p31 },
		{ "bytes_per_s,a,b\na,,94\nb,93,\n", 94 },
		{ "Rates in megabytes per second,,\nx,a,b\na,,94\nb,93,\n", 94e6 },
		{ "# kbit/s, with 64 MB messages on 10 Gbit/s NICs\nx,a,b\na,,94\nb,93,\n",
		  94e3 / 8 },
		{ "x,a [Gbit/s],b (MB/s)\na,,94\nb,1,\n", 94e6 },
		{ "x,a,b\na,,94 Mbit/s\nb,1gbit,\n", 94e6 / 8 },
		{ "Gbit/s,a,b\na,,94Mbps\nb,1,\n", 94e6 / 8 },
		{ "# Bob's 100 Mbit/s switch in GB and the US\nx,a,b\na,,0.094\nb,1,\n", 94e6 / 8 },
	};
	struct outcome o;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		load_text(&o, cases[i].text);
		assert_rate(must(&o), "a", "b", cases[i].rate);
		outcome_release(&o);
	}
}

static void round_trips_and_pairs_are_read_in_their_units(void **state)
{
	static const char *const rtts[] = {
		"rtt_us,a,b\na,,2500\n",
		"RTT (\xc2\xb5s),a,b\na,,2500\n",
		"seconds,a,b\na,,0.0025\n",
		"x,a,b\na,,2500 us\n",
		"# round trips in s\nx,a,b\na,,0.0025\n",
		"# us-east and the US, rates in Mbit/s\nx,a,b\na,,2.5\n",
	};
	static const char *const pairs[] = {
		"region_a,region_b,delay_us,bandwidth_mbps\na,b,2500,800\n",
		"region_a,region_b,delay_ms,bandwidth_GBps\na,b,2.5,0.1\n",
		"Region A,Region B,RTT (s),Throughput in MB/s\na,b,0.0025,100\n",
		"region_a,region_b,latency,bandwidth\na,b,2.5ms,800 Mbit/s\n",
	};
	struct outcome o;

	(void)state;
	write_text("rates", "Gbit/s,a,b\na,,1\nb,1,\n");
	for (size_t i = 0; i < ARRAY_SIZE(rtts); i++) {
		write_text("rtts", rtts[i]);
		load(&o, "rates", "rtts");
		assert_near(rtt(must(&o), "a", "b"), 2.5e-3);
		outcome_release(&o);
	}
	for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
		load_text(&o, pairs[i]);
		assert_rate(must(&o), "a", "b", 1e8);
		assert_near(rtt(&o.links, "a", "b"), 2.5e-3);
		outcome_release(&o);
	}
}

static void an_unclear_unit_is_refused(void **state)
{
	(void)state;
	expect("mb/s,a,b\na,,1\n", "links:1:1: ambiguous unit 'mb/s'; use a unit such as "
				   "Mbit/s (bits) or MB/s (bytes)\n");
	expect("MB,a,b\na,,1\n", "links:1:1: ambiguous unit 'MB'; use a unit such as "
				 "Mbit/s (bits) or MB/s (bytes)\n");
	expect("Mo/s,a,b\na,,1\n", "links:1:1: 'Mo/s' is not a unit of rates, such as Gbit/s\n");
	expect("rtt_ms,a,b\na,,1\n",
	       "links:1:1: 'rtt_ms' is not a unit of rates, such as Gbit/s\n");
	expect("x,a,b\na,,1 ms\n", "links:2:4: 'ms' is not a unit of rate\n");
	expect("# in MB/s\nMbit/s,a,b\na,,1\n",
	       "links:1:1: the file uses both 'MB/s' and a different unit for the same quantity; "
	       "use one unit throughout\n");
	expect("x,a,b\na,,94 Mbit/s\nb,93,\n", "links:3:3: '93' has no unit; add one, such as "
					       "Gbit/s, to the value or to the header\n");
	expect("region_a,region_b,delay,bandwidth_gbps\na,b,1,1\n",
	       "links:2:5: '1' has no unit; add one, such as ms, to the value or to the header\n");
}

static void a_host_without_rates_is_found_unless_the_matrix_is_triangular(void **state)
{
	struct outcome o;

	(void)state;
	load_text(&o, "Gbit/s,a,b,c\na,,1,\nb,1,,\nc,1,1,\n");
	assert_int_equal(links_check_rated(must(&o), &o.err), -1);
	assert_non_null(strstr(o.err.text, "for any link to host 'c'"));
	outcome_release(&o);
	load_text(&o, "Gbit/s,a,b,c\na,,1,2\nb,,,3\nc,,,\n");
	assert_int_equal(links_check_rated(must(&o), &o.err), 0);
	outcome_release(&o);
}

static void every_mistake_of_a_table_has_its_place(void **state)
{
	struct outcome o;

	(void)state;
	expect("x,a,a\n", "links:1:5: host name 'a' is empty or appears twice in the header\n");
	expect("x,a,b\na,,fast\nb,-1\nc,1,2\n",
	       "links:4:1: host 'c' has a row, but no column in the header\n"
	       "links:2:4: 'fast' is not a positive number\n"
	       "links:3:3: the row has 2 cells, but the header has 3\n");
	expect("x,a,b\na,,0\n", "links:2:4: '0' is not a positive number\n");
	expect("region_a,region_b,delay_ms,bandwidth_gbps\nA,A,1,2\nA,B,1\n",
	       "links:3:1: expected 4 cells, including the names of two hosts\n");
	expect("one,other,bandwidth_mbps\nA,B,1\n", "links:1:1: missing column 'region_a'\n"
						    "links:1:1: missing column 'region_b'\n");
	expect("region_a,region_b,delay_ms,bandwidth_gbps\n", "links: the file lists no hosts\n");
	load_text(&o, "region_a,region_b,delay_ms,bandwidth_gbps\nA,\x81,1,2\n");
	assert_int_equal(o.status, -1);
	assert_non_null(strstr(
		o.err.text,
		"'links' is not UTF-8, and its encoding cannot be detected (line 2, byte 0x81)"));
	outcome_release(&o);
	write_text("rates", matrix);
	load(&o, "rates", "rates.missing");
	assert_int_equal(o.status, -1);
	assert_non_null(strstr(o.err.text, "rates.missing"));
	outcome_release(&o);
	write_text("rtts", "x,b:2\na:1,-3\n");
	load(&o, "rates", "rtts");
	assert_string_equal(buf_text(&o.problems.text),
			    "rtts:2:5: '-3' is not a positive number\n");
	outcome_release(&o);
	write_text("tree", "hosts: 2\n");
	load(&o, "tree", "rates");
	assert_string_equal(o.err.text, "the round-trip times in 'rates' require a bandwidth "
					"matrix, but 'tree' has another format");
	outcome_release(&o);
}

static void links_json_is_read_and_its_mistakes_name_the_file(void **state)
{
	struct outcome o;
	struct buf text = { 0 };

	(void)state;
	load_text(&o, "nic: 10mbit\nhosts: 2\n");
	links_print(must(&o), &text);
	outcome_release(&o);
	load_text(&o, buf_text(&text));
	assert_rate(must(&o), "h1", "h2", 10 * mbit);
	outcome_release(&o);
	load_text(&o, "{\"hosts\": [\"a\"], \"segments\": [{\"name\": \"x\", \"bytes_per_s\": 1, "
		      "\"from\": \"all\", \"to\": null}]}");
	assert_non_null(strstr(o.err.text, "to: expected \"all\", \"others\" or a list of hosts"));
	load_text(&o, "{\"hosts\": []}");
	assert_int_equal(o.status, -1);
	assert_string_equal(o.err.text, "links: 'hosts' must be a list of 1 to 4096 names");
	buf_release(&text);
	load(&o, "nothing-here", NULL);
	assert_non_null(strstr(o.err.text, "nothing-here"));
}

static char root[4096];

static int begin(void **state)
{
	*state = root;
	return getcwd(root, sizeof(root)) ? scratch_make(state) : -1;
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(hosts_on_one_switch_have_a_nic_each),
		cmocka_unit_test(racks_stand_in_racks_and_the_narrowest_uplink_counts),
		cmocka_unit_test(a_round_trip_passes_each_link_twice),
		cmocka_unit_test(changes_are_in_order_of_time),
		cmocka_unit_test(every_mistake_of_a_topology_has_its_place),
		cmocka_unit_test(every_topology_of_the_lab_can_be_read),
		cmocka_unit_test(a_matrix_is_read_row_by_row),
		cmocka_unit_test(round_trips_beside_a_matrix_are_found_by_name),
		cmocka_unit_test(rows_of_pairs_hold_both_ways),
		cmocka_unit_test(tables_may_come_from_a_spreadsheet),
		cmocka_unit_test(a_matrix_is_read_in_the_unit_that_it_states),
		cmocka_unit_test(round_trips_and_pairs_are_read_in_their_units),
		cmocka_unit_test(an_unclear_unit_is_refused),
		cmocka_unit_test(a_host_without_rates_is_found_unless_the_matrix_is_triangular),
		cmocka_unit_test(every_mistake_of_a_table_has_its_place),
		cmocka_unit_test(links_json_is_read_and_its_mistakes_name_the_file),
	};

	return cmocka_run_group_tests(tests, begin, scratch_remove);
}
