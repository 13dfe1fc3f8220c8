/*
 * Text for language modelling, tokenised by character, by byte or by a tokenizer. Several files are
 * one text, whose end may be held out for evaluation. Without a tokenizer, the vocabulary is the
 * sorted distinct characters of the training text.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/corpus.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/sequence.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/tokenizer.h"

enum { CODE_POINTS = 0x110000 };
enum unit { UNIT_CHARACTER, UNIT_BYTE };

static const char *const units[] = { "character", "byte", NULL };

struct text_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	struct opt_texts fields;
	int unit;
	bool raw, plain, exact_tokens;
	char *tokenizer;
	size_t vocabulary;
	struct sequence_params sequence;
	struct stored_schema stored;
};

static const struct opt text_options[] = {
	{ "train", OPT_PATHS, offsetof(struct text_params, paths[DATA_TRAIN]), NULL,
	  "training text, optionally compressed" },
	{ "test", OPT_PATHS, offsetof(struct text_params, paths[DATA_TEST]), "",
	  "text held out for evaluation" },
	{ "test_share", OPT_REAL, offsetof(struct text_params, test_share), "0",
	  "fraction at the end of the training text to hold out for evaluation, if there is no "
	  "test file",
	  .min = 0, .max = 0.9 },
	{ "fields", OPT_TEXTS, offsetof(struct text_params, fields), "",
	  "for JSON Lines, the fields that hold the text" },
	{ "plain", OPT_BOOL, offsetof(struct text_params, plain), "no",
	  "if no fields are chosen, read JSON Lines as plain text, including the braces" },
	{ "unit", OPT_CHOICE, offsetof(struct text_params, unit), "character",
	  "token type: UTF-8 character or byte", .choices = units },
	{ "raw", OPT_BOOL, offsetof(struct text_params, raw), "no",
	  "keep byte order marks and Windows line endings as characters", .was = "yes" },
	TOKENIZER_OPTION(text_params, tokenizer),
	{ "vocabulary", OPT_COUNT, offsetof(struct text_params, vocabulary), "0",
	  "with a tokenizer, the vocabulary size if it is larger than the tokenizer's", .min = 0,
	  .max = MOST_TOKENS },
	{ "exact_tokens", OPT_BOOL, offsetof(struct text_params, exact_tokens), "yes",
	  "with a tokenizer, add its BOS token to each file, and leave accents to its normalizer",
	  .was = "no" },
	SEQUENCE_OPTIONS(text_params, sequence),
	{ 0 }
};

/* Distinct characters of a text, sorted. */
struct alphabet {
	uint32_t *numbers; /* [limit], 1 + the token of each character; 0: it does not occur */
	uint32_t limit;
	size_t count;
};

static inline void alphabet_add(struct alphabet *alphabet, uint32_t unit)
{
	if (unit >= alphabet->limit) {
		alphabet->numbers =
			xrealloc(alphabet->numbers, (size_t)unit + 1, sizeof(*alphabet->numbers));
		memset(alphabet->numbers + alphabet->limit, 0,
		       (unit + 1 - alphabet->limit) * sizeof(*alphabet->numbers));
		alphabet->limit = unit + 1;
	}
	alphabet->numbers[unit] = 1;
}

static void alphabet_add_stored(struct alphabet *alphabet, const struct json *stored)
{
	for (size_t i = 0; i < json_size(stored); i++)
		if (json_count(json_at(stored, i), CODE_POINTS) < CODE_POINTS)
			alphabet_add(alphabet, (uint32_t)json_count(json_at(stored, i), 0));
}

static void alphabet_number(struct alphabet *alphabet)
{
	for (uint32_t unit = 0; unit < alphabet->limit; unit++)
		if (alphabet->numbers[unit])
			alphabet->numbers[unit] = (uint32_t)++alphabet->count;
}

static char **name_units(const struct alphabet *alphabet, int unit)
{
	char **words = xcalloc(alphabet->count, sizeof(*words));

	for (uint32_t i = 0, found = 0; i < alphabet->limit; i++) {
		uint8_t bytes[4] = { (uint8_t)i };

		if (alphabet->numbers[i])
			words[found++] = xstrndup((const char *)bytes,
						  unit == UNIT_BYTE ? 1 : utf8_put(bytes, i));
	}
	return words;
}

static struct json *text_schema(const struct alphabet *alphabet, const struct dataset *dataset)
{
	struct json *schema = sequence_schema(dataset), *characters = json_array_new();

