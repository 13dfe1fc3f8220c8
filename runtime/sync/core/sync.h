/* `sync` runs a synchronisation strategy for one rank. A
 * communication thread exchanges gradients in buckets while the backward pass is still running. */
#ifndef DSTRAIN_RUNTIME_SYNC_H
#define DSTRAIN_RUNTIME_SYNC_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/sync/core/strategy.h"
#include "runtime/sync/core/sync_times.h"

struct offload_device;

int sync_new(struct sync **out, const struct part *strategy, const struct sync_params *params,
	     const struct sync_env *env, struct error *err);
/* Between steps, after sync_mean. Runs another synchronous strategy from now on. After a failure,
 * `sync` can only be freed. */
int sync_replace(struct sync *sync, const struct part *strategy, const struct sync_params *params,
		 const struct sync_env *env, struct error *err);
/* Makes sync_reads_weights true for the step that brings the number of steps to `completed`. */
void sync_expect_replace(struct sync *sync, size_t completed);
/* Frees the strategy's state early. Only sync_mean, sync_drain and sync_replace may follow. */
int sync_retire(struct sync *sync, struct error *err);
/* If the strategy is an exact sum without a hierarchy, leaves it to the caller and returns true. */
bool sync_delegate_sums(struct sync *sync);
bool sync_is_replicated(const struct sync *sync);
bool sync_pools(const struct sync *sync);	   /* see sync_strategy.pools */
bool sync_uses_gradients(const struct sync *sync); /* the strategy has gradients() */
/* Sets this rank's fraction of the next batch, overriding env->share. Call it before sync_step. */
void sync_share(struct sync *sync, double share);
/* Starts a step, before the forward pass. weight[env->count] must not change until
 * sync_gradients returns. grad[env->count] is scaled as sync_strategy.gradients describes. */
void sync_step(struct sync *sync, size_t step, const float *weight, float *grad);
bool sync_computes(const struct sync *sync); /* the strategy has compute() */
/* Replaces all calls from sync_step to sync_gradients, if sync_computes. */
int sync_compute(struct sync *sync, size_t step, float *grad, struct score *score,
		 struct error *err);
/* For a method, in place of all calls from sync_step to sync_weights. Calls `iterate` with the
 * strategy's state. Its time counts as communication, less the amount that it adds to *busy_s. */
typedef int sync_iteration(void *state, size_t step, float *weight, struct error *err);
int sync_iterate(struct sync *sync, sync_iteration *iterate, const double *busy_s, size_t step,
		 float *weight, struct error *err);
const void *sync_method_data(const struct sync *sync); /* see struct sync_strategy */
/* Declares that this step's gradient is multiplied by a loss scale and may overflow; see
 * runtime/exchange/overflow.h. Call it before sync_ready. 0: no scale, which is the default. */
void sync_loss_scale(struct sync *sync, double scale);
/* Marks grad[offset .. offset + count) as final. Ranges must be adjacent and run from the end of
 * the block down to 0, as the backward pass produces them. Does not block. */
void sync_ready(struct sync *sync, size_t offset, size_t count);
/* Waits for the gradients that are final so far. The next range then ends at `offset`, which skips
 * a part of the block or starts it again. Only for `replicated` strategies. */
void sync_seek(struct sync *sync, size_t offset);
/* Returns true if `sync` never reads or changes the weights in steps and evaluations. */
bool sync_leaves_weights(const struct sync *sync);
/* Returns true if `sync` needs the weights after this step's update, and may change them. */
bool sync_reads_weights(const struct sync *sync, size_t step);
/* Returns the range that the caller must make accessible before sync_weights, sync_await_step and
 * sync_cut. It is either empty or covers all weights. */
struct sync_range sync_needs(const struct sync *sync, size_t step);
/* Returns true if no hook accesses the gradient, so that it need not be in host memory. */
bool sync_leaves_gradient(const struct sync *sync);
/* Before a step, on all ranks: offload_gradients or offload_weights, if the strategy allows it. */
const struct offload *sync_offload(struct sync *sync, const struct offload_device *device);
/* Returns the factor that sync_ready would apply to this step's gradient, for the caller to apply
 * instead. Call it after sync_share. */
float sync_take_scale(struct sync *sync);
/* Ends a step for which sync_ready was never called, because training has ended. */
int sync_abandon(struct sync *sync, struct error *err);
/*
 * Allreduces x[count] between sync_step and sync_gradients. Call it on the training thread, in
 * the same order on all ranks. `derivatives` are weighted like gradients, and their sum is
 * divided by this rank's weight. Returns false on failure; sync_gradients then reports the
 * error.
 */
bool sync_sum(struct sync *sync, float *x, size_t count, bool derivatives);
/* Waits until the weights are averaged and every bucket is exchanged. */
int sync_gradients(struct sync *sync, struct error *err);
double sync_lr_factor(const struct sync *sync); /* of this step; see struct sync_strategy */
int sync_weights(struct sync *sync, size_t step, float *weight, struct error *err);
/* Call after sync_weights. Returns sync_strategy.aggregate, or NULL. The caller may change it and
 * the weights alike, on all ranks, to emulate a noisy channel. */
float *sync_aggregate(struct sync *sync);
/* Waits for an asynchronous strategy. Returns 1 when the next step may start, or 0 if a cut is
 * due first; call it again after the cut. Fails if a peer is lost. */
int sync_await_step(struct sync *sync, float *weight, struct error *err);
/* Collective. Pauses all asynchronous ranks until no message is in flight. */
int sync_cut(struct sync *sync, float *weight, struct sync_cut *cut, struct error *err);
/* Between steps. Waits for the strategy's background exchanges, which use its exchange and the
 * groups' costs. sync_mean also does this. */
int sync_drain(struct sync *sync, struct error *err);

/*
 * Collective, between steps. Sets *mean to the trained model: the mean of the ranks' weights
 * (sample-weighted if the strategy `weighs`), or `weight` itself if all ranks are equal. *mean
 * is valid until the next call or step.
 */
int sync_mean(struct sync *sync, const float *weight, const float **mean, struct error *err);
/* Offers sync_mean a block of the weights' size that is unused between steps, until sync_replace.
 */
void sync_lend_scratch(struct sync *sync, float *block);
/* Like sync_mean, but reuses the result of its latest call, if there was one. */
int sync_last_mean(struct sync *sync, const float *weight, const float **mean, struct error *err);
struct sync_times sync_times(const struct sync *sync);
void sync_clear_times(struct sync *sync);
struct drift sync_drift(struct sync *sync); /* drift of the last step */
/* Fills in the arrays to checkpoint, at most STATE_ARRAYS, and returns their number. */
size_t sync_state(struct sync *sync, struct state_array *arrays);
/* Likewise for those that survive a change of ranks. Does not wait for averages in progress. */
size_t sync_shared_state(struct sync *sync, struct state_array *arrays);
void sync_free(struct sync *sync); /* may be NULL; call net_abort first if a step may be running */

#endif
