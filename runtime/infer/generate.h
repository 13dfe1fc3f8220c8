/* Text generation with a language model. */
#ifndef DSTRAIN_RUNTIME_INFER_GENERATE_H
#define DSTRAIN_RUNTIME_INFER_GENERATE_H

#include <stddef.h>
#include <stdint.h>

struct error;
struct job;

struct generate {
	const char *prompt; /* NULL or "": a newline, or the vocabulary's first token */
	size_t tokens;	    /* number of tokens to generate */
	double temperature; /* sampling temperature; 0: greedy decoding */
	size_t top_k;	    /* sample from the k most probable tokens; 0: from all */
	uint64_t seed;
	/* Called for each token, starting with the prompt. */
	void (*emit)(void *arg, const char *word);
	void *arg;
};

/* Reads the vocabulary from the job's training data, builds its model, and takes the weights from
 * the safetensors file at `path`. Calls `emit` only if that succeeds. */
int generate_file(const struct generate *generate, const struct job *job, const char *path,
		  struct error *err);

#endif
