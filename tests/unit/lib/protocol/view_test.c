/* A view begins with what the ranks of the last one have kept. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/survivors.h"
#include "lib/protocol/control.h"
#include "lib/protocol/view.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/backend.h"
#include "runtime/model/model.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "tests/support/cluster.h"

enum { COUNT = 10, WORLD = 4 };

/* Kept by the ranks of a view in their order: ranks 0 and 1 of the last view are one step behind,
 * rank 2 is lost, and rank 1 is new. */
static const struct view_kept after_loss[WORLD] = { { .rank = 1, .step = 7 },
						    { .rank = VIEW_NONE },
						    { .rank = 0, .step = 7 },
						    { .rank = 3, .step = 8 } };
/* Another host joined between those that had agreed on a step. */
static const struct view_kept after_joining[WORLD] = { { .rank = 0, .step = 8, .common = true },
						       { .rank = VIEW_NONE },
						       { .rank = 1, .step = 8, .common = true },
						       { .rank = 2, .step = 8, .common = true } };

struct view {
	const struct view_kept *kept; /* [WORLD] */
	struct view_state_source state_source;
	struct part strategy, compressor;
	bool owes; /* ranks have residuals */
};

static uint64_t divide(struct view *view, bool replicated)
{
	struct channel channels[WORLD] = { 0 };

	for (uint32_t i = 0; i < WORLD; i++) {
		channels[i].first_rank = i;
		channels[i].ranks = 1;
		channels[i].kept_count = view->kept[i].rank != VIEW_NONE;
		channels[i].kept = (struct view_kept *)(uintptr_t)&view->kept[i];
	}
	return survivors_divide(&view->state_source, channels, WORLD, WORLD, replicated);
}

/* Backend with one tensor, and an optimizer with one slot. */
struct mock {
	struct backend backend;
	float weight[COUNT], slot[COUNT];
};

static float *mock_slot(const struct backend *backend, size_t i, const char **name)
{
	struct mock *mock = (struct mock *)(uintptr_t)backend;

	*name = "momentum";
	return i == 0 ? mock->slot : NULL;
}

static const struct backend_ops ops = { .slot = mock_slot };

static void fill(float *x, float value)
{
	for (size_t i = 0; i < COUNT; i++)
		x[i] = value;
}

static float *residual_of(struct exchange *exchange)
{
	struct state_array arrays[STATE_ARRAYS];
	size_t count = exchange_state(exchange, arrays);

	for (size_t i = 0; i < count; i++)
		if (strcmp(arrays[i].name, "residual") == 0)
			return arrays[i].x;
	return NULL;
}

static void check_state(int rank, const struct view *view, const struct mock *mock,
			const float *residual)
{
	const struct view_state_source *state_source = &view->state_source;
	float donor = (float)state_source->ranks[state_source->donor];

	for (size_t i = 0; i < COUNT; i++) {
		assert(mock->weight[i] == (state_source->mean ? (0.f + 1 + 3) / 3 : donor));
		assert(mock->slot[i] == 10 + donor);
		if (residual && state_source->common)
			assert(residual[i] == (rank < WORLD - 1 ? 20 + (float)rank : 0));
	}
}

/* Keeps a state that tells which rank it is of, forgets it, and begins the view. */
static void begin_view(int rank, struct net *net, void *arg)
{
	const struct view *view = arg;
	const struct view_kept *kept = &view->kept[rank];
	struct tensor tensor = { .name = "w", .shape = { { COUNT }, 1 }, .count = COUNT };
	struct mock mock = { .backend = { .ops = &ops, .weight = mock.weight } };
	struct checkpoint_memory memory = { .about = *kept };
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, WORLD, rank);
	struct exchange_env exchange = { .net = net,
					 .count = COUNT,
					 .coder = { .compressor = &view->compressor, .seed = 1 } };
	struct sync_env env = { .net = net, .world = &world, .count = COUNT, .budget.steps = 9 };
	struct sync_params params = { .bucket_bytes = COUNT * sizeof(float) };
	struct checkpoint_parts parts = { .backend = &mock.backend };
	struct checkpoint_reader *reader;
	struct error err;
	float *residual;

	mock.backend.model = model_outline(&tensor, 1);
	env.exchange = parts.exchange = exchange_new(&exchange);
	cluster_must(sync_new(&parts.sync, &view->strategy, &params, &env, &err), &err);
	residual = residual_of(parts.exchange);
	assert(residual || !view->owes);
	if (kept->rank != VIEW_NONE) {
		fill(mock.weight, (float)kept->rank);
		fill(mock.slot, 10 + (float)kept->rank);
		if (residual)
			fill(residual, 20 + (float)kept->rank);
		cluster_must(checkpoint_memory_write(&memory, &parts, mock.weight, &err), &err);
	}
	fill(mock.weight, -1);
	fill(mock.slot, -1);
	if (residual)
		fill(residual, 0);
	reader = checkpoint_reader_new(&parts, net, &world);
	cluster_must(checkpoint_reader_inherit(reader, &memory, &view->state_source, &err), &err);
	check_state(rank, view, &mock, residual);
	cluster_must(coll_barrier(net, &world, &err), &err);
	checkpoint_reader_free(reader);
	checkpoint_memory_release(&memory);
	sync_free(parts.sync);
	exchange_free(parts.exchange);
	model_free(mock.backend.model);
}

