/* Collectives that hang after start-up. tests/cli/gpu/nccl.bats has rings of several ranks. */
#include "tests/support/unit.h"

#include <stdatomic.h>

#include "runtime/gpu/gpu_ring.h"
#include "tests/support/gpu.h"

#define NO_LIMIT_S 1e6

static const float weights[] = { 1, 2, 3 };

struct fixture {
	struct gpu *gpu;
	struct gpu_ring *ring;
	float *weight, *grad;
	atomic_bool lost;
};

static int check_lost(void *arg, struct error *err)
{
	struct fixture *f = arg;

	return f->lost ? error_peer(err, "rank 1 is lost") : 0;
}

/* Queues a sum that never ends, in a ring of one member. */
static void begin_hanging(struct fixture *f)
{
	struct gpu_ring_members members = { .count = 1, .check = check_lost, .arg = f };
	unsigned char id[GPU_RING_ID];
	struct error err;

	setenv("GPU_FAULT", "", 1); /* adding it later would race with the watchdog's getenv */
	f->gpu = gpu_opened();
	f->weight = gpu_copied(f->gpu, weights, sizeof(weights));
	f->grad = gpu_copied(f->gpu, weights, sizeof(weights));
	f->ring = gpu_ring_new(f->gpu, &members);
	assert_int_equal(gpu_ring_id(id, &err), 0);
	assert_int_equal(gpu_ring_connect(f->ring, id, NO_LIMIT_S, &err), 0);
	setenv("GPU_FAULT", "ncclAllReduce=stall", 1);
	gpu_ring_sum(f->ring, GPU_COMPUTE, f->grad, ARRAY_SIZE(weights));
}

/* The sum must fail for this reason, and the GPU must still be usable. */
static void end_hanging(struct fixture *f, const char *reason)
{
	float got[ARRAY_SIZE(weights)];
	struct error err;

	assert_false(gpu_ring_finish(f->ring, NULL));
	assert_int_equal(gpu_ring_check(f->ring, &err), -1);
	assert_non_null(strstr(err.text, reason));
	gpu_fetched(f->gpu, got, f->weight, sizeof(got));
	assert_int_equal(gpu_check(f->gpu, &err), 0);
	assert_memory_equal(got, weights, sizeof(got));
	assert_int_equal(gpu_ring_leave(f->ring, &err), 0);
	gpu_free(f->gpu, f->weight);
	gpu_free(f->gpu, f->grad);
	gpu_close(f->gpu);
}

static void a_hanging_sum_fails_at_the_time_limit(void **state)
{
	struct fixture f = { 0 };

	(void)state;
	begin_hanging(&f);
	gpu_ring_set_timeout(f.ring, 0.05);
	end_hanging(&f, "NCCL did not complete a collective within");
}

static void a_lost_rank_releases_a_thread_that_is_blocked_in_the_driver(void **state)
{
	struct fixture f = { 0 };

	(void)state;
	begin_hanging(&f);
	f.lost = true;
	gpu_wait(f.gpu, GPU_COMPUTE);
	end_hanging(&f, "rank 1 is lost");
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_hanging_sum_fails_at_the_time_limit),
		cmocka_unit_test(a_lost_rank_releases_a_thread_that_is_blocked_in_the_driver),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
