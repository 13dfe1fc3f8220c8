/* The placement of replicas and stages. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/plan/mesh.h"
#include "tests/support/rack_links.h"

enum { MOST = 8, BATCH = 24 };

static const double BLOCK_BYTES = 100, HEAD_BYTES = 250;

static void assert_close(double value, double wanted)
{
	assert_true(fabs(value - wanted) < 1e-6);
}

static int host_of[MOST];
static const size_t ascending[] = { 0, 1, 2, 3, 4, 5, 6, 7 };

/* Earlier stages keep more activations for each block. */
static double block_bytes(size_t stage, size_t stages)
{
	return BLOCK_BYTES + (stage ? 10 * (double)(stages - stage) : 0);
}

static void describe(void *arg, struct mesh_shape *shape)
{
	(void)arg;
	shape->in_flight = shape->micro_batches = (BATCH - 1) / shape->replicas + 1;
	shape->samples = 1;
	for (size_t stage = 0; stage < shape->stages; stage++) {
		double bytes = block_bytes(stage, shape->stages), head = stage ? 0 : HEAD_BYTES;

		shape->sizes[stage] = (struct mesh_size){ { head, head, 1e6 * head },
							  { bytes, bytes, 1e6 * BLOCK_BYTES } };
	}
}

static struct mesh_env env_of(struct links *links, size_t blocks, size_t stages)
{
	for (size_t h = 0; h < links->hosts; h++) {
		host_of[h] = (int)h;
		links->machines[h] = (struct link_host){ 1, 1, NAN, NAN, NAN };
	}
	return (struct mesh_env){ .links = links,
				  .host_of = host_of,
				  .world = links->hosts,
				  .blocks = blocks,
				  .block_flops = 1,
				  .message_bytes = 1,
				  .describe = describe,
				  .period = 1,
				  .stages = stages,
				  .members = 1,
				  .most_replicas = BATCH,
				  .leaves_out = stages == 0,
				  .search_s = INFINITY };
}

static struct links switch_of(size_t hosts, double nic)
{
	return racks_of(&hosts, 1, nic, 0);
}

/* Returns the time of the slowest stage under the best cuts that fit, by trying them all. */
static double search_cuts(const struct mesh_env *env, size_t stage, size_t left)
{
	double best = INFINITY;

	if (stage == env->stages)
		return left ? INFINITY : 0;
	for (size_t blocks = stage > 0; blocks <= left; blocks++) {
		double bytes =
			(stage ? 0 : HEAD_BYTES) + (double)blocks * block_bytes(stage, env->stages);
		double slowest = search_cuts(env, stage + 1, left - blocks);

		for (size_t place = stage; place < env->world; place += env->stages) {
			const struct link_host *host = &env->links->machines[env->order[place]];

			slowest = fmax(slowest,
				       (stage ? 0 : env->head_flops / host->head_flops_per_s) +
					       (double)blocks / host->block_flops_per_s);
			if (bytes > host->memory_bytes || bytes > host->gpu_memory_bytes ||
			    bytes > host->rank_memory_bytes)
				slowest = INFINITY;
		}
		best = fmin(best, slowest);
	}
	return best;
}

static void draw_hosts(struct links *links, const struct draw *draw)
{
	for (size_t h = 0; h < links->hosts; h++) {
		double memory = 200 + (double)draw_below(draw, 10 + 4 * h, 900);
		uint64_t limit = draw_below(draw, 11 + 4 * h, 3);

		links->machines[h] =
			(struct link_host){ 1 + (double)draw_below(draw, 12 + 4 * h, 40) / 10,
					    1 + (double)draw_below(draw, 13 + 4 * h, 40) / 10,
					    limit == 0 ? memory : NAN, limit == 1 ? memory : NAN,
					    limit == 2 ? memory : NAN };
	}
}

static void cuts_equal_exhaustive_search(void **state)
{
	size_t fitting = 0, cases = 400;

	(void)state;
	for (uint64_t seed = 0; seed < cases; seed++) {
		struct draw draw = { .seed = seed };
		size_t stages = 2 + draw_below(&draw, 0, 3), replicas = 1 + draw_below(&draw, 1, 2);
		struct links links = switch_of(stages * replicas, 1e9);
		struct mesh_env env = env_of(&links, stages + draw_below(&draw, 2, 9), stages);
		struct mesh_list list;
		double best, slowest = 0;

		env.order = ascending;
		env.head_flops = (double)draw_below(&draw, 3, 6);
		draw_hosts(&links, &draw);
		best = search_cuts(&env, 0, env.blocks);
		mesh_plan(&list, &env);
		assert_int_equal(list.meshes[0].missing_bytes > 0, isinf(best) != 0);
		for (size_t i = 0; i < env.world; i++)
			slowest = fmax(slowest, list.meshes[0].ranks[i].compute_s);
		if (!isinf(best))
			assert_close(slowest / (double)list.meshes[0].micro_batches, best);
		fitting += !isinf(best);
		mesh_list_release(&list);
		links_release(&links);
	}
	assert_in_range(fitting, cases / 4, cases - cases / 10);
}

/* Returns the shortest step over all orders that begin with order[0 .. fixed). */
static double search_orders(struct mesh_env env, size_t *order, size_t fixed)
{
	struct mesh_list list;
	double best = INFINITY;

	for (size_t i = fixed; i < env.world; i++) {
		size_t other[ARRAY_SIZE(ascending)];

		memcpy(other, order, sizeof(other));
		other[fixed] = order[i];
		other[i] = order[fixed];
		best = fmin(best, search_orders(env, other, fixed + 1));
	}
	if (fixed < env.world)
		return best;
	env.order = order;
	env.search_s = 0;
	mesh_plan(&list, &env);
	best = list.meshes[0].missing_bytes > 0 ? INFINITY : list.meshes[0].step_s;
	mesh_list_release(&list);
	return best;
}

