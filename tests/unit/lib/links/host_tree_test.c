/* The tree of hosts, on given and on generated networks. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_tree.h"
#include "tests/support/rack_links.h"

enum { SEEDS = 200 };

static void print_node(const struct host_tree *tree, const struct links *links, int node,
		       struct buf *out)
{
	if (node < tree->root) {
		buf_addf(out, "%s", links->names[node]);
		return;
	}
	for (int c = tree->nodes[node].child; c >= 0; c = tree->nodes[c].sibling) {
		buf_addf(out, "%s", c == tree->nodes[node].child ? "(" : " ");
		print_node(tree, links, c, out);
	}
	buf_addf(out, ")");
}

/* Checks the tree with the hosts in several random orders. */
static void assert_tree(const struct links *links, const char *expected)
{
	for (uint64_t seed = 0; seed < 4; seed++) {
		const struct draw draw = { .seed = seed };
		SCOPED(links_release) struct links shuffled = { 0 };
		SCOPED(host_tree_release) struct host_tree tree = { 0 };
		SCOPED_BUF struct buf text = { 0 };
		const char *names[64] = { 0 };

		for (size_t i = 0; i < links->hosts; i++) {
			size_t k = draw_below(&draw, i, i + 1);

			names[i] = names[k];
			names[k] = links->names[i];
		}
		links_select(&shuffled, links, names, links->hosts, IGNORE_ERROR);
		tree = host_tree_new(&shuffled);
		print_node(&tree, &shuffled, tree.root, &text);
		assert_string_equal(buf_text(&text), expected);
	}
}

/* Leaves only the rates of pairs, each up to 15 % too low. */
static void measure_pairs(struct links *links, uint64_t seed)
{
	const struct draw draw = { .seed = seed };

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		links->pairs[i].bytes_per_s =
			links_rate(links, i / links->hosts, i % links->hosts) *
			(1 - 0.01 * (double)draw_below(&draw, i, 16));
	while (links->segment_count)
		links_drop_segment(links, 0);
}

static void remote_hosts_form_no_rack(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 1, 4, 1 }, 3, 40, 5);

	(void)state;
	assert_tree(&links, "(h0 (h1 h2 h3 h4) h5)");
	measure_pairs(&links, 1);
	assert_tree(&links, "(h0 (h1 h2 h3 h4) h5)");
}

static void a_host_that_sends_slowly_is_alone_in_its_branch(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 3, 3 }, 2, 40, 20);

	(void)state;
	links.segments[2].bytes_per_s = 2;
	assert_tree(&links, "(((h0 h2) h1) (h3 h4 h5))");
}

static void one_uplink_separates_two_racks(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 5 }, 1, 40, 0);

	(void)state;
	assert_tree(&links, "(h0 h1 h2 h3 h4)");
	add_port(&links, "as fast as a NIC", 40, 0, 2);
	assert_tree(&links, "((h0 h1) (h2 h3 h4))");
	add_port(&links, "slow", 1, 0, 2);
	for (size_t s = 4; s < 10; s++)
		links.segments[s].bytes_per_s = 4;
	assert_tree(&links, "((h0 h1) (h2 h3 h4))");
}

static void a_segment_that_contradicts_the_pairs_is_ignored(void **state)
{
	SCOPED(links_release) struct links links = racks_of((size_t[]){ 4, 4 }, 2, 40, 5);

	(void)state;
	measure_pairs(&links, 2);
	add_port(&links, "false", 45, 2, 4);
	assert_tree(&links, "((h0 h1 h2 h3) (h4 h5 h6 h7))");
}

/* Divides the hosts into a lone host or none, and two unequal branches with uplinks of `rate`. */
static void grow(struct links *links, const struct draw *draw, size_t first, size_t count,
		 double rate, struct buf *text)
{
	size_t lone = count > 4 && draw_below(draw, 64 * first + count, 2), left;

	if (count < 4 || rate > 30) {
		for (size_t h = first; h < first + count; h++)
			buf_addf(text, "%sh%zu", h == first ? "(" : " ", h);
		buf_addf(text, ")");
		return;
	}
	buf_addf(text, "(");
	if (lone) {
		add_port(links, "lone", rate, first, 1);
		buf_addf(text, "h%zu ", first++);
		count--;
	}
	left = 2 + draw_below(draw, 4096 + 64 * first + count, count - 3);
	add_port(links, "left", rate, first, left);
	add_port(links, "right", rate, first + left, count - left);
	grow(links, draw, first, left, 3 * rate, text);
	buf_addf(text, " ");
	grow(links, draw, first + left, count - left, 3 * rate, text);
	buf_addf(text, ")");
}

static void generated_trees_are_found_from_segments_and_from_noisy_pairs(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		size_t hosts = 3 + seed % 22;
		SCOPED(links_release) struct links links = racks_of(&hosts, 1, 100, 0);
		SCOPED_BUF struct buf text = { 0 };

		grow(&links, &(struct draw){ .seed = seed }, 0, hosts, 1, &text);
		assert_tree(&links, buf_text(&text));
		measure_pairs(&links, seed);
		assert_tree(&links, buf_text(&text));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(remote_hosts_form_no_rack),
		cmocka_unit_test(a_host_that_sends_slowly_is_alone_in_its_branch),
		cmocka_unit_test(one_uplink_separates_two_racks),
		cmocka_unit_test(a_segment_that_contradicts_the_pairs_is_ignored),
		cmocka_unit_test(generated_trees_are_found_from_segments_and_from_noisy_pairs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
