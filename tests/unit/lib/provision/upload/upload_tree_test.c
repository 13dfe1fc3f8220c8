/* The tree along which hosts pass files on. */
#include "tests/support/unit.h"

#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/upload/upload_tree.h"

enum { HOSTS = 7 };

static char names[HOSTS][4] = { "h0", "h1", "h2", "h3", "h4", "h5", "h6" };

/* All hosts need the file. */
static struct upload_tree tree_of(const struct links *links)
{
	struct host_session sessions[HOSTS];
	struct host hosts[HOSTS];
	struct upload_tree tree;

	for (size_t i = 0; i < HOSTS; i++) {
		hosts[i] = (struct host){ .name = names[i] };
		sessions[i] = (struct host_session){ .host = &hosts[i] };
	}
	upload_tree_init(&tree, sessions, HOSTS, links);
	for (size_t i = 0; i < HOSTS; i++)
		tree.nodes[i].role = UPLOAD_NEEDS;
	return tree;
}

/* `expected` has the parent of each host: its number, U for the user's machine, - for none. */
static void assert_parents(struct upload_tree *tree, const char *expected)
{
	char parents[HOSTS + 1] = "";

	upload_tree_build(tree);
	for (size_t i = 0; i < HOSTS; i++) {
		size_t parent = tree->nodes[i].parent;

		parents[i] = parent < HOSTS ? "0123456"[parent] : "U-"[parent == UPLOAD_NONE];
	}
	assert_string_equal(parents, expected);
}

static void unknown_links_give_a_chain_from_the_host_that_has_most(void **state)
{
	struct upload_tree tree = tree_of(NULL);

	(void)state;
	assert_parents(&tree, "U012345");
	tree.nodes[6].held = 1;
	assert_parents(&tree, "123456U");
	tree.nodes[0].role = UPLOAD_HAS;
	tree.nodes[3].role = UPLOAD_IDLE;
	assert_parents(&tree, "-01-245");
	upload_tree_release(&tree);
}

static void failed_edges_are_avoided(void **state)
{
	struct upload_tree tree = tree_of(NULL);

	(void)state;
	upload_tree_cut(&tree, 5, 4);
	assert_parents(&tree, "U012364");
	tree.nodes[5].direct = true;
	assert_parents(&tree, "U0123U4");
	upload_tree_release(&tree);
}

/* Even and odd hosts are in different racks, and h0 sends slowly. */
static void a_slow_link_is_crossed_once_and_a_slow_sender_is_a_leaf(void **state)
{
	const char *list[HOSTS];
	struct upload_tree tree;
	struct links links;
	size_t crossings = 0, roots = 0;

	(void)state;
	for (size_t i = 0; i < HOSTS; i++)
		list[i] = names[i];
	links_init(&links, list, HOSTS);
	for (size_t from = 0; from < HOSTS; from++)
		for (size_t to = 0; to < HOSTS; to++)
			links_pair(&links, from, to)->bytes_per_s = from == 0	      ? 1e5
								    : (from + to) % 2 ? 1e6
										      : 1e8;
	tree = tree_of(&links);
	upload_tree_build(&tree);
	for (size_t i = 0; i < HOSTS; i++) {
		size_t parent = tree.nodes[i].parent;

		assert_true(parent != 0 && parent != UPLOAD_NONE);
		roots += parent == UPLOAD_USER;
		crossings += parent != UPLOAD_USER && (parent + i) % 2;
	}
	assert_int_equal(roots, 1);
	assert_int_equal(crossings, 1);
	upload_tree_release(&tree);
	links_release(&links);
}

/* Host i is in rack i % 3. Rack 0 has the file, and its uplink was measured a little faster. */
static void each_uplink_is_crossed_once_with_several_sources(void **state)
{
	const char *list[HOSTS];
	struct upload_tree tree;
	struct links links;
	size_t exits[3] = { 0 };

	(void)state;
	for (size_t i = 0; i < HOSTS; i++)
		list[i] = names[i];
	links_init(&links, list, HOSTS);
	for (size_t from = 0; from < HOSTS; from++)
		for (size_t to = 0; to < HOSTS; to++)
			links_pair(&links, from, to)->bytes_per_s = from % 3 == to % 3 ? 1e8
								    : from % 3	       ? 1e6
										       : 1.1e6;
	tree = tree_of(&links);
	for (size_t i = 0; i < HOSTS; i += 3)
		tree.nodes[i].role = UPLOAD_HAS;
	upload_tree_build(&tree);
	for (size_t i = 0; i < HOSTS; i++)
		if (tree.nodes[i].parent < HOSTS && tree.nodes[i].parent % 3 != i % 3)
			exits[tree.nodes[i].parent % 3]++;
	assert_int_equal(exits[0], 1);
	assert_int_equal(exits[1] + exits[2], 1);
	upload_tree_release(&tree);
	links_release(&links);
}

/* h0 and h1 have the fastest pair, behind a slow uplink. */
static void the_upload_starts_outside_a_remote_rack(void **state)
{
	const char *list[HOSTS];
	struct upload_tree tree;
	struct links links;

	(void)state;
	for (size_t i = 0; i < HOSTS; i++)
		list[i] = names[i];
	links_init(&links, list, HOSTS);
	for (size_t i = 0; i < HOSTS * HOSTS; i++)
		links.pairs[i].bytes_per_s = (i / HOSTS < 2) == (i % HOSTS < 2) ? 1e8 : 1e6;
	links_pair(&links, 0, 1)->bytes_per_s = 1.1e8;
	tree = tree_of(&links);
	upload_tree_build(&tree);
	assert_int_equal(tree.nodes[2].parent, UPLOAD_USER);
	upload_tree_release(&tree);
	links_release(&links);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unknown_links_give_a_chain_from_the_host_that_has_most),
		cmocka_unit_test(failed_edges_are_avoided),
		cmocka_unit_test(a_slow_link_is_crossed_once_and_a_slow_sender_is_a_leaf),
		cmocka_unit_test(each_uplink_is_crossed_once_with_several_sources),
		cmocka_unit_test(the_upload_starts_outside_a_remote_rack),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
