/* Text generation with a language model. */
#ifndef DSTRAIN_RUNTIME_INFER_GENERATE_H
#define DSTRAIN_RUNTIME_INFER_GENERATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct job;

struct generate {
	const char *prompt; /* NULL or "": a newline, or the vocabulary's first token */
	bool chat;	    /* the prompt, which is then required, is a user's message to answer */
	const char *system; /* system message of the chat; may be NULL */
	size_t tokens;	    /* maximum number of tokens to generate */
	double temperature; /* sampling temperature; 0: greedy decoding */
	size_t top_k;	    /* sample from the k most probable tokens; 0: from all */
	uint64_t seed;
	/* Called for each token, starting with the prompt unless `chat` is set. */
	void (*emit)(void *arg, const char *word);
	void *arg;
};

/* Builds the job's model with the weights of the safetensors file at `path`, and calls `emit` only
 * if that succeeds. A pretrained model stops at its end token, which is not emitted. */
int generate_file(const struct generate *generate, const struct job *job, const char *path,
		  struct error *err);

#endif
