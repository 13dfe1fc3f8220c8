/* The pre-tokenizer of a tokenizer, which splits text into words that no merge may cross. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_PRE_TOKENIZER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_PRE_TOKENIZER_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct json;

enum { PRE_TOKENIZER_SPLITS = 16 };
/* Metaspace puts a space before the first text, or before every text between added tokens. */
enum pre_tokenizer_prefix { PRE_TOKENIZER_NEVER, PRE_TOKENIZER_FIRST, PRE_TOKENIZER_ALWAYS };

/* Zeroed is valid, and takes a text as one word. */
struct pre_tokenizer {
	void *splits[PRE_TOKENIZER_SPLITS]; /* [count], owned: PCRE2 patterns, applied in turn */
	bool merges[PRE_TOKENIZER_SPLITS];  /* a match joins the text before it */
	size_t count;
	bool byte_level, metaspace;
	bool gpt2; /* GPT-2's pattern is applied last */
	enum pre_tokenizer_prefix prefix;
};

typedef void pre_tokenizer_visit(void *arg, const char *word, size_t length);

/* For component_each. The caller releases the pre-tokenizer, also after a failure. */
int pre_tokenizer_read_step(void *pre_tokenizer, const struct json *step, struct error *err);
/* Visits the words, which together are the whole text, in order. The text may be invalid UTF-8.
 * Fails if a pattern exceeds the limits of PCRE2. */
int pre_tokenizer_split(const struct pre_tokenizer *pre, const char *text, size_t length,
			pre_tokenizer_visit *visit, void *arg, struct error *err);
void pre_tokenizer_release(struct pre_tokenizer *pre);

#endif
