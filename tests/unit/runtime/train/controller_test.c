/* A script's veto of a switch that rank 0 has decided on from older reports. */
#include "tests/support/unit.h"

#include "lib/plan/choice.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/train/controller.h"
#include "runtime/train/loop_state.h"
#include "tests/support/cluster.h"

enum { WORLD = 3, NOBODY = -1 };

struct trial {
	struct job job;
	int objector; /* the rank that needs equal weights */
	int vetoes[WORLD][CHOICE_LEVELS];
};

static void propose_each_level(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	int ranks[WORLD];
	struct backend backend = { .needs_equal = rank == trial->objector };
	struct loop loop = { .backend = &backend };
	struct controller_env env = { .net = net,
				      .group = group_world(ranks, WORLD, rank),
				      .loop = &loop,
				      .job = &trial->job };
	struct error err;

	for (struct choice next = { 0 }; next.level < CHOICE_LEVELS; next.level++)
		trial->vetoes[rank][next.level] = controller_veto(&env, &next, &err);
}

static void assert_highest_level(struct trial *trial, enum choice_level highest)
{
	cluster_run("inproc", WORLD, propose_each_level, trial);
	for (int rank = 0; rank < WORLD; rank++)
		for (enum choice_level level = 0; level < CHOICE_LEVELS; level++)
			assert_int_equal(trial->vetoes[rank][level], level > highest);
}

static void any_rank_keeps_all_from_levels_whose_weights_differ(void **state)
{
	(void)state;
	for (int rank = 0; rank < WORLD; rank++)
		assert_highest_level(
			&(struct trial){ .job.kind = JOB_KIND_COMMAND, .objector = rank },
			CHOICE_QUANTISED);
}

static void every_level_passes_unless_an_unchanged_script_objects(void **state)
{
	(void)state;
	assert_highest_level(&(struct trial){ .job.kind = JOB_KIND_COMMAND, .objector = NOBODY },
			     CHOICE_SPARSE);
	assert_highest_level(&(struct trial){ .job.kind = JOB_KIND_BUILTIN, .objector = 1 },
			     CHOICE_SPARSE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_rank_keeps_all_from_levels_whose_weights_differ),
		cmocka_unit_test(every_level_passes_unless_an_unchanged_script_objects),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
