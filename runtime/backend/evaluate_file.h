/* Evaluation of a saved model with either backend. */
#ifndef DSTRAIN_RUNTIME_BACKEND_EVALUATE_FILE_H
#define DSTRAIN_RUNTIME_BACKEND_EVALUATE_FILE_H

#include "runtime/infer/evaluate.h"

/* Evaluates the weights in the safetensors file at `path` on all of the job's test samples, on this
 * machine. The caller releases `out`, even after a failure. */
int evaluate_file(struct evaluation *out, const struct job *job, const char *path,
		  struct error *err);

#endif
