/* Metrics of a run, written to each sink that the recipe names. */
#include "lib/metrics/metrics.h"

#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/config/opt.h"

static const struct entry *const entries[] = { &metrics_jsonl.entry, &metrics_tensorboard.entry,
					       &metrics_prometheus.entry, NULL };

const struct registry metrics_sinks = { "metrics", "metrics format", entries };

struct metrics {
	struct {
		const struct metrics_sink *sink;
		void *state;
	} open[ARRAY_SIZE(entries) - 1];
	size_t count;
};

static bool is_named(const struct opt_texts *names, const struct entry *entry)
{
	for (size_t i = 0; names && i < names->count; i++)
		if (registry_find(&metrics_sinks, names->values[i]) == entry)
			return true;
	return false;
}

struct metrics *metrics_open(const struct opt_texts *names, const struct metrics_env *env,
			     struct error *err)
{
	struct metrics *metrics = xcalloc(1, sizeof(*metrics));

	for (size_t i = 0; entries[i]; i++) {
		const struct metrics_sink *sink = (const void *)entries[i];
		void *state;

		if (i > 0 && !is_named(names, entries[i]))
			continue;
		state = sink->open(env, err);
		if (!state) {
			metrics_close(metrics, NULL);
			return NULL;
		}
		metrics->open[metrics->count].sink = sink;
		metrics->open[metrics->count++].state = state;
	}
	return metrics;
}

void metrics_write(struct metrics *metrics, const struct json *row)
{
	for (size_t i = 0; i < metrics->count; i++)
		metrics->open[i].sink->write(metrics->open[i].state, row);
}

void metrics_close(struct metrics *metrics, const struct json *result)
{
	for (size_t i = 0; metrics && i < metrics->count; i++)
		metrics->open[i].sink->close(metrics->open[i].state, result);
	free(metrics);
}
