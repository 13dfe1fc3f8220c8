/* Advice about a slow host, which no grouping avoids. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/plan.h"

/* A host is slow if its rate is below this fraction of the median. */
static const double SLOW = 0.6;

/* ... and it is the bottleneck of a plan if it takes at least this fraction of a step. */
static const double FELT = 0.5;

/* Hosts with ranks, and a value of each. */
struct sample {
	size_t count;
	size_t *host;
	double *value;
};

static struct sample sample_new(const struct plan_env *env)
{
	struct sample sample = { .host = xcalloc(env->links->hosts, sizeof(size_t)),
				 .value = xcalloc(env->links->hosts, sizeof(double)) };
	SCOPED_FREE bool *here = xcalloc(env->links->hosts, sizeof(*here));

	for (int i = 0; i < env->world; i++)
		here[env->host_of[i]] = true;
	for (size_t h = 0; h < env->links->hosts; h++)
		if (here[h])
			sample.host[sample.count++] = h;
	return sample;
}

static void sample_release(struct sample *sample)
{
	free(sample->host);
	free(sample->value);
}

/* Upper median, so that one of two hosts may be slow. NAN if a value is unknown. */
static double median(const struct sample *sample)
{
	SCOPED_FREE double *sorted = xcalloc(sample->count, sizeof(*sorted));

	for (size_t i = 0; i < sample->count; i++)
		if (isnan(sample->value[i]))
			return NAN;
	memcpy(sorted, sample->value, sample->count * sizeof(*sorted));
	numbers_sort(sorted, sample->count);
	return sorted[sample->count / 2];
}

/* Best rate of each host in one direction, to or from any other: that of its port. */
static void fill_ports(struct sample *sample, const struct links *links, const double *rates,
		       bool sends)
{
	SCOPED(host_classes_release) struct host_classes classes = host_classes_new(links);

	for (size_t i = 0; i < sample->count; i++)
		host_classes_add(&classes, sample->host[i]);
	for (size_t i = 0; i < sample->count; i++) {
		size_t host = sample->host[i];

		sample->value[i] = NAN;
		for (size_t k = 0; k < classes.count; k++) {
			const struct host_class *entry = &classes.entries[k];
			size_t peer = entry->first == host ? entry->second : entry->first;
			size_t cell = links_cell(links, sends ? host : peer, sends ? peer : host);

			if (peer != host)
				sample->value[i] = fmax(sample->value[i], rates[cell]);
		}
	}
}

/* NULL: no host is slow. */
static char *slow_port(struct sample *sample, const struct links *links, const double *rates,
		       bool sends, const struct plan *chosen)
{
	double middle;
	size_t least = 0;

	fill_ports(sample, links, rates, sends);
	middle = median(sample);
	for (size_t i = 1; i < sample->count; i++)
		if (sample->value[i] < sample->value[least])
			least = i;
	if (!(sample->value[least] < SLOW * middle) ||
	    chosen->bytes_sent / sample->value[least] < FELT * chosen->step_s)
		return NULL;
	return xasprintf(
		"%s %s at most %s, compared with %s for other hosts, and slows down every group it "
		"is in; send less data (compression, local_sgd), or remove the host",
		links->names[sample->host[least]], sends ? "sends" : "receives",
		units_show_bits(sample->value[least]).text, units_show_bits(middle).text);
}

static char *slow_computer(struct sample *sample, const struct links *links,
			   const struct plan *chosen)
{
	double middle;
	size_t most = 0;

	for (size_t i = 0; i < sample->count; i++) {
		sample->value[i] = links->compute_s ? links->compute_s[sample->host[i]] : NAN;
		if (sample->value[i] > sample->value[most])
			most = i;
	}
	middle = median(sample);
	if (!(middle < SLOW * sample->value[most]) || sample->value[most] < FELT * chosen->step_s)
		return NULL;
	return xasprintf("%s computes %.1f times more slowly than the other hosts, and no grouping "
			 "can avoid waiting for it; remove the host, or give it less work",
			 links->names[sample->host[most]], sample->value[most] / middle);
}

char *plan_advice(const struct plan_env *env, const struct plan *chosen)
{
	SCOPED(sample_release) struct sample sample = sample_new(env);
	char *advice = NULL;

	if (sample.count > 1)
		advice = slow_computer(&sample, env->links, chosen);
	if (sample.count > 2 && !advice) {
		SCOPED_FREE double *rates = links_rates(env->links);

		advice = slow_port(&sample, env->links, rates, true, chosen);
		if (!advice)
			advice = slow_port(&sample, env->links, rates, false, chosen);
	}
	return advice;
}

/* Cost and saving of a compressor, from a plan with it and one without. */

const struct plan *plan_first(const struct plan_list *list, bool compressed)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->plans[i].compressed == compressed && !list->plans[i].on_request &&
		    list->plans[i].kind != PLAN_LOCAL_SGD)
			return &list->plans[i];
	return NULL;
}

/* Exposed transfer time of a step. */
static double exposed_s(const struct plan *plan)
{
	return plan->step_s - plan->compute_s - plan->codec_s;
}

/* Returns "3.2 ms", with three significant digits. Caller frees. */
static char *show_ms(double seconds)
{
	double ms = round(fabs(seconds) * 1e6) * 1e-3;

	return xasprintf(ms < 1000 ? "%.3g ms" : "%.0f ms", ms);
}

char *plan_compression(const char *scheme, const struct plan *dense, const struct plan *compressed,
		       bool done)
{
	double longer = compressed->step_s - dense->step_s;
	double saved = exposed_s(dense) - exposed_s(compressed);
	bool saves = saved > -1e-9;
	SCOPED_FREE char *step = show_ms(longer), *wire = show_ms(saved);
	SCOPED_FREE char *codec = show_ms(compressed->codec_s);

	return xasprintf("compressing with %s %s a step %s %s here (codec %s, %s %s %son the wire)",
			 scheme, done ? "makes" : "would make", step,
			 longer > 0 ? "longer" : "shorter", codec, saves ? "saves" : "and", wire,
			 saves ? "" : "more ");
}

char *plan_verdict(const char *scheme, const struct plan_list *list)
{
	const struct plan *dense = plan_first(list, false), *compressed = plan_first(list, true);
	bool done = list->plans[0].compressed;
	SCOPED_FREE char *costs = NULL;

	if (!compressed)
		return NULL;
	costs = plan_compression(scheme, dense, compressed, done);
	if (done)
		return TAKE(costs);
	return xasprintf("%s: %snot compressed", costs,
			 compressed->step_s < dense->step_s ? "not worth it, " : "");
}
