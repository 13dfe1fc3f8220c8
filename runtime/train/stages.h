/* Runs batches through a ring of pipeline stages. All stages must make the same calls. */
#ifndef DSTRAIN_RUNTIME_TRAIN_STAGES_H
#define DSTRAIN_RUNTIME_TRAIN_STAGES_H

#include <stdbool.h>

#include "runtime/job/backend.h"

struct rank_state;
struct stages;

/* The passes of one batch. Only stage 0 reads the samples. */
struct stages_call {
	const float *weight;
	const struct batch *batch;
	float *grad; /* NULL: no backward pass */
	model_ready *ready;
	backend_pass_done *pass_done; /* may be NULL */
	void *arg;		      /* of both callbacks */
	bool strict;		      /* fail if activations or the loss are not finite */
};

/* Borrows the model and the loader of `own`. `whole` describes the whole model. */
struct stages *stages_new(const struct backend_env *env, const struct rank_state *own,
			  const struct model *whole);
void stages_join(struct stages *stages, const struct backend_peers *peers);
/* Adds to out->waited_s and, on stage 0, to out->score. Nothing is in flight when it returns. A
 * failure aborts the net; the text of ERROR_DIVERGED is only the name of the stage. */
int stages_run(struct stages *stages, const struct stages_call *call, struct backend_step *out,
	       struct error *err);
/* Like backend_ops.evaluate. The score is zero except on stage 0. */
int stages_evaluate(struct stages *stages, const float *weight, struct backend_test *test,
		    struct error *err);
void stages_free(struct stages *stages); /* may be NULL */

#endif
