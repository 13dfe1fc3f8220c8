/*
 * The stages of a tokenizer.json. Added tokens are found first. The text between them is
 * normalised, searched for the added tokens that are marked as normalised, and split into words,
 * which BPE encodes one by one.
 */
#include "runtime/data/text/tokenizer.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "lib/system/file.h"
#include "runtime/data/text/bpe.h"
#include "runtime/data/text/component.h"
#include "runtime/data/text/normalizer.h"
#include "runtime/data/text/pre_tokenizer.h"
#include "runtime/data/text/token_list.h"

enum { LARGEST_FILE = 1 << 28 };

/* A token such as <|endoftext|>, which is matched before splitting. */
struct added_token {
	char *text; /* owned */
	size_t length;
	uint32_t id;
	bool single_word;    /* it matches only if no word character is next to it */
	bool lstrip, rstrip; /* it absorbs the white space on that side */
};

/* Zeroed is valid and empty. */
struct added_tokens {
	struct added_token *items; /* [count], owned */
	size_t count;
	size_t longest;	  /* bytes */
	bool starts[256]; /* some token starts with this byte */
};

/* Returns the length of the first character of text[start, end) if it passes `test`, or 0. */
static size_t starts_with(bool (*test)(uint32_t), const char *text, size_t start, size_t end)
{
	uint32_t code = 0;
	size_t length = start < end
				? utf8_next((const unsigned char *)text + start, end - start, &code)
				: 0;

	return length && test(code) ? length : 0;
}

/* Like starts_with, for the last character. */
static size_t ends_with(bool (*test)(uint32_t), const char *text, size_t start, size_t end)
{
	for (size_t length = 1; length <= 4 && length <= end - start; length++)
		if (starts_with(test, text, end - length, end) == length)
			return length;
	return 0;
}

static const struct added_token *longest_at(const struct added_tokens *tokens, const char *text,
					    size_t left)
{
	const struct added_token *best = NULL;

	for (size_t i = 0; i < tokens->count; i++) {
		const struct added_token *token = &tokens->items[i];

		if (token->length <= left && (!best || token->length > best->length) &&
		    memcmp(text, token->text, token->length) == 0)
			best = token;
	}
	return best;
}

/* Adds a token that matches `text`, which is not empty, with the flags of its JSON `entry`. */
static void added_tokens_add(struct added_tokens *tokens, uint32_t id, const char *text,
			     const struct json *entry)
{
	ARRAY_APPEND(
		tokens->items, tokens->count,
		(struct added_token){ .text = xstrdup(text),
				      .length = strlen(text),
				      .id = id,
				      .single_word = json_get_bool(entry, "single_word", false),
				      .lstrip = json_get_bool(entry, "lstrip", false),
				      .rstrip = json_get_bool(entry, "rstrip", false) });
	tokens->starts[(unsigned char)text[0]] = true;
	if (tokens->longest < strlen(text))
		tokens->longest = strlen(text);
}

/* Finds the leftmost, longest match in text[start, length). Returns false if there is none. */
static bool added_tokens_find(const struct added_tokens *tokens, const char *text, size_t start,
			      size_t length, struct token *match)
{
	for (size_t at = start, end, step; at < length; at = end) {
		const struct added_token *token =
			tokens->starts[(unsigned char)text[at]]
				? longest_at(tokens, text + at, length - at)
				: NULL;

		end = at + (token ? token->length : 1);
		if (!token ||
		    (token->single_word && (ends_with(unicode_is_word, text, 0, at) ||
					    starts_with(unicode_is_word, text, end, length))))
			continue;
		while (token->lstrip && (step = ends_with(unicode_is_space, text, start, at)))
			at -= step;
		while (token->rstrip && (step = starts_with(unicode_is_space, text, end, length)))
			end += step;
		*match = (struct token){ token->id, at, end };
		return true;
	}
	return false;
}

/* A stream looks for a cut after STREAM_BYTES, and tests it on CUT_MARGIN bytes to either side. */
enum { STREAM_BYTES = 1 << 16, CUT_MARGIN = 256, CUT_TRIES = 32 };
enum stage { ORIGINAL, NORMALIZED };
enum side { PREFIX, SUFFIX };

struct tokenizer {
	struct added_tokens added[2]; /* indexed by enum stage */
	struct normalizer normalizer;
	struct pre_tokenizer pre;
	struct bpe bpe;
	uint32_t *affixes[2]; /* [affix_counts], owned; indexed by enum side */
	size_t affix_counts[2];
};

