/* Gossip with Chebyshev acceleration. */
#include "runtime/sync/gossip/chebyshev.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/strategy.h"
#include "runtime/sync/gossip/graph.h"

static void rotate(double *x, double *y, size_t count, size_t stride, double angle)
{
	double c = cos(angle), s = sin(angle);

	for (size_t i = 0; i < count * stride; i += stride) {
		double before = x[i];

		x[i] = c * before - s * y[i];
		y[i] = s * before + c * y[i];
	}
}

/* Jacobi's method: leaves the eigenvalues of the symmetric a[n][n] on its diagonal. */
static void diagonalise(double *a, size_t n)
{
	for (bool changed = true; changed;) {
		changed = false;
		for (size_t p = 0; p < n; p++) {
			for (size_t q = p + 1; q < n; q++) {
				double angle;

				if (fabs(a[p * n + q]) < 1e-10)
					continue;
				angle = atan(2 * a[p * n + q] / (a[q * n + q] - a[p * n + p])) / 2;
				rotate(a + p * n, a + q * n, n, 1, angle);
				rotate(a + p, a + q, n, n, angle);
				changed = true;
			}
		}
	}
}

/* Sets `low` and `high`, which are 1 for a single rank. */
static void find_spectrum(struct chebyshev *gossip, const struct graph *graph)
{
	size_t n = (size_t)graph->count, zero = 0;
	SCOPED_FREE double *w = xcalloc(n * n, sizeof(*w));

	for (size_t i = 0; i < n; i++)
		for (size_t j = 0; j < n; j++)
			w[i * n + j] = (i == j) - graph_metropolis(graph, (int)i, (int)j);
	diagonalise(w, n);
	for (size_t i = 0; i < n; i++)
		zero = w[i * n + i] < w[zero * n + zero] ? i : zero;
	gossip->low = gossip->high = n == 1 ? 1 : NAN;
	for (size_t i = 0; i < n; i++) {
		if (i == zero)
			continue;
		gossip->low = fmin(gossip->low, w[i * n + i]);
		gossip->high = fmax(gossip->high, w[i * n + i]);
	}
}

struct chebyshev chebyshev_new(const struct graph *graph, size_t rounds, const struct sync_env *env)
{
	struct chebyshev gossip = { .mixing = mixing_metropolis(graph, env),
				    .work = sync_own(env,
						     xaligned(3 * env->count * sizeof(float))) };
	double root, decay;

	find_spectrum(&gossip, graph);
	root = sqrt(gossip.high / gossip.low);
	/* The margin keeps K independent of rounding where the root is an integer. */
	gossip.rounds = rounds ? rounds : (size_t)(root + 1e-6);
	decay = pow((root - 1) / (root + 1), (double)gossip.rounds);
	gossip.norm = 1 + 2 * decay / (1 + decay * decay);
	return gossip;
}

/* Uses the recurrence of the normalised polynomials, which also holds if low equals high. */
int chebyshev_apply(struct chebyshev *gossip, const struct sync_env *env, size_t step, float *x,
		    struct error *err)
{
	size_t count = env->count, bytes = count * sizeof(*x);
	float *now = gossip->work, *before = now + count, *mix = before + count;
	const struct exchange_gossip message = { .x = now, .sum = mix, .exact = true };
	double pull = 2 / (gossip->high + gossip->low), spread = gossip->high * pull - 1, omega = 1;

	memcpy(now, x, bytes);
	memcpy(before, x, bytes);
	for (size_t k = 0; k < gossip->rounds; k++) {
		memset(mix, 0, bytes);
		if (exchange_neighbours(env->exchange, env->world, step, &gossip->mixing.edges,
					&message, err) < 0)
			return -1;
		for (size_t i = 0; i < count; i++) {
			double plain = now[i] - pull * (now[i] - mix[i]);
			double next = before[i] + omega * (plain - before[i]);

			before[i] = now[i];
			now[i] = (float)next;
		}
		omega = 1 / (1 - spread * spread * (k == 0 ? 2 : omega) / 4);
	}
	cpu_axpy(x, -1, now, count);
	return 0;
}
