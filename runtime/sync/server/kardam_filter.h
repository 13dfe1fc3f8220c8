/*
 * Filters asynchronous updates when up to f of n >= 3f + 1 workers are Byzantine: Damaskinos et
 * al., "Asynchronous Byzantine machine learning (the case of SGD)", ICML 2018. Each update is
 * judged separately and deterministically, by three tests.
 *
 * Growth (the Lipschitz filter): k = |g - g'| / |x - x'| must not exceed the (n-f)/n quantile of
 * the workers' own coefficients, taking each worker's maximum over its last `window`. g' is the
 * last accepted update, and x and x' are the weights behind this worker's last two updates.
 *
 * Frequency: among any 2f + 1 consecutive accepted updates, no f workers sent more than f, so at
 * least f + 1 come from honest workers. With f Byzantine workers, the honest workers are
 * accepted in turn, so an early update should wait for its turn.
 *
 * Norm: at most twice the (f+1)th largest of the workers' latest norms, which is bounded by an
 * honest worker's norm. The growth test alone accepts updates that are ten times too large after
 * honest workers move little, and is undefined while there are few coefficients or if x = x'.
 *
 * With f = 0, all finite updates are accepted.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_KARDAM_FILTER_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_KARDAM_FILTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct kardam_filter;

struct kardam_params {
	size_t workers, f;
	size_t window; /* coefficients kept per worker */
	size_t warmup; /* initial updates that skip the growth test */
	bool hatch;    /* accept an update after `workers` consecutive rejections */
};

struct kardam_update {
	size_t worker;
	double norm;   /* norm of g */
	double growth; /* k; NAN: unknown */
	double own;    /* coefficient reported by the worker; NAN: none */
};

enum kardam_verdict {
	KARDAM_ACCEPTED,
	KARDAM_NOT_FINITE,
	KARDAM_GREW,
	KARDAM_FREQUENT, /* may be accepted later */
	KARDAM_VERDICTS
};

/* params->workers >= 3 f + 1. */
struct kardam_filter *kardam_filter_new(const struct kardam_params *params);
enum kardam_verdict kardam_filter_judge(struct kardam_filter *filter,
					const struct kardam_update *update);
/* Accepts an update that failed only the frequency test, if it is now its worker's turn. Returns
 * true if it did. */
bool kardam_filter_take_late(struct kardam_filter *filter, size_t worker);
void kardam_filter_free(struct kardam_filter *filter); /* may be NULL */

#endif