struct encoding {
	const struct tokenizer *t;
	struct bpe_workspace workspace;
	struct bpe_input word;
	bool continued; /* the text follows a cut, so it does not start with an implicit space */
	struct token_list *out;
};

static int read_added(struct tokenizer *t, const struct json *entry, struct error *err)
{
	const char *text = json_get_text(entry, "content");
	uint64_t id = json_get_count(entry, "id", BPE_NONE);
	bool special = json_get_bool(entry, "special", false);
	SCOPED(normalizer_output_release) struct normalizer_output normal = { 0 };
	struct bpe_word *word;

	if (!text || id >= BPE_NONE)
		return error_set(err, "an added token needs a content and an ID from 0 to %d",
				 BPE_NONE - 1);
	if (!text[0])
		return 0;
	word = bpe_set_word(&t->bpe, (uint32_t)id, xstrdup(text));
	word->produced = true;
	word->special = special;
	if (!json_get_bool(entry, "normalized", !special)) {
		added_tokens_add(&t->added[ORIGINAL], (uint32_t)id, text, entry);
		return 0;
	}
	normalizer_apply(&t->normalizer, text, strlen(text), &normal);
	added_tokens_add(&t->added[NORMALIZED], (uint32_t)id, normal.text.data, entry);
	return 0;
}

static int add_affix(struct tokenizer *t, enum side side, const struct json *id, struct error *err)
{
	uint64_t token = json_count(id, BPE_NONE);

	if (token >= t->bpe.size)
		return error_set(err,
				 "the post-processor adds a token that is not in the vocabulary");
	ARRAY_APPEND(t->affixes[side], t->affix_counts[side], (uint32_t)token);
	return 0;
}

/* The template for a single text lists special tokens around one "Sequence", which is the text. */
static int read_template(struct tokenizer *t, const struct json *step, struct error *err)
{
	const struct json *single = json_get(step, "single");
	size_t texts = 0;

	for (size_t i = 0; json_list(single) && i < json_size(single); i++) {
		const struct json *piece = json_at(single, i), *ids;
		const char *name = json_get_text(json_get(piece, "SpecialToken"), "id");

		if (json_get(piece, "Sequence")) {
			texts++;
			continue;
		}
		ids = json_get(json_get(json_get(step, "special_tokens"), name ? name : ""), "ids");
		if (!json_list(ids))
			return error_set(err, "the post-processor uses an undefined special token");
		for (size_t k = 0; k < json_size(ids); k++)
			if (add_affix(t, texts ? SUFFIX : PREFIX, json_at(ids, k), err) < 0)
				return -1;
	}
	return texts == 1 ? 0 : component_refuse(err, "a TemplateProcessing of %zu texts", texts);
}

static int read_processor(void *tokenizer, const struct json *step, struct error *err)
{
	struct tokenizer *t = tokenizer;
	const char *type = component_type(step);

	if (strcmp(type, "ByteLevel") == 0) /* only trims offsets */
		return 0;
	if (t->affix_counts[PREFIX] || t->affix_counts[SUFFIX])
		return component_refuse(err, "a second post-processor '%s'", type);
	if (strcmp(type, "TemplateProcessing") == 0)
		return read_template(t, step, err);
	if (strcmp(type, "RobertaProcessing") != 0)
		return component_refuse(err, "the post-processor '%s'", type);
	if (add_affix(t, PREFIX, json_at(json_get(step, "cls"), 1), err) < 0)
		return -1;
	return add_affix(t, SUFFIX, json_at(json_get(step, "sep"), 1), err);
}

/* Tokens are decoded by inverting the encoding, so the file's decoder must do no more than that. */
static int check_decoder(void *tokenizer, const struct json *step, struct error *err)
{
	static const char *const types[] = { "Metaspace", "ByteFallback", "Fuse", "Strip" };
	const struct tokenizer *t = tokenizer;
	bool known = json_has_text(step, "type", "Replace") &&
		     json_has_text(json_get(step, "pattern"), "String", BPE_SPACE) &&
		     json_has_text(step, "content", " ");

	for (size_t i = 0; i < ARRAY_SIZE(types); i++)
		known |= json_has_text(step, "type", types[i]);
	if (t->pre.byte_level ? json_has_text(step, "type", "ByteLevel") : known)
		return 0;
	return component_refuse(err, "the decoder '%s'", component_type(step));
}

