/* A compression scheme of a coder, with its state for the tensors that use it. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_SCHEME_H
#define DSTRAIN_RUNTIME_EXCHANGE_SCHEME_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/compress/core/compress.h"
#include "runtime/compress/core/moments.h"

struct part;

struct scheme {
	const struct compressor *compressor;
	void *fitted;	    /* own copy of the params, if they depend on the length of training */
	const void *params; /* this copy, or those of the recipe */
	float *state; /* [scheme_states()], set by the coder; NULL: the scheme does not adapt */
	struct moments moments;
	enum vote vote;
	bool joint;
	size_t messages,
		most; /* private scheme: messages in this step, and the maximum of all steps */
};

/* Opens a scheme for a training of `steps` steps; 0: unknown. */
struct scheme scheme_open(const struct part *part, size_t steps);
void scheme_release(struct scheme *scheme);
size_t scheme_states(const struct scheme *scheme);

/* Adapts to the vectors of the previous step. */
void scheme_begin_step(struct scheme *scheme, size_t step, size_t steps);
/* Keeps the moments of the step's vectors for the next step's adaptation. */
void scheme_close_step(struct scheme *scheme);

/* Counts a private message. */
void scheme_count_message(struct scheme *scheme);
/* The epsilon of `steps` steps together. Takes the maximum over all steps, which are alike, so that
 * it holds for a resumed run, too. */
double scheme_epsilon(const struct scheme *scheme, size_t steps);

#endif
