/* The BPE model of a tokenizer: its vocabulary and merges. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_BPE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_BPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct json;
struct token_list;

enum { BPE_NONE = 1 << 24 }; /* no token; all tokens are smaller */

#define BPE_SPACE "\xe2\x96\x81" /* U+2581, which SentencePiece writes for a space */

struct bpe_word {
	char *text;    /* owned; decoded, without NULs; NULL: the number is unused */
	bool produced; /* it is a byte, the result of a merge or an added token */
	bool special;
};

/* Zeroed is valid and empty. */
struct bpe {
	struct bpe_word *words; /* [size], owned */
	size_t size;
	bool byte_level; /* merging starts from bytes; otherwise from characters */
	bool ignore_merges, fuse_unknown;
	uint32_t bytes[256], unknown; /* each may be BPE_NONE */
	struct json *vocabulary;      /* owned; NULL unless encoding looks up text */
	struct bpe_merge *merges;     /* [capacity], owned: a hash table */
	size_t capacity;	      /* a power of two */
};

/* Memory that bpe_encode reuses from word to word. Zeroed is valid and empty. */
struct bpe_workspace {
	struct bpe_symbol *symbols; /* [capacity] */
	struct bpe_pair *heap;	    /* [2 * capacity] */
	size_t capacity, symbol_count, pair_count;
};

/* A word: the bytes [start, end) of a text. */
struct bpe_input {
	const char *text;
	size_t start, end;
	bool prefixed; /* an implicit space precedes it; never for a byte-level model */
};

/* Refuses models other than BPE, and BPE options that are not implemented. */
int bpe_check(const struct json *model, struct error *err);
/* The caller releases `bpe`, also after a failure. */
int bpe_read(struct bpe *bpe, const struct json *model, bool byte_level, struct error *err);
/* Sets the text of a token, and takes ownership of it. The result is valid until the next call. */
struct bpe_word *bpe_set_word(struct bpe *bpe, uint32_t token, char *text);
/* Appends the tokens of a word, with offsets in its text. Without an unknown token, bytes that the
 * vocabulary lacks are dropped. */
void bpe_encode(const struct bpe *bpe, struct bpe_workspace *workspace,
		const struct bpe_input *word, struct token_list *out);
void bpe_workspace_release(struct bpe_workspace *workspace);
void bpe_release(struct bpe *bpe);

#endif