static int read_components(struct tokenizer *t, const struct json *file, struct error *err)
{
	const struct json *model = json_get(file, "model"), *added = json_get(file, "added_tokens");

	if (bpe_check(model, err) < 0 ||
	    component_each(json_get(file, "normalizer"), "normalizers", normalizer_read_step,
			   &t->normalizer, err) < 0 ||
	    component_each(json_get(file, "pre_tokenizer"), "pretokenizers",
			   pre_tokenizer_read_step, &t->pre, err) < 0)
		return -1;
	if (!t->pre.byte_level && !t->pre.metaspace && !t->normalizer.replace)
		return component_refuse(err, "BPE without ByteLevel or Metaspace");
	if (component_each(json_get(file, "decoder"), "decoders", check_decoder, t, err) < 0 ||
	    bpe_read(&t->bpe, model, t->pre.byte_level, err) < 0)
		return -1;
	for (size_t i = 0; json_list(added) && i < json_size(added); i++)
		if (read_added(t, json_at(added, i), err) < 0)
			return -1;
	return component_each(json_get(file, "post_processor"), "processors", read_processor, t,
			      err);
}

static void encode_word(void *encoding, const char *word, size_t length)
{
	struct encoding *e = encoding;

	e->word.start = (size_t)(word - e->word.text);
	e->word.end = e->word.start + length;
	bpe_encode(&e->t->bpe, &e->workspace, &e->word, e->out);
}

/* Returns true if Metaspace puts a space before `text`. */
static bool is_prefixed(const struct encoding *e, const char *text, bool first)
{
	enum pre_tokenizer_prefix prefix = e->t->pre.prefix;

	if (text[0] == ' ' || strncmp(text, BPE_SPACE, strlen(BPE_SPACE)) == 0)
		return false;
	return first ? prefix != PRE_TOKENIZER_NEVER && !e->continued
		     : prefix == PRE_TOKENIZER_ALWAYS;
}

static int encode_normalized(struct encoding *e, const struct buf *text, bool first,
			     struct error *err)
{
	e->word.text = text->data;
	for (size_t at = 0; at < text->length;) {
		struct token added = { .start = text->length, .end = text->length };
		bool found = added_tokens_find(&e->t->added[NORMALIZED], text->data, at,
					       text->length, &added);

		e->word.prefixed = is_prefixed(e, text->data + at, first && at == 0);
		if (pre_tokenizer_split(&e->t->pre, text->data + at, added.start - at, encode_word,
					e, err) < 0)
			return -1;
		if (found)
			token_list_add(e->out, added);
		at = added.end;
	}
	return 0;
}

/* Encodes text[start, end), which lies between added tokens. */
static int encode_between(struct encoding *e, const char *text, size_t start, size_t end,
			  struct error *err)
{
	struct normalizer normalizer = e->t->normalizer;
	SCOPED(normalizer_output_release) struct normalizer_output normal = { 0 };
	size_t first = e->out->count;
	int status;

	normalizer.prepend &= start > 0 || !e->continued;
	normalizer_apply(&normalizer, text + start, end - start, &normal);
	status = encode_normalized(e, &normal.text, start == 0, err);
	for (size_t i = first; i < e->out->count; i++) {
		struct token *token = &e->out->items[i];

		normalizer_restore(&normal, token);
		token->start += start;
		token->end += start;
	}
	return status;
}

static int encode(const struct tokenizer *t, const char *text, size_t length, bool continued,
		  struct token_list *out, struct error *err)
{
	struct encoding e = { .t = t, .continued = continued, .out = out };
	size_t before = out->count;
	int status = 0;

	for (size_t at = 0; status == 0 && at < length;) {
		struct token added = { .start = length, .end = length };
		bool found = added_tokens_find(&t->added[ORIGINAL], text, at, length, &added);

		status = encode_between(&e, text, at, added.start, err);
		if (found)
			token_list_add(out, added);
		at = added.end;
	}
	bpe_workspace_release(&e.workspace);
	if (status < 0)
		out->count = before;
	return status;
}

/* Returns true if a cut at `at` leaves the tokens of the `margin` bytes to either side unchanged.
 */
static bool is_safe_cut(const struct tokenizer *t, const char *at, size_t margin)
{
	SCOPED(token_list_release) struct token_list whole = { 0 }, parts = { 0 };
	struct error ignored; /* encoding the uncut text reports it */
	bool same = encode(t, at - margin, 2 * margin, true, &whole, &ignored) == 0 &&
		    encode(t, at - margin, margin, true, &parts, &ignored) == 0 &&
		    encode(t, at, margin, true, &parts, &ignored) == 0 &&
		    whole.count == parts.count;

	for (size_t i = 0; same && i < whole.count; i++)
		same = whole.items[i].id == parts.items[i].id;
	return same;
}

