/* Who holds which parameters. */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/server/param_map.h"

enum { RANKS = 4, COUNT = 1000 };

static const int ranks[] = { 0, 1, 2, 3 };
static const struct group world = { .ranks = ranks, .count = RANKS };
static struct opt_counts nobody;

static void check(const struct sync_env *env, const struct opt_counts *servers, const size_t *want)
{
	struct error err;
	size_t *bounds = param_map_bounds(servers, env, &err);

	assert_non_null(bounds);
	for (size_t r = 0; r < RANKS; r++)
		assert_int_equal(bounds[r + 1] - bounds[r], want[r]);
	assert_int_equal(bounds[0], 0);
	assert_int_equal(bounds[RANKS], env->count);
	free(bounds);
}

static void all_ranks_hold_as_much_where_links_are_unknown(void **state)
{
	struct sync_env env = { .world = &world, .count = COUNT };

	(void)state;
	check(&env, &nobody, (size_t[]){ 250, 250, 250, 250 });
	env.count = 2;
	check(&env, &nobody, (size_t[]){ 1, 0, 1, 0 });
}

static void only_ranks_that_are_named_hold_something(void **state)
{
	size_t named[] = { 3, 1 };
	struct opt_counts servers = { named, 2 };
	struct sync_env env = { .world = &world, .count = COUNT };

	(void)state;
	check(&env, &servers, (size_t[]){ 0, 500, 0, 500 });
	servers.count = 1;
	check(&env, &servers, (size_t[]){ 0, 0, 0, 1000 });
}

/* Ranks 0 and 1 share a host, whose link is twice as fast as that of rank 2's. */
static void whoever_can_send_more_holds_more(void **state)
{
	static const char *const names[] = { "a", "b", "c" };
	static const int host_of[] = { 0, 0, 1, 2 };
	struct links links;
	struct sync_env env = {
		.world = &world, .count = COUNT, .links = &links, .host_of = host_of
	};
	size_t named[] = { 0, 2 };
	struct opt_counts servers = { named, 2 };

	(void)state;
	links_init(&links, names, 3);
	for (size_t to = 0; to < 3; to++) {
		links_pair(&links, 0, to)->bytes_per_s = 2e6;
		links_pair(&links, 1, to)->bytes_per_s = 1e6;
		links_pair(&links, 2, to)->bytes_per_s = 2e6;
	}
	check(&env, &nobody, (size_t[]){ 200, 200, 200, 400 });
	check(&env, &servers, (size_t[]){ 667, 0, 333, 0 });
	links_release(&links);
	links_init(&links, names, 3);
	check(&env, &nobody, (size_t[]){ 250, 250, 250, 250 });
	links_release(&links);
}

static void ranks_that_are_not_there_or_twice_are_refused(void **state)
{
	size_t named[] = { 2, 4 };
	struct opt_counts servers = { named, 2 };
	struct sync_env env = { .world = &world, .count = COUNT };
	struct error err;

	(void)state;
	assert_null(param_map_bounds(&servers, &env, &err));
	assert_string_equal(
		err.text,
		"sync.servers: invalid rank 4; it must be less than the number of ranks (4)");
	named[1] = 2;
	assert_null(param_map_bounds(&servers, &env, &err));
	assert_string_equal(err.text, "sync.servers: rank 2 is listed twice");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_ranks_hold_as_much_where_links_are_unknown),
		cmocka_unit_test(only_ranks_that_are_named_hold_something),
		cmocka_unit_test(whoever_can_send_more_holds_more),
		cmocka_unit_test(ranks_that_are_not_there_or_twice_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
