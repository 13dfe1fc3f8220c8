/* The groups of ranks that a run synchronises in. */
#ifndef DSTRAIN_CMD_REPORT_PHASES_H
#define DSTRAIN_CMD_REPORT_PHASES_H

struct json;
struct settings;

/*
 * Returns an object with the members world, period (in steps), hierarchical, adapts (the groups may
 * be replanned) and phases. A phase has groups of ranks, and the steps of the period that use them,
 * from 1. `stored` is the run's plan.json, or NULL. Returns NULL if the run has no fixed groups.
 * Caller frees.
 */
struct json *phases_json(const struct settings *recipe, const struct json *stored, int world);

#endif
