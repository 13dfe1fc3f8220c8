/*
 * Byte-pair encoding (Sennrich et al., "Neural machine translation of rare words with subword
 * units", 2016), of bytes (Radford et al., "Language models are unsupervised multitask learners",
 * 2019; section 2.2) or of characters. Each step merges the pair of neighbours that comes first in
 * the list of merges; if that pair occurs several times, its leftmost occurrence.
 */
#include "runtime/data/text/bpe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/component.h"
#include "runtime/data/text/token_list.h"

enum { BYTES = 256 };

struct bpe_merge {
	uint32_t left, right, token;
	uint32_t rank; /* from 1; 0: a free slot */
};

/* An element of a doubly linked list. SIZE_MAX precedes the first, and the count follows the last.
 */
struct bpe_symbol {
	struct token token; /* BPE_NONE: merged into its predecessor */
	size_t previous, next;
};

/* A symbol and its successor, which a merge matched when the pair was queued. */
struct bpe_pair {
	const struct bpe_merge *merge;
	size_t left;
};

/* Returns the slot of a pair, or the free one for it. The table is never full. */
static struct bpe_merge *slot_of(const struct bpe *bpe, uint32_t left, uint32_t right)
{
	uint64_t key = ((uint64_t)left << 32 | right) * 11400714819323198485u;

	for (size_t at = (size_t)(key >> 32);; at++) {
		struct bpe_merge *merge = &bpe->merges[at & (bpe->capacity - 1)];

		if (!merge->rank || (merge->left == left && merge->right == right))
			return merge;
	}
}

/* Byte-level vocabularies write a visible byte as itself, and number the others from U+0100. */
static uint32_t code_of_byte(uint32_t byte)
{
	if (byte <= 32)
		return 0x100 + byte;
	if (byte >= 127 && byte <= 160)
		return 0x121 + byte - 127;
	return byte == 173 ? 0x143 : byte;
}

/* The inverse of code_of_byte. Returns BYTES if no byte is written as `code`. */
static uint32_t byte_of_code(uint32_t code)
{
	uint32_t byte = code < 0x100   ? code
			: code < 0x121 ? code - 0x100
			: code < 0x143 ? code - 0x121 + 127
				       : 173;

	return code_of_byte(byte) == code ? byte : BYTES;
}

static uint32_t number_of(const struct json *vocabulary, const char *word)
{
	uint64_t number = word ? json_get_count(vocabulary, word, BPE_NONE) : BPE_NONE;

	return number < BPE_NONE ? (uint32_t)number : BPE_NONE;
}

/* Returns the text of a vocabulary entry. Caller frees. */
static char *decode(const struct bpe *bpe, const char *entry)
{
	size_t length = strlen(entry), count = 0;
	char *text = xstrdup(entry);

	for (size_t at = 0, step; at < length; at += step) {
		uint32_t code = 0, byte;

		step = utf8_next((const unsigned char *)entry + at, length - at, &code);
		byte = bpe->byte_level ? byte_of_code(code) : code == 0x2581 ? ' ' : BYTES;
		if (byte == BYTES) {
			memcpy(text + count, entry + at, step);
			count += step;
		} else if (byte != 0) {
			text[count++] = (char)byte;
		}
	}
	text[count] = '\0';
	return text;
}

static int read_words(struct bpe *bpe, const struct json *vocabulary, struct error *err)
{
	for (const char *key = NULL; (key = json_next_key(vocabulary, key));) {
		uint32_t token = number_of(vocabulary, key);

		if (token == BPE_NONE)
			return error_set(err, "the vocabulary has an ID that is not from 0 to %d",
					 BPE_NONE - 1);
		bpe_set_word(bpe, token, decode(bpe, key));
	}
	return bpe->size ? 0 : error_set(err, "the vocabulary is empty");
}

static void read_bytes(struct bpe *bpe, const struct json *vocabulary, bool fallback)
{
	for (uint32_t byte = 0; byte < BYTES; byte++) {
		const char raw = (char)byte;
		char entry[8] = "";

		if (bpe->byte_level)
			utf8_put((unsigned char *)entry, code_of_byte(byte));
		else
			snprintf(entry, sizeof(entry), "<0x%02X>", byte);
		bpe->bytes[byte] =
			bpe->byte_level || fallback ? number_of(vocabulary, entry) : BPE_NONE;
		if (bpe->bytes[byte] != BPE_NONE)
			bpe_set_word(bpe, bpe->bytes[byte], xstrndup(&raw, 1))->produced = true;
	}
}

