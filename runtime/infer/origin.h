/* The configuration and tokenizer of a job's pretrained model, read without its training data. */
#ifndef DSTRAIN_RUNTIME_INFER_ORIGIN_H
#define DSTRAIN_RUNTIME_INFER_ORIGIN_H

struct dataset;
struct error;
struct job;
struct json;

#define ORIGIN_GENERATION "generation_config.json"

/* Returns data.tokenizer, borrowed from the job, or NULL if the data format has none. */
const char *origin_tokenizer(const struct job *job);
/* Describes sequences of the greatest length that the model supports, with their tokenizer. Release
 * `out` even after a failure. */
int origin_describe(const struct job *job, struct dataset *out, struct error *err);
/* Returns the list of tokens that end a generated text, or NULL on error. Caller frees. */
struct json *origin_end_tokens(const struct job *job, struct error *err);

#endif
