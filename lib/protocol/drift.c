/* Staleness, participation and consensus distance, for asynchronous and partial averaging. */
#include "lib/protocol/drift.h"

#include <math.h>
#include <stdio.h>

#include "lib/base/json.h"
#include "lib/base/wire.h"

static const struct {
	const char *name;
	size_t offset;
	double (*extreme)(double a, double b); /* merges the ranks; NULL: their mean */
} metrics[] = {
	{ "waited_s", offsetof(struct drift, waited_s) },
	{ "staleness", offsetof(struct drift, staleness) },
	{ "staleness_most", offsetof(struct drift, staleness_most), fmax },
	{ "participants", offsetof(struct drift, participants) },
	{ "consensus_distance", offsetof(struct drift, consensus) },
	{ "accepted", offsetof(struct drift, accepted) },
	{ "worst_loss", offsetof(struct drift, worst_loss), fmax },
	{ "worst_accuracy", offsetof(struct drift, worst_accuracy), fmin },
};

enum { METRICS = sizeof(metrics) / sizeof(*metrics) };

static double *metric(struct drift *drift, size_t i)
{
	void *at = (char *)drift + metrics[i].offset;

	return at;
}

static double value(const struct drift *drift, size_t i)
{
	const void *at = (const char *)drift + metrics[i].offset;

	return *(const double *)at;
}

struct drift drift_none(void)
{
	struct drift none;

	for (size_t i = 0; i < METRICS; i++)
		*metric(&none, i) = NAN;
	return none;
}

struct drift drift_merge(const struct drift *first, size_t stride, size_t count)
{
	struct drift merged = drift_none();

	for (size_t i = 0; i < METRICS; i++) {
		double sum = NAN;
		size_t known = 0;

		for (size_t k = 0; k < count; k++) {
			const void *at = (const char *)first + k * stride;
			double x = value(at, i);

			if (isnan(x))
				continue;
			if (known++ == 0)
				sum = x;
			else
				sum = metrics[i].extreme ? metrics[i].extreme(sum, x) : sum + x;
		}
		*metric(&merged, i) = !metrics[i].extreme && known ? sum / (double)known : sum;
	}
	return merged;
}

char *drift_show(char *text, size_t size, const struct drift *drift)
{
	char staleness[64] = "", met[48] = "";

	if (!isnan(drift->staleness))
		snprintf(staleness, sizeof(staleness), "  staleness %.1f (max %.0f)",
			 drift->staleness, drift->staleness_most);
	if (!isnan(drift->participants))
		snprintf(met, sizeof(met), "  %.1f ranks averaged", drift->participants);
	snprintf(text, size, "%s%s", staleness, met);
	return text;
}

void drift_put(struct buf *out, const struct drift *drift)
{
	for (size_t i = 0; i < METRICS; i++)
		wire_put_f64(out, value(drift, i));
}

struct drift drift_get(struct wire *wire)
{
	struct drift drift;

	for (size_t i = 0; i < METRICS; i++)
		*metric(&drift, i) = wire_get_f64(wire);
	return drift;
}

void drift_add_json(struct json *to, const struct drift *drift)
{
	for (size_t i = 0; i < METRICS; i++)
		if (!isnan(value(drift, i)))
			json_add_real(to, metrics[i].name, value(drift, i));
}