/* A merge is "left right", or a list of both. */
static int read_merge(struct bpe *bpe, const struct json *vocabulary, const struct json *item,
		      uint32_t rank, struct error *err)
{
	const char *both = json_text(item), *space = both ? strchr(both, ' ') : NULL;
	const char *first = space ? both : json_text(json_at(item, 0));
	const char *second = space ? space + 1 : json_text(json_at(item, 1));
	struct bpe_merge merge = { .rank = rank };
	struct buf word = { 0 };

	if (!first || !second)
		return error_set(err, "BPE merge %u is not a pair of tokens", rank);
	buf_add(&word, first, space ? (size_t)(space - both) : strlen(first));
	merge.left = number_of(vocabulary, buf_text(&word));
	merge.right = number_of(vocabulary, second);
	buf_add(&word, second, strlen(second));
	merge.token = number_of(vocabulary, buf_text(&word));
	buf_release(&word);
	if (merge.left == BPE_NONE || merge.right == BPE_NONE || merge.token == BPE_NONE)
		return error_set(err, "BPE merge %u uses a token that is not in the vocabulary",
				 rank);
	*slot_of(bpe, merge.left, merge.right) = merge;
	bpe->words[merge.token].produced = true;
	return 0;
}

static bool precedes(struct bpe_pair a, struct bpe_pair b)
{
	return a.merge != b.merge ? a.merge->rank < b.merge->rank : a.left < b.left;
}

/* Queues the symbol `left` with its successor, if both exist and have a merge. */
static void push_pair(const struct bpe *bpe, struct bpe_workspace *w, size_t left)
{
	struct bpe_pair pair = { .left = left };
	size_t at;

	if (left == SIZE_MAX || w->symbols[left].next == w->symbol_count)
		return;
	pair.merge =
		slot_of(bpe, w->symbols[left].token.id, w->symbols[w->symbols[left].next].token.id);
	if (!pair.merge->rank)
		return;
	for (at = w->pair_count++; at > 0 && precedes(pair, w->heap[(at - 1) / 2]);
	     at = (at - 1) / 2)
		w->heap[at] = w->heap[(at - 1) / 2];
	w->heap[at] = pair;
}

static struct bpe_pair pop_pair(struct bpe_workspace *w)
{
	struct bpe_pair first = w->heap[0], last = w->heap[--w->pair_count];
	size_t at = 0;

	for (size_t child; (child = 2 * at + 1) < w->pair_count; at = child) {
		child += child + 1 < w->pair_count && precedes(w->heap[child + 1], w->heap[child]);
		if (!precedes(w->heap[child], last))
			break;
		w->heap[at] = w->heap[child];
	}
	w->heap[at] = last;
	return first;
}

/* Each merge adds at most one pair to the heap, so it holds fewer than two for each symbol. */
static void merge_symbols(const struct bpe *bpe, struct bpe_workspace *w)
{
	for (size_t i = 0; i < w->symbol_count; i++)
		push_pair(bpe, w, i);
	while (w->pair_count > 0) {
		struct bpe_pair pair = pop_pair(w);
		struct bpe_symbol *left = &w->symbols[pair.left], *right = &w->symbols[left->next];

		if (left->token.id != pair.merge->left || left->next == w->symbol_count ||
		    right->token.id != pair.merge->right)
			continue;
		left->token.id = pair.merge->token;
		left->token.end = right->token.end;
		left->next = right->next;
		right->token.id = BPE_NONE;
		if (left->next < w->symbol_count)
			w->symbols[left->next].previous = pair.left;
		push_pair(bpe, w, left->previous);
		push_pair(bpe, w, pair.left);
	}
}

static void add_symbol(const struct bpe *bpe, struct bpe_workspace *w, struct token token)
{
	size_t count = w->symbol_count;

	if (token.id == BPE_NONE && bpe->fuse_unknown && count > 0 &&
	    w->symbols[count - 1].token.id == bpe->unknown) {
		w->symbols[count - 1].token.end = token.end;
		return;
	}
	if (token.id == BPE_NONE && (token.id = bpe->unknown) == BPE_NONE)
		return;
	if (count == w->capacity) {
		w->capacity = 2 * count + 64;
		w->symbols = xrealloc(w->symbols, w->capacity, sizeof(*w->symbols));
		w->heap = xrealloc(w->heap, 2 * w->capacity, sizeof(*w->heap));
	}
	w->symbols[w->symbol_count++] = (struct bpe_symbol){ token, count - 1, count + 1 };
}

/* Adds the character at `start` as one symbol, or else as its bytes. Returns its length. */
static size_t add_character(const struct bpe *bpe, struct bpe_workspace *w,
			    const struct bpe_input *word, size_t start)
{
	const unsigned char *at = (const unsigned char *)word->text + start;
	uint32_t code, token;
	size_t length = utf8_next(at, word->end - start, &code);
	bool fallback = true;
	char entry[5] = "";

	length += length == 0;
	memcpy(entry, at, length);
	token = *at ? number_of(bpe->vocabulary, *at == ' ' ? BPE_SPACE : entry) : BPE_NONE;
	for (size_t i = 0; i < length; i++)
		fallback &= bpe->bytes[at[i]] != BPE_NONE;
	if (token != BPE_NONE || !fallback)
		add_symbol(bpe, w, (struct token){ token, start, start + length });
	else
		for (size_t i = start; i < start + length; i++)
			add_symbol(bpe, w, (struct token){ bpe->bytes[*at++], i, i + 1 });
	return length;
}