/* Returns a position near the end at which the text can be cut, or 0. The candidates are the end
 * of a word and the start of a line. Patterns and added tokens may span either, hence the test. */
static size_t find_cut(const struct tokenizer *t, const struct buf *text)
{
	size_t margin = CUT_MARGIN + t->added[ORIGINAL].longest + t->added[NORMALIZED].longest;
	size_t tries = 0;

	if (text->length < 2 * margin)
		return 0;
	for (size_t at = text->length - margin; at > margin && tries < CUT_TRIES; at--) {
		unsigned char before = (unsigned char)text->data[at - 1],
			      after = (unsigned char)text->data[at];

		if (before > ' ' ? after != ' ' && after != '\n' : before != '\n' || after <= ' ')
			continue;
		if (is_safe_cut(t, text->data + at, margin))
			return at;
		tries++;
	}
	return 0;
}

struct tokenizer *tokenizer_read(const char *path, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	struct tokenizer *t;
	SCOPED_JSON struct json *file = NULL;

	if (file_read(&text, path, LARGEST_FILE, err) < 0)
		return NULL;
	file = json_parse(buf_text(&text), text.length, err);
	buf_release(&text);
	t = xcalloc(1, sizeof(*t));
	if (!file || read_components(t, file, err) < 0) {
		error_prefix(err, "cannot load the tokenizer '%s'", path);
		tokenizer_free(t);
		t = NULL;
	}
	return t;
}

void tokenizer_free(struct tokenizer *t)
{
	if (!t)
		return;
	for (size_t i = 0; i < 2; i++) {
		for (size_t k = 0; k < t->added[i].count; k++)
			free(t->added[i].items[k].text);
		free(t->added[i].items);
		free(t->affixes[i]);
	}
	pre_tokenizer_release(&t->pre);
	bpe_release(&t->bpe);
	free(t);
}

size_t tokenizer_size(const struct tokenizer *t)
{
	return t->bpe.size;
}

size_t tokenizer_width(const struct tokenizer *t)
{
	return t->bpe.size <= 1 << 16 ? 2 : 4;
}

const char *tokenizer_word(const struct tokenizer *t, size_t token)
{
	return token < t->bpe.size && t->bpe.words[token].text ? t->bpe.words[token].text : "";
}

bool tokenizer_is_special(const struct tokenizer *t, size_t token)
{
	return token < t->bpe.size && t->bpe.words[token].special;
}

bool tokenizer_is_unused(const struct tokenizer *t, size_t token)
{
	return token >= t->bpe.size || !(t->bpe.vocabulary || t->bpe.words[token].produced);
}

static bool is_added(const struct tokenizer *t, const char *text)
{
	for (size_t stage = 0; stage < ARRAY_SIZE(t->added); stage++)
		for (size_t i = 0; i < t->added[stage].count; i++)
			if (strcmp(tokenizer_word(t, t->added[stage].items[i].id), text) == 0)
				return true;
	return false;
}

const char *tokenizer_end_of_text(const struct tokenizer *t)
{
	static const char *const names[] = { "<|endoftext|>", "<|end_of_text|>", "</s>", "<eos>" };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (is_added(t, names[i]))
			return names[i];
	return NULL;
}

const uint32_t *tokenizer_prefix(const struct tokenizer *t, size_t *count)
{
	*count = t->affix_counts[PREFIX];
	return t->affixes[PREFIX];
}

const uint32_t *tokenizer_suffix(const struct tokenizer *t, size_t *count)
{
	*count = t->affix_counts[SUFFIX];
	return t->affixes[SUFFIX];
}

int tokenizer_tokenize(const struct tokenizer *t, const char *text, size_t length,
		       struct token_list *out, struct error *err)
{
	return encode(t, text, length, false, out, err);
}

int tokenizer_drain(const struct tokenizer *t, struct tokenizer_stream *stream, bool last,
		    struct token_list *out, struct error *err)
{
	size_t length = stream->pending.length;

	if (!last && length < 2 * stream->kept + STREAM_BYTES)
		return 0;
	if (!last)
		length = find_cut(t, &stream->pending);
	if (encode(t, buf_text(&stream->pending), length, stream->continued, out, err) < 0)
		return -1;
	if (length > 0)
		buf_consume(&stream->pending, length);
	stream->kept = stream->pending.length;
	stream->continued = !last && (stream->continued || length > 0);
	return 0;
}
