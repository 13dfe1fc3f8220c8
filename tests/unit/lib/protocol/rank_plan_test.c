/* Rank plans survive a round trip; malformed ones are refused. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/rank_plan.h"

enum { HOSTS = 2, WORLD = 3 };

static void make(struct rank_plan *rank_plan)
{
	static const char *const names[HOSTS] = { "a", "b" };
	static const int order[WORLD] = { 0, 2, 1 };

	*rank_plan = (struct rank_plan){ .world = WORLD };
	links_init(&rank_plan->links, names, HOSTS);
	links_pair(&rank_plan->links, 0, 1)->bytes_per_s = 12.5e6;
	rank_plan->host_of = xcalloc(WORLD, sizeof(int));
	rank_plan->host_of[2] = 1;
	rank_plan->plan = (struct plan){ .kind = PLAN_RING,
					 .name = xstrdup("ring, best order"),
					 .bottleneck = xstrdup("a.up"),
					 .schedule = schedule_flat(WORLD, order),
					 .step_s = 0.25,
					 .exact_after = 1,
					 .contraction_per_s = INFINITY };
}

static char *print(const struct rank_plan *rank_plan)
{
	struct buf text = { 0 };

	rank_plan_print(rank_plan, &text);
	return buf_take(&text);
}

static void a_rank_plan_comes_back_as_it_was(void **state)
{
	struct rank_plan rank_plan, back;
	struct error err;
	char *text;

	(void)state;
	make(&rank_plan);
	text = print(&rank_plan);
	assert_int_equal(rank_plan_parse(&back, text, WORLD, &err), 0);
	assert_int_equal(back.world, WORLD);
	assert_int_equal(back.plan.kind, PLAN_RING);
	assert_true(back.plan.step_s == 0.25);
	assert_memory_equal(back.plan.schedule.phase[0].ranks,
			    rank_plan.plan.schedule.phase[0].ranks, WORLD * sizeof(int));
	assert_memory_equal(back.host_of, rank_plan.host_of, WORLD * sizeof(int));
	assert_true(links_rate(&back.links, 0, 1) == 12.5e6);
	assert_string_equal(back.links.names[1], "b");
	free(text);
	rank_plan_release(&rank_plan);
	rank_plan_release(&back);
}

static void refused(const char *text, int world, const char *why)
{
	struct rank_plan out;
	struct error err;

	assert_int_equal(rank_plan_parse(&out, text, world, &err), -1);
	assert_non_null(strstr(err.text, "invalid communication plan: "));
	if (!strstr(err.text, why))
		fail_msg("'%s' instead of '%s'", err.text, why);
	assert_int_equal(out.world, 0);
	assert_null(out.host_of);
}

/* `from`, which stands in it, becomes `to`. */
static void refused_with(const char *from, const char *to, const char *why)
{
	struct rank_plan rank_plan;
	char *text, *at, *changed;

	make(&rank_plan);
	text = print(&rank_plan);
	at = strstr(text, from);
	assert_non_null(at);
	changed = xasprintf("%.*s%s%s", (int)(at - text), text, to, at + strlen(from));
	refused(changed, WORLD, why);
	free(changed);
	free(text);
	rank_plan_release(&rank_plan);
}

static void what_is_no_roster_of_this_world_is_refused(void **state)
{
	struct rank_plan rank_plan;
	char *text;

	(void)state;
	refused("", WORLD, "");
	refused("{}", WORLD, "the communication plan is missing");
	refused_with("\"host_of\":[0,0,1]", "\"host_of\":[0,0,2]", "invalid host for rank 2");
	refused_with("\"host_of\":[0,0,1]", "\"host_of\":[0,0]",
		     "missing host assignments for the 3 ranks");
	refused_with("\"links\"", "\"left\"", "missing link measurements");
	make(&rank_plan);
	text = print(&rank_plan);
	refused(text, 4, "the communication plan is for 3 ranks, but the run has 4");
	free(text);
	rank_plan_release(&rank_plan);
}

static void ranks_are_numbered_host_by_host(void **state)
{
	struct host entries[] = { { .slots = 2 }, { .slots = 1 }, { .slots = 3 } };
	struct hosts hosts = { .entries = entries, .count = 3 };
	static const int want[] = { 0, 0, 1, 2, 2, 2 };
	int *host_of = rank_plan_host_of(&hosts);

	(void)state;
	assert_memory_equal(host_of, want, sizeof(want));
	free(host_of);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_rank_plan_comes_back_as_it_was),
		cmocka_unit_test(what_is_no_roster_of_this_world_is_refused),
		cmocka_unit_test(ranks_are_numbered_host_by_host),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