/* Returns the token for a whole word of a byte-level model, or BPE_NONE. */
static uint32_t find_word(const struct bpe *bpe, const struct bpe_input *word)
{
	SCOPED_FREE unsigned char *entry = xmalloc(2 * (word->end - word->start) + 4);
	unsigned char *end = entry;

	for (size_t at = word->start; at < word->end; at++)
		end += utf8_put(end, code_of_byte((unsigned char)word->text[at]));
	*end = '\0';
	return number_of(bpe->vocabulary, (const char *)entry);
}

int bpe_check(const struct json *model, struct error *err)
{
	static const char *const affixes[] = { "continuing_subword_prefix", "end_of_word_suffix" };
	const char *type = component_type(model);

	if (type[0] && strcmp(type, "BPE") != 0)
		return component_refuse(err, "the tokenizer model '%s'", type);
	if (!json_list(json_get(model, "merges")))
		return component_refuse(err, "a tokenizer model without BPE merges");
	if (json_get_real(model, "dropout", 0) != 0)
		return component_refuse(err, "the BPE option 'dropout'");
	for (size_t i = 0; i < ARRAY_SIZE(affixes); i++)
		if (json_get_text(model, affixes[i]) && !json_has_text(model, affixes[i], ""))
			return component_refuse(err, "the BPE option '%s'", affixes[i]);
	return 0;
}

int bpe_read(struct bpe *bpe, const struct json *model, bool byte_level, struct error *err)
{
	const struct json *vocabulary = json_get(model, "vocab"),
			  *merges = json_get(model, "merges");
	bool fallback = json_get_bool(model, "byte_fallback", false);

	bpe->byte_level = byte_level;
	bpe->ignore_merges = json_get_bool(model, "ignore_merges", false);
	bpe->fuse_unknown = json_get_bool(model, "fuse_unk", false);
	bpe->unknown = number_of(vocabulary, json_get_text(model, "unk_token"));
	if (bpe->ignore_merges && !byte_level)
		return component_refuse(err, "the BPE option 'ignore_merges' without ByteLevel");
	if (read_words(bpe, vocabulary, err) < 0)
		return -1;
	read_bytes(bpe, vocabulary, fallback);
	for (size_t byte = 0; byte < BYTES && byte_level && fallback; byte++)
		if (bpe->bytes[byte] == BPE_NONE)
			return component_refuse(err,
						"the BPE option 'byte_fallback' with ByteLevel");
	if (bpe->ignore_merges || !byte_level)
		bpe->vocabulary = json_clone(vocabulary);
	for (bpe->capacity = BYTES; bpe->capacity < 2 * json_size(merges) + 2;)
		bpe->capacity *= 2;
	bpe->merges = xcalloc(bpe->capacity, sizeof(*bpe->merges));
	for (size_t i = 0; i < json_size(merges); i++)
		if (read_merge(bpe, vocabulary, json_at(merges, i), (uint32_t)i + 1, err) < 0)
			return -1;
	return 0;
}

struct bpe_word *bpe_set_word(struct bpe *bpe, uint32_t token, char *text)
{
	while (bpe->size <= token)
		ARRAY_APPEND(bpe->words, bpe->size, (struct bpe_word){ 0 });
	free(bpe->words[token].text);
	bpe->words[token].text = text;
	return &bpe->words[token];
}

void bpe_encode(const struct bpe *bpe, struct bpe_workspace *w, const struct bpe_input *word,
		struct token_list *out)
{
	const unsigned char *text = (const unsigned char *)word->text;
	uint32_t whole = bpe->ignore_merges ? find_word(bpe, word) : BPE_NONE;

	if (whole != BPE_NONE) {
		token_list_add(out, (struct token){ whole, word->start, word->end });
		return;
	}
	w->symbol_count = 0;
	if (word->prefixed)
		add_symbol(bpe, w,
			   (struct token){ number_of(bpe->vocabulary, BPE_SPACE), word->start,
					   word->start });
	for (size_t at = word->start; at < word->end && bpe->byte_level; at++)
		add_symbol(bpe, w, (struct token){ bpe->bytes[text[at]], at, at + 1 });
	for (size_t at = word->start; at < word->end && !bpe->byte_level;)
		at += add_character(bpe, w, word, at);
	merge_symbols(bpe, w);
	for (size_t i = 0; i < w->symbol_count; i = w->symbols[i].next)
		token_list_add(out, w->symbols[i].token);
}

void bpe_workspace_release(struct bpe_workspace *w)
{
	free(w->symbols);
	free(w->heap);
	*w = (struct bpe_workspace){ 0 };
}

void bpe_release(struct bpe *bpe)
{
	for (size_t i = 0; i < bpe->size; i++)
		free(bpe->words[i].text);
	free(bpe->words);
	free(bpe->merges);
	json_free(bpe->vocabulary);
	*bpe = (struct bpe){ 0 };
}
