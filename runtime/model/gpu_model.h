/* A model's device arrays, and the copies between host and device. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_MODEL_H
#define DSTRAIN_RUNTIME_MODEL_GPU_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct batch;
struct gpu_head_call;
struct gpu_mirror;
struct gpu_ring;
struct error;
struct layer_call;
struct loss_call;
struct model;
struct model_peers;
struct device_rows;
struct score;

/* True if the GPU has enough free memory to train the model with its planned arena. */
bool gpu_model_fits(const struct model *model);
/* Allocates the arrays and the arena on model->env.gpu. */
int gpu_model_new(struct model *model, struct error *err);
void gpu_model_free(struct model *model); /* accepts a model without GPU state */

/* Copies weights and a batch to the GPU; model_check reports errors. The host arrays must not
 * change until gpu_model_loss or gpu_model_outputs returns. */
void gpu_model_load(struct model *model, const float *weight, const struct batch *batch);
/* Keeps `weight` on the GPU, so that passes with this pointer do not upload it. From then on, the
 * host accesses the array through gpu_model_mirror. */
void gpu_model_keep(struct model *model, const float *weight);
struct gpu_mirror *gpu_model_mirror(const struct model *model);
/* With `keeps`, model_backward leaves the gradient on the GPU. */
void gpu_model_keep_gradient(struct model *model, bool keeps);
/*
 * Makes the GPUs of a host all-reduce each gradient as soon as it is final. With `across`, it must
 * also be reduced between hosts: the rank with `leads` copies it to the host, and
 * gpu_model_load_gradient broadcasts the result to the other GPUs.
 */
void gpu_model_join(struct model *model, struct gpu_ring *ring, bool across, bool leads);
/* Uploads the host's gradient, unless the GPU already has the complete gradient. */
void gpu_model_load_gradient(struct model *model, const float *grad);
/* Copies the gradient to the host memory of all joined ranks, for optimizer steps on the CPU. */
void gpu_model_spread_gradient(struct model *model, float *grad);

/* Returns the device weights. gpu_model_gradient returns the device gradient from model_backward.
 */
float *gpu_model_weight(const struct model *model);
/* Returns their bfloat16 copy, which gpu_model_load updates, or NULL if there is none. */
const uint16_t *gpu_model_rounded(const struct model *model);
/*
 * Without random layers, a pass queues the same work in every step and can be replayed as a CUDA
 * graph. The caller queues the work only if gpu_model_begin returns true, and starts the pass again
 * if gpu_model_end returns false.
 */
enum gpu_pass { GPU_FORWARD, GPU_BACKWARD, GPU_PASSES };
bool gpu_model_begin(struct model *model, enum gpu_pass pass, const struct batch *batch);
bool gpu_model_end(struct model *model, enum gpu_pass pass);

float *gpu_model_gradient(const struct model *model);
struct batch gpu_model_batch(const struct model *model, const struct batch *batch);
const struct device_rows *gpu_model_rows(const struct model *model); /* NULL: dense samples */
/* Evaluates the loss on device arrays; `targets` is the host copy. */
void gpu_model_loss(struct model *model, const struct loss_call *call, const float *targets,
		    struct score *score);
/* Runs the fused head, for which it sets head.loss and head.correct, and adds to the score. */
void gpu_model_head(struct model *model, const struct layer_call *call, struct gpu_head_call head,
		    struct score *score);
/* Sums the device array x[count] over `peers`, through host memory. */
void gpu_model_sum(const struct model *model, const struct model_peers *peers, float *x,
		   size_t count);
/* Copies a node's gradient to the host's `grad`, overlapping the backward pass of earlier nodes.
 */
void gpu_model_fetch(struct model *model, size_t node, float *grad);
/* Waits for that gradient. Returns false if NCCL has failed; see gpu_ring_check. */
bool gpu_model_await(struct model *model, size_t node);
/* Returns a host copy of a node's output for `samples` samples, valid until the next call. */
const float *gpu_model_outputs(const struct model *model, size_t node, size_t samples);

#endif