	for (uint32_t unit = 0; unit < alphabet->limit; unit++)
		if (alphabet->numbers[unit])
			json_add_count(characters, NULL, unit);
	json_add(schema, "characters", characters);
	return schema;
}

/* Writes the tokens of the training files, and then those of the test files. */
struct encoder {
	const struct text_params *params;
	struct corpus_params corpus;
	struct cache_writer *writer;
	const struct tokenizer *tokenizer; /* NULL: use the alphabet */
	struct alphabet alphabet;
	bool learning;	   /* the alphabet comes from the training text */
	bool whole;	   /* the training split is written, not only the test split */
	bool expected;	   /* the size has been forecast */
	size_t width;	   /* bytes per token */
	size_t count;	   /* characters of the training text */
	size_t skip, take; /* characters still to be skipped, and then to be encoded */
	struct tokenizer_stream stream;
	struct token_list list; /* tokens that have not been written yet */
	struct buf tokens, notes;
	corpus_visit *visit;
	uint64_t before, size; /* stored bytes of the earlier files, and of the current one */
};

/* Reads the character or byte at *at and moves past it. */
static uint32_t next_unit(const struct encoder *e, const struct corpus_chunk *chunk, size_t *at)
{
	uint32_t unit = chunk->text[*at];

	if (unit < 0x80 || e->corpus.bytes)
		++*at;
	else
		*at += utf8_next(chunk->text + *at, chunk->length - *at, &unit);
	return unit;
}

static int count_units(void *encoder, const struct corpus_chunk *chunk, struct error *err)
{
	struct encoder *e = encoder;
	size_t count = 0;

	(void)err;
	for (size_t at = 0; at < chunk->length; count++) {
		uint32_t unit = next_unit(e, chunk, &at);

		if (e->learning)
			alphabet_add(&e->alphabet, unit);
	}
	e->count += count;
	return 0;
}

static int refuse_unit(const struct corpus_chunk *chunk, size_t start, size_t end,
		       struct error *err)
{
	const uint8_t *at = chunk->text + start;
	char name[16];

	if (*at < ' ' || (*at >= 0x7f && end - start == 1))
		snprintf(name, sizeof(name), "character %u", (unsigned)*at);
	else
		snprintf(name, sizeof(name), "'%.*s'", (int)(end - start), (const char *)at);
	error_set(err, "%s does not occur in the training text", name);
	return error_prefix_line(err, chunk->path, corpus_line(chunk, start));
}

static int encode_units(void *encoder, const struct corpus_chunk *chunk, struct error *err)
{
	struct encoder *e = encoder;
	uint8_t *first = (uint8_t *)buf_reserve(&e->tokens, chunk->length * e->width), *out = first;
	size_t at = 0;

	for (; e->skip > 0 && at < chunk->length; e->skip--)
		next_unit(e, chunk, &at);
	for (; e->take > 0 && at < chunk->length; e->take--) {
		size_t start = at;
		uint32_t unit = next_unit(e, chunk, &at);
		uint32_t number = unit < e->alphabet.limit ? e->alphabet.numbers[unit] : 0;

		if (number == 0)
			return refuse_unit(chunk, start, at, err);
		for (size_t byte = 0; byte < e->width; byte++)
			*out++ = (uint8_t)((number - 1) >> 8 * byte);
	}
	return spool_append(cache_output(e->writer), first, (size_t)(out - first), err);
}

static void add_affix(struct encoder *e,
		      const uint32_t *(*affix)(const struct tokenizer *, size_t *))
{
	size_t count;
	const uint32_t *ids = affix(e->tokenizer, &count);

	for (size_t i = 0; i < count && e->params->exact_tokens; i++)
		token_list_add(&e->list, (struct token){ .id = ids[i] });
}

/* Writes the tokens that later text cannot change, or all if this is the `last` part of a file. */
static int encode_pending(struct encoder *e, const char *path, bool last, struct error *err)
{
	uint8_t *first, *out;

	if (tokenizer_drain(e->tokenizer, &e->stream, last, &e->list, err) < 0)
		return error_prefix(err, "%s", path);
	if (last)
		add_affix(e, tokenizer_suffix);
	first = out = (uint8_t *)buf_reserve(&e->tokens, e->list.count * e->width);
	for (size_t i = 0; i < e->list.count; i++)
		for (size_t byte = 0; byte < e->width; byte++)
			*out++ = (uint8_t)(e->list.items[i].id >> 8 * byte);
	e->list.count = 0;
	return spool_append(cache_output(e->writer), first, (size_t)(out - first), err);
}

