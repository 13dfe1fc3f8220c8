/* A model with constant weights from a file, for inference. */
#ifndef DSTRAIN_RUNTIME_INFER_FROZEN_H
#define DSTRAIN_RUNTIME_INFER_FROZEN_H

#include <stddef.h>

#include "lib/checkpoint/pretrained.h"
#include "runtime/data/core/data.h"

struct error;
struct gpu;
struct job;
struct model;
struct thread_pool;

/* A zeroed struct is valid and empty. */
struct frozen {
	struct dataset train; /* metadata: shapes, classes, vocabulary, scale */
	bool extends;	      /* set before frozen_build: see model_env */
	bool on_cpu;	      /* set before frozen_build: ignore train.device */
	bool copies; /* set before frozen_build: allocate `weight` instead of mapping the file */
	struct thread_pool *pool;
	struct gpu *gpu; /* NULL: use the CPU */
	struct model *model;
	float *weight;
	struct pretrained_file mapped; /* holds `weight`, which is then read-only; may be empty */
};

/* Reads the job's training data with stored_load_train. Release `frozen` even if this or
 * frozen_build fails. */
int frozen_load(struct frozen *frozen, const struct job *job, struct error *err);
/* Builds the job's model for batches of up to `max_batch`, with the weights of the safetensors file
 * at `path`. */
int frozen_build(struct frozen *frozen, const struct job *job, size_t max_batch, const char *path,
		 struct error *err);
void frozen_release(struct frozen *frozen);

#endif
