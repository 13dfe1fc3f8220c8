/* The network of a run and its plan, from links.json and plan.json. */
#ifndef DSTRAIN_CMD_REPORT_NETWORK_H
#define DSTRAIN_CMD_REPORT_NETWORK_H

struct json;
struct settings;

/* Adds "topology" (see racks_json) and "network", unless the run has no link data. "network" has
 * the members hosts, together (the number of hosts per row and column) and bytes_per_s, a matrix
 * whose rows send; null is unknown. */
void network_add_links(struct json *to, const char *dir);
/* Returns the name, bottleneck and candidates (name, step_s) of a plan.json, or NULL if `plan` is
 * NULL or records no plan. Caller frees. */
struct json *network_plan_json(const struct json *plan);

/*
 * Returns an object with the members world, period (in steps), hierarchical, adapts (the groups may
 * be replanned) and phases. A phase has groups of ranks, and the steps of the period that use them,
 * from 1. `stored` is the run's plan.json, or NULL. Returns NULL if the run has no fixed groups.
 * Caller frees.
 */
struct json *phases_json(const struct settings *recipe, const struct json *stored, int world);

#endif