static int encode_tokens(void *encoder, const struct corpus_chunk *chunk, struct error *err)
{
	struct encoder *e = encoder;

	buf_add(&e->stream.pending, chunk->text, chunk->length);
	return encode_pending(e, chunk->path, false, err);
}

/* The counting pass writes nothing, so the writer cannot forecast the size by itself. Each unit
 * will need at least one byte. */
static int expect_units(struct encoder *e, const struct corpus_chunk *chunk, struct error *err)
{
	double read = chunk->done * (double)e->size;

	if (e->visit != count_units || e->expected || read < CACHE_SMALL_BYTES || !e->whole)
		return 0;
	e->expected = true;
	return cache_expect(e->writer,
			    (uint64_t)((double)e->count * (double)(e->before + e->size) /
				       ((double)e->before + read)),
			    err);
}

static int visit_chunk(void *encoder, const struct corpus_chunk *chunk, struct error *err)
{
	struct encoder *e = encoder;

	if (e->visit(e, chunk, err) < 0 || expect_units(e, chunk, err) < 0)
		return -1;
	return cache_progress(e->writer, e->before + (uint64_t)(chunk->done * (double)e->size),
			      err);
}

static int read_texts(struct encoder *e, enum data_part part, corpus_visit *visit,
		      struct error *err)
{
	const struct opt_texts *paths = &e->params->paths[part];
	struct buf *notes = visit == count_units ? NULL : &e->notes;

	e->visit = visit;
	if (arrow_file_convert(paths, ARROW_TEXT, err) < 0)
		return -1;
	for (size_t i = 0; i < paths->count; i++, e->before += e->size) {
		if (e->tokenizer)
			add_affix(e, tokenizer_prefix);
		if (file_size(&e->size, paths->values[i], err) < 0 ||
		    corpus_read(paths->values[i], &e->corpus, visit_chunk, e, notes, err) < 0 ||
		    (e->tokenizer && encode_pending(e, paths->values[i], true, err) < 0))
			return -1;
	}
	return 0;
}

static size_t tokens_written(const struct encoder *e)
{
	return (size_t)spool_length(cache_output(e->writer)) / e->width;
}

static size_t kept_for_training(const struct text_params *params, size_t tokens)
{
	return (size_t)((double)tokens * (1 - params->test_share));
}

/* Encodes the wanted parts of the training files. *kept is the number of written tokens that are
 * not held out. */
static int encode_training(struct encoder *e, bool train, bool held, size_t *kept,
			   struct error *err)
{
	const struct json *stored = json_get(e->params->stored.schema, "characters");
	int status = 0;

	if (e->tokenizer) {
		e->width = tokenizer_width(e->tokenizer);
		status = train || held ? read_texts(e, DATA_TRAIN, encode_tokens, err) : 0;
		*kept = kept_for_training(e->params, tokens_written(e));
		return status;
	}
	e->learning = !stored;
	e->whole = train;
	alphabet_add_stored(&e->alphabet, stored);
	if ((train || held || !stored) && read_texts(e, DATA_TRAIN, count_units, err) < 0)
		return -1;
	alphabet_number(&e->alphabet);
	e->width = e->alphabet.count <= 1 << 8 ? 1 : e->alphabet.count <= 1 << 16 ? 2 : 4;
	*kept = kept_for_training(e->params, e->count);
	e->skip = train ? 0 : *kept;
	e->take = held ? SIZE_MAX : *kept;
	*kept -= e->skip;
	e->before = 0;
	if (!train && !held)
		return 0;
	if (cache_expect(e->writer, (uint64_t)(e->count - e->skip) * e->width, err) < 0)
		return -1;
	return read_texts(e, DATA_TRAIN, encode_units, err);
}

/* Makes a split from the written tokens [first, end). */
static int add_split(const struct encoder *e, enum data_part part, size_t first, size_t end,
		     struct dataset *out, struct error *err)
{
	const struct text_params *params = e->params;
	const uint8_t *tokens = spool_map(cache_output(e->writer), err);
	const char *path = params->paths[params->paths[part].count ? part : DATA_TRAIN].values[0];
	struct row row = { .width = e->width, .count = end - first };