static void the_order_is_close_to_the_best_of_all(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 30; seed++) {
		struct draw draw = { .seed = seed };
		size_t order[ARRAY_SIZE(ascending)], stages = 2 + seed % 3;
		struct links links = switch_of(stages, 1e9);
		struct mesh_env env = env_of(&links, 7, stages);
		struct mesh_list list;
		double best;

		env.head_flops = 3;
		draw_hosts(&links, &draw);
		memcpy(order, ascending, sizeof(order));
		best = search_orders(env, order, 0);
		mesh_plan(&list, &env);
		assert_int_equal(list.meshes[0].missing_bytes > 0, isinf(best) != 0);
		assert_true(list.meshes[0].step_s <= 1.02 * best);
		mesh_list_release(&list);
		links_release(&links);
	}
}

static void the_step_of_equal_stages_has_the_bubble_of_1f1b(void **state)
{
	struct links links = switch_of(4, 1e15);
	struct mesh_env env = env_of(&links, 8, 4);
	struct mesh_list list;

	(void)state;
	mesh_plan(&list, &env);
	assert_close(list.meshes[0].step_s, 2 * (BATCH + 3));
	assert_close(list.meshes[0].bubble_s, 2 * 3);
	for (int i = 0; i < 4; i++)
		assert_int_equal(list.meshes[0].ranks[i].rank, i);
	mesh_list_release(&list);
	links_release(&links);
}

static void ranks_share_the_memory_of_their_host(void **state)
{
	struct links links = switch_of(2, 1e9);
	struct mesh_env env = env_of(&links, 9, 3);
	struct mesh_list list;

	(void)state;
	env.host_of = (const int[]){ 0, 1, 1 };
	env.world = 3;
	env.order = ascending;
	links.machines[1].memory_bytes = 480; /* four blocks; either rank alone could have three */
	mesh_plan(&list, &env);
	assert_true(list.meshes[0].missing_bytes == 0);
	assert_memory_equal(list.meshes[0].blocks, ((size_t[]){ 5, 2, 2 }), 3 * sizeof(size_t));
	mesh_list_release(&list);
	links.machines[1].gpu_integrated = 1; /* a block takes as much again on the GPU */
	mesh_plan(&list, &env);
	assert_memory_equal(list.meshes[0].blocks, ((size_t[]){ 7, 1, 1 }), 3 * sizeof(size_t));
	mesh_list_release(&list);
	links.machines[1].gpu_integrated = NAN;
	links.machines[0].memory_bytes = HEAD_BYTES + 4 * BLOCK_BYTES;
	mesh_plan(&list, &env);
	assert_in_range(list.meshes[0].missing_bytes, 1, BLOCK_BYTES);
	mesh_list_release(&list);
	links_release(&links);
}

static void expect_shape(const struct mesh_env *env, size_t replicas, size_t stages)
{
	struct mesh_list list;

	mesh_plan(&list, env);
	assert_true(list.meshes[0].missing_bytes == 0);
	assert_int_equal(list.meshes[0].replicas, replicas);
	assert_int_equal(list.meshes[0].stages, stages);
	mesh_list_release(&list);
}

static void auto_follows_links_period_memory_and_speed(void **state)
{
	struct links fast = switch_of(4, 1e12), slow = switch_of(4, 1e6);
	struct mesh_env env = env_of(&slow, 8, 0);

	(void)state;
	expect_shape(&env, 1, 4);
	env.period = 1e4;
	expect_shape(&env, 4, 1);
	env = env_of(&fast, 8, 0);
	expect_shape(&env, 4, 1);
	for (size_t h = 0; h < 4; h++)
		fast.machines[h].memory_bytes = 700;
	expect_shape(&env, 2, 2);
	env = env_of(&fast, 8, 0);
	fast.machines[1].block_flops_per_s = 0.01;
	env.head_flops = fast.machines[1].head_flops_per_s = 0.01;
	fast.machines[1].memory_bytes = BLOCK_BYTES;
	expect_shape(&env, 3, 1);
	links_release(&fast);
	links_release(&slow);
}

static void replicas_stay_within_their_racks(void **state)
{
	struct links links = racks_of((size_t[]){ 2, 2 }, 2, 10, 0.1);
	struct mesh_env env = env_of(&links, 4, 2);
	struct mesh_list list;

	(void)state;
	env.host_of = (const int[]){ 0, 2, 1, 3 };
	env.period = 1e12;
	mesh_plan(&list, &env);
	for (size_t i = 0; i < 4; i += 2)
		assert_int_equal(env.host_of[list.meshes[0].ranks[i].rank] / 2,
				 env.host_of[list.meshes[0].ranks[i + 1].rank] / 2);
	mesh_list_release(&list);
	links_release(&links);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cuts_equal_exhaustive_search),
		cmocka_unit_test(the_order_is_close_to_the_best_of_all),
		cmocka_unit_test(the_step_of_equal_stages_has_the_bubble_of_1f1b),
		cmocka_unit_test(ranks_share_the_memory_of_their_host),
		cmocka_unit_test(auto_follows_links_period_memory_and_speed),
		cmocka_unit_test(replicas_stay_within_their_racks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
