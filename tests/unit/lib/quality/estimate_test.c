/* The step factor of synthetic sketches, their wire format, and the detection of a rising loss. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/draw.h"
#include "lib/base/wire.h"
#include "lib/quality/estimate.h"
#include "lib/quality/rise.h"

enum { RANKS = 8, ADAM = SKETCH_INEXACT | SKETCH_ADAPTIVE };

/* Uniform in -1 .. 1. */
static float noise(void)
{
	static uint64_t counter;

	return (float)draw_below(&(struct draw){ .seed = 1 }, counter++, 2001) / 1000 - 1;
}

/* Adds steps whose gradients are a common part plus `own` times independent noise. */
static void add_steps(struct estimate *estimate, int steps, uint8_t flags, float common, float own)
{
	for (int step = 0; step < steps; step++) {
		struct sketch sketches[RANKS] = { 0 };

		for (int k = 0; k < SKETCH_SIZE; k++) {
			float shared = common * noise();

			for (int rank = 0; rank < RANKS; rank++) {
				sketches[rank].flags = flags;
				sketches[rank].has = 1 << SKETCH_GRADIENT;
				sketches[rank].x[SKETCH_GRADIENT][k] = shared + own * noise();
			}
		}
		estimate_add(estimate,
			     &(struct estimate_step){ sketches, sizeof(*sketches), RANKS, NAN });
	}
}

static void a_residual_of_several_gradients_slows_an_adaptive_optimizer(void **state)
{
	struct sketch sketch = { .has = 1 << SKETCH_WANTED | 1 << SKETCH_APPLIED | 1 << SKETCH_BIAS,
				 .flags = ADAM | SKETCH_REPLICATED,
				 .x = { [SKETCH_WANTED] = { 1 },
					[SKETCH_APPLIED] = { 1 },
					[SKETCH_BIAS] = { 0, 2.6f } } };
	struct estimate estimate = { 0 };

	(void)state;
	for (int step = 0; step < 20; step++)
		estimate_add(&estimate, &(struct estimate_step){ &sketch, sizeof(sketch), 1, NAN });
	assert_true(fabs(estimate_factor(&estimate, NULL) - 2.5) < 0.2);
}

static void noisy_gradients_slow_only_an_adaptive_optimizer(void **state)
{
	struct estimate agreeing = { 0 }, noisy = { 0 }, plain = { 0 };
	enum estimate_cause cause;

	(void)state;
	add_steps(&agreeing, 200, ADAM, 1, 0);
	add_steps(&noisy, 200, ADAM, 0, 1);
	add_steps(&plain, 200, SKETCH_INEXACT, 0, 1);
	assert_true(fabs(estimate_factor(&agreeing, NULL) - 1) < 1e-6);
	assert_true(fabs(estimate_factor(&noisy, &cause) / pow(RANKS, 0.27) - 1) < 0.06);
	assert_int_equal(cause, ESTIMATE_ADAPTIVE);
	assert_true(estimate_factor(&plain, NULL) == 1);
}

static void a_new_strategy_starts_without_an_estimate(void **state)
{
	struct estimate estimate = { 0 };

	(void)state;
	add_steps(&estimate, 50, ADAM, 0, 1);
	add_steps(&estimate, 1, ADAM | SKETCH_FIRST, 1, 0);
	assert_true(isnan(estimate_factor(&estimate, NULL)));
	add_steps(&estimate, 20, ADAM, 1, 0);
	add_steps(&estimate, 5, ADAM, 1, INFINITY);
	assert_true(fabs(estimate_factor(&estimate, NULL) - 1) < 1e-6);
}

static void a_sketch_sends_only_the_vectors_that_are_set(void **state)
{
	struct sketch sent = { .has = 1 << SKETCH_WEIGHT, .flags = ADAM }, got;
	struct buf bytes = { 0 };
	struct wire wire;

	(void)state;
	sent.x[SKETCH_WEIGHT][SKETCH_SIZE - 1] = -2.5f;
	sketch_put(&bytes, &sent);
	assert_int_equal(bytes.length, 2 + sizeof(sent.x[0]));
	wire = wire_reader(bytes.data, bytes.length);
	got = sketch_get(&wire);
	assert_int_equal(got.has, sent.has);
	assert_int_equal(got.flags, sent.flags);
	assert_memory_equal(got.x, sent.x, sizeof(sent.x));
	buf_release(&bytes);
}

/* The loss falls from 3 towards 1, and is `extra` higher in `length` steps from step 500. */
static int count_rises(double amplitude, double extra, uint64_t length)
{
	struct rise rise = { 0 };
	int rises = 0;

	for (uint64_t step = 1; step <= 20000; step++)
		rises += rise_add(&rise, step,
				  (1 + 2 * exp(-(double)step / 100)) * (1 + amplitude * noise()) +
					  (step >= 500 && step < 500 + length ? extra : 0));
	return rises;
}

static void only_a_lasting_rise_counts(void **state)
{
	(void)state;
	assert_int_equal(count_rises(1, 0, 0), 0);
	assert_int_equal(count_rises(0.1, 50, 10), 0);
	assert_int_equal(count_rises(0.1, 0.1, 5000), 0);
	assert_int_equal(count_rises(0.1, 1, 5000), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_residual_of_several_gradients_slows_an_adaptive_optimizer),
		cmocka_unit_test(noisy_gradients_slow_only_an_adaptive_optimizer),
		cmocka_unit_test(a_new_strategy_starts_without_an_estimate),
		cmocka_unit_test(a_sketch_sends_only_the_vectors_that_are_set),
		cmocka_unit_test(only_a_lasting_rise_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