	if (!tokens)
		return -1;
	row.start = tokens + first * e->width;
	if (e->tokenizer && out->vocabulary < tokenizer_size(e->tokenizer) &&
	    row_check(&row, out->vocabulary, path, err) < 0)
		return -1;
	if (!e->tokenizer) {
		out->vocabulary = e->alphabet.count;
		out->words = name_units(&e->alphabet, params->unit);
	}
	if (part == DATA_TRAIN)
		out->schema = e->tokenizer ? sequence_schema(out) : text_schema(&e->alphabet, out);
	return sequence_add(&params->sequence, part, path, &(struct mapped){ 0 }, &row, out, err);
}

static int encode_splits(struct encoder *e, struct dataset *train, struct dataset *test,
			 struct error *err)
{
	bool own = test && e->params->paths[DATA_TEST].count;
	size_t kept, first;

	if (encode_training(e, train, test && !own, &kept, err) < 0)
		return -1;
	first = own ? tokens_written(e) : kept;
	e->skip = 0;
	e->take = SIZE_MAX;
	if (own && read_texts(e, DATA_TEST, e->tokenizer ? encode_tokens : encode_units, err) < 0)
		return -1;
	if (e->notes.length)
		(train ? train : test)->notes = buf_take(&e->notes);
	if (train && add_split(e, DATA_TRAIN, 0, kept, train, err) < 0)
		return -1;
	return test ? add_split(e, DATA_TEST, first, tokens_written(e), test, err) : 0;
}

static int read_tokenizer(const struct text_params *params, struct dataset *out, struct error *err)
{
	if (params->vocabulary && !(params->tokenizer && params->tokenizer[0]))
		return error_set(err,
				 "data.vocabulary needs data.tokenizer, because the vocabulary "
				 "otherwise comes from the text; remove data.vocabulary");
	out->vocabulary = params->vocabulary;
	return sequence_name_tokens(params->tokenizer, params->stored.schema, out, err);
}

static int text_convert(const void *params_of_format, uint64_t seed, struct cache_writer *writer,
			struct dataset *train, struct dataset *test, struct error *err)
{
	const struct text_params *params = params_of_format;
	struct encoder e = { .params = params, .writer = writer };
	const char *end;
	int status;

	(void)seed;
	if (params->paths[DATA_TEST].count == 0 && params->test_share == 0)
		test = NULL;
	if (!train && !test)
		return 0;
	if ((train && read_tokenizer(params, train, err) < 0) ||
	    (test && read_tokenizer(params, test, err) < 0))
		return -1;
	e.tokenizer = (train ? train : test)->tokenizer;
	end = e.tokenizer ? tokenizer_end_of_text(e.tokenizer) : NULL;
	e.corpus = (struct corpus_params){ .fields = params->fields,
					   .separator = end ? end : "\n\n",
					   .raw = params->raw,
					   .keep_accents = e.tokenizer && params->exact_tokens,
					   .bytes = params->unit == UNIT_BYTE,
					   .plain = params->plain };
	status = encode_splits(&e, train, test, err);
	free(e.alphabet.numbers);
	buf_release(&e.stream.pending);
	token_list_release(&e.list);
	buf_release(&e.tokens);
	buf_release(&e.notes);
	return status;
}

static int text_prepare(const void *params, const char *path, struct cache_file **out,
			struct error *err)
{
	const struct text_params *text = params;

	return arrow_file_prepare(out, path, text->paths, ARROW_TEXT, err);
}

extern const struct data_format format_text;

static int text_describe_stored(const void *params_of_format, struct dataset *out,
				struct error *err)
{
	const struct text_params *params = params_of_format;
	const struct json *schema = params->stored.schema;

	if (params->tokenizer && params->tokenizer[0]) {
		if (read_tokenizer(params, out, err) < 0)
			return -1;
	} else if (json_get(schema, "characters")) {
		struct alphabet alphabet = { 0 };

		alphabet_add_stored(&alphabet, json_get(schema, "characters"));
		alphabet_number(&alphabet);
		out->vocabulary = alphabet.count;
		out->words = name_units(&alphabet, params->unit);
		free(alphabet.numbers);
	} else { /* trained on token files: only the text has the characters */
		struct text_params copy = *params;

		return dataset_load(&(struct part){ &format_text.entry, &copy }, 0, out, NULL, err);
	}
	sequence_describe(&params->sequence, out);
	return 0;
}

const struct data_format format_text = {
	.entry = { .name = "text",
		   .summary = "plain text or JSON Lines for language modelling",
		   .options = text_options,
		   .params_size = sizeof(struct text_params) },
	.convert = text_convert,
	.prepare = text_prepare,
	.describe_stored = text_describe_stored,
	.stored_offset = offsetof(struct text_params, stored),
	.parsed = true,
};
