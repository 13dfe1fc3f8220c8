/* Predictions of a trained model for new samples. */
#ifndef DSTRAIN_RUNTIME_INFER_PREDICT_H
#define DSTRAIN_RUNTIME_INFER_PREDICT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct job;
struct json;

struct predict {
	const char *path;   /* of the samples; "-": standard input */
	bool json;	    /* JSON lines, else CSV */
	bool raw;	    /* CSV cells that look like formulas are not escaped */
	bool probabilities; /* of all classes */
	bool keep;	    /* the samples' own columns, too */
	bool skips;	    /* an invalid record has an empty answer, and does not end the rest */
	/* Called with whole lines, for samples as they come. False ends the predictions. */
	bool (*emit)(void *arg, const char *text, size_t length);
	void *arg;
	bool labelled; /* out: the samples have labels, too */
};

/* Reads the schema in a model's safetensors file; NULL: it has none. Caller frees. */
int predict_schema(struct json **out, const char *model, struct error *err);
/* Uses the weights and the schema of the safetensors file at `model`. Only if that has no schema,
 * the job's training data are read. */
int predict_file(struct predict *predict, const struct job *job, const char *model,
		 struct error *err);

#endif
