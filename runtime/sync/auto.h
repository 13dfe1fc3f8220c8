/* Maps a plan to a strategy, and a strategy to the plans that it can use. */
#ifndef DSTRAIN_RUNTIME_SYNC_AUTO_H
#define DSTRAIN_RUNTIME_SYNC_AUTO_H

#include <stdbool.h>

struct part;
struct plan;
struct plan_list;
struct settings;
struct sync_params;
struct sync_strategy;

/* Describes a job whose ranks switch strategies as they train (runtime/train/controller.h). It has
 * the properties and hooks of all strategies that they may choose, and never runs itself. */
extern const struct sync_strategy sync_adaptive;

/* A recipe's requirements. All pointers are borrowed. */
struct sync_wish {
	const struct part *strategy;
	const struct sync_params *params;
	bool compressed; /* messages are compressed, not float32 */
	bool needs_sums; /* the scheme compresses only sums of gradients */
	bool fastest;	 /* the plan chooses the order and the algorithm; see job_prefers_plan */
	bool is_script;	 /* a hierarchical sum would stop it from sending 16-bit gradients */
};

/* Returns the first plan in the list that the recipe can use, or NULL. Prefers plans that match
 * the recipe's compression, except for `auto`, which leaves compression to the plan as well. */
const struct plan *sync_choose(const struct plan_list *list, const struct sync_wish *wish);

/* Returns the options with the order and the algorithm that ranks use under `plan`, which may be
 * NULL, or made for another recipe. */
struct sync_params sync_follow(const struct plan *plan, const struct sync_wish *wish);

/* Replaces `auto` with the strategy that implements `plan`, which may be NULL. Drops the options
 * that this strategy lacks, and drops the compressor unless `keeps` is set. */
void sync_settle(struct settings *recipe, const struct plan *plan, bool keeps);

#endif