static void check_view(const struct view_kept *kept, const char *strategy, const char *compressor)
{
	struct view view = { .kept = kept,
			     .strategy = part_default(&sync_strategies, strategy),
			     .compressor = part_default(&compressors, compressor),
			     .owes = strcmp(compressor, "none") != 0 };

	assert_int_equal(divide(&view, PART_AS(&view.strategy, struct sync_strategy)->replicated),
			 8);
	cluster_run("inproc", WORLD, begin_view, &view);
	view_state_source_release(&view.state_source);
	part_release(&view.strategy);
	part_release(&view.compressor);
}

static void ranks_of_every_strategy_go_on_with_what_survivors_have(void **state)
{
	(void)state;
	for (size_t i = 0; sync_strategies.entries[i]; i++) {
		const struct entry *strategy = sync_strategies.entries[i];
		struct part part = { .entry = strategy };

		if (PART_AS(&part, struct sync_strategy)->chosen_by_plan ||
		    PART_AS(&part, struct sync_strategy)->uses_head ||
		    PART_AS(&part, struct sync_strategy)->method)
			continue;
		check_view(after_loss, strategy->name, "none");
		check_view(after_joining, strategy->name, "none");
	}
}

static void residuals_go_to_the_ranks_of_the_same_number(void **state)
{
	(void)state;
	check_view(after_joining, "bsp", "topk");
}

static void the_donor_is_the_newest_survivor(void **state)
{
	struct view view = { .kept = after_loss };

	(void)state;
	assert_int_equal(divide(&view, true), 8);
	assert_int_equal(view.state_source.donor, 3);
	assert_false(view.state_source.mean || view.state_source.common);
	assert_int_equal(view.state_source.ranks[0], VIEW_NONE); /* its weights are older */
	assert_int_equal(view.state_source.ranks[3], 3);
	view_state_source_release(&view.state_source);
	assert_int_equal(divide(&view, false), 8);
	assert_true(view.state_source.mean);
	assert_int_equal(view.state_source.ranks[0], 1);
	view_state_source_release(&view.state_source);
}

/* Its host was cut off during an earlier view, and the others have trained on since. */
static void an_outdated_state_is_left_out_of_the_mean(void **state)
{
	static const struct view_kept kept[WORLD] = { { .rank = 0, .step = 3 },
						      { .rank = 0, .step = 8, .first_step = 3 },
						      { .rank = 1, .step = 7, .first_step = 3 },
						      { .rank = VIEW_NONE } };
	static const uint32_t used[WORLD] = { VIEW_NONE, 0, 1, VIEW_NONE };
	struct view view = { .kept = kept };

	(void)state;
	assert_int_equal(divide(&view, false), 8);
	assert_true(view.state_source.mean);
	assert_memory_equal(view.state_source.ranks, used, sizeof(used));
	view_state_source_release(&view.state_source);
}

static void without_survivors_nothing_is_handed_on(void **state)
{
	static const struct view_kept nothing[WORLD] = { { .rank = VIEW_NONE },
							 { .rank = VIEW_NONE },
							 { .rank = VIEW_NONE },
							 { .rank = VIEW_NONE } };
	struct view view = { .kept = nothing };

	(void)state;
	assert_int_equal(divide(&view, true), 0);
	assert_int_equal(view.state_source.count, 0);
}

static void a_malformed_report_leaves_nothing_to_free(void **state)
{
	const struct view_kept sent[] = { { .rank = 0, .step = 7, .common = true },
					  { .rank = 1, .step = 7, .common = true } };
	struct view_kept *kept;
	struct control_reader reader = { 0 };
	struct control_frame frame;
	struct error err;
	uint32_t count;

	(void)state;
	control_put_out(&reader.in, sent, 2);
	assert_int_equal(control_next(&reader, &frame, &err), 1);
	assert_int_equal(control_get_out(&kept, &count, &frame, &err), 0);
	assert_int_equal(count, 2);
	assert_int_equal(kept[1].rank, 1);
	free(kept);
	frame.length--;
	assert_int_equal(control_get_out(&kept, &count, &frame, &err), -1);
	assert_null(kept);
	assert_int_equal(count, 0);
	control_reader_release(&reader);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ranks_of_every_strategy_go_on_with_what_survivors_have),
		cmocka_unit_test(residuals_go_to_the_ranks_of_the_same_number),
		cmocka_unit_test(the_donor_is_the_newest_survivor),
		cmocka_unit_test(an_outdated_state_is_left_out_of_the_mean),
		cmocka_unit_test(without_survivors_nothing_is_handed_on),
		cmocka_unit_test(a_malformed_report_leaves_nothing_to_free),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
