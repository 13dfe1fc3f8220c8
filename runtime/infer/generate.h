/* Text generation with a language model. */
#ifndef DSTRAIN_RUNTIME_INFER_GENERATE_H
#define DSTRAIN_RUNTIME_INFER_GENERATE_H

#include <stddef.h>
#include <stdint.h>

struct error;
struct job;

struct generate {
	const char *prompt; /* NULL or "": a new line, or the first token of the vocabulary */
	size_t tokens;	    /* number of tokens to generate */
	double temperature; /* sampling temperature; 0: always the most probable token */
	size_t top_k;	    /* samples from the most probable tokens only; 0: from all */
	uint64_t seed;
	/* Called with each token, those of the prompt first. */
	void (*emit)(void *arg, const char *word);
	void *arg;
};

/* Reads the vocabulary from the job's training data, builds its model, and takes the weights from
 * the safetensors file at `path`. Calls `emit` only if that succeeds. */
int generate_file(const struct generate *generate, const struct job *job, const char *path,
		  struct error *err);

#endif
