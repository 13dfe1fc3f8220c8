/* Writes the metrics of a run's steps and evaluations to each sink that the recipe lists. */
#ifndef DSTRAIN_LIB_METRICS_METRICS_H
#define DSTRAIN_LIB_METRICS_METRICS_H

#include <stdint.h>

#include "lib/config/registry.h"

struct error;
struct json;
struct metrics;
struct opt_texts;
struct settings;

#define METRICS_FILE "metrics.jsonl" /* written by the first sink */

/* Borrowed until metrics_open returns. */
struct metrics_env {
	const char *dir;	       /* run directory, where all sinks write */
	const char *name;	       /* of the run */
	const struct settings *recipe; /* with every default; may be NULL */
	uint64_t start_step;	       /* an earlier attempt's rows of later steps are dropped */
};

/* An output format for metrics. `open` returns its state, or NULL on failure. */
struct metrics_sink {
	struct entry entry;
	void *(*open)(const struct metrics_env *env, struct error *err);
	/* `row` is an object as in metrics.jsonl, with its "kind". */
	void (*write)(void *state, const struct json *row);
	/* `result` is the run's result, as in result.json, or NULL if the run was cut short. */
	void (*close)(void *state, const struct json *result);
};

extern const struct registry metrics_sinks; /* the first sink is always enabled */
extern const struct metrics_sink metrics_jsonl, metrics_tensorboard, metrics_prometheus;

/* Opens the first sink and those in `names`, which must be valid. `names` may be NULL. */
struct metrics *metrics_open(const struct opt_texts *names, const struct metrics_env *env,
			     struct error *err);
void metrics_write(struct metrics *metrics, const struct json *row);	/* see backlog.h */
void metrics_close(struct metrics *metrics, const struct json *result); /* both may be NULL */

#endif
