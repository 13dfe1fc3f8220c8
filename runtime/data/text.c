/* Plain text, tokenised by character (or by byte). Several files are one text. The vocabulary is
 * the sorted distinct characters of the training text, whose end may be held out for evaluation. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/system/decode.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/sequence.h"
#include "runtime/data/table/stored.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/text_file.h"
#include "runtime/data/text/tokenizer.h"

enum { CODE_POINTS = 0x110000 };
enum unit { UNIT_CHARACTER, UNIT_BYTE };

static const char *const units[] = { "character", "byte", NULL };

struct text_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	int unit;
	bool raw;
	char *tokenizer;
	struct sequence_params sequence;
	struct stored stored;
};

static const struct opt text_options[] = {
	{ "train", OPT_PATHS, offsetof(struct text_params, paths[DATA_TRAIN]), NULL,
	  "training text, optionally gzipped" },
	{ "test", OPT_PATHS, offsetof(struct text_params, paths[DATA_TEST]), "",
	  "text held out for evaluation" },
	{ "test_share", OPT_REAL, offsetof(struct text_params, test_share), "0",
	  "fraction at the end of the training text to hold out for evaluation, if there is no "
	  "test file",
	  .min = 0, .max = 0.9 },
	{ "unit", OPT_CHOICE, offsetof(struct text_params, unit), "character",
	  "token type: UTF-8 character or byte", .choices = units },
	{ "raw", OPT_BOOL, offsetof(struct text_params, raw), "no",
	  "keep byte order marks and Windows line endings as characters", .was = "yes" },
	TOKENIZER_OPTION(text_params, tokenizer),
	SEQUENCE_OPTIONS(text_params, sequence),
	{ 0 }
};

/* One file, and its tokens. */
struct text {
	const char *path;
	struct mapped file;
	int unit;
	size_t count; /* tokens */
};

/* All files of a part, in order. Zeroed is valid and empty. */
struct texts {
	struct text *items;
	size_t count;
	size_t tokens;
};

/* Reads the token at *at and moves behind it. The text is valid. */
static uint32_t next_unit(const struct text *text, size_t *at)
{
	uint32_t unit = text->file.bytes[*at];

	if (text->unit == UNIT_BYTE || unit < 0x80)
		++*at;
	else
		*at += utf8_next(text->file.bytes + *at, text->file.length - *at, &unit);
	return unit;
}

static int check_text(struct text *text, struct error *err)
{
	const uint8_t *bytes = text->file.bytes;
	size_t length = text->file.length, line = 1;
	uint32_t unit;

	if (length == 0)
		return error_set(err, "'%s' is empty", text->path);
	for (size_t at = 0, step; at < length; at += step, text->count++) {
		step = text->unit == UNIT_BYTE ? 1 : utf8_next(bytes + at, length - at, &unit);
		if (bytes[at] == '\0')
			return error_set(err, "'%s' is not a text file: byte %zu is NUL",
					 text->path, at + 1);
		if (step == 0)
			return error_set(err,
					 "%s:%zu: invalid UTF-8 at byte %zu of the file; to train "
					 "on raw bytes, set data.unit to byte",
					 text->path, line, at + 1);
		line += bytes[at] == '\n';
	}
	return 0;
}

/* UTF-8 without byte order mark, with \n as line ends and with composed accents. */
static bool is_clean(const struct text *text)
{
	const uint8_t *bytes = text->file.bytes;
	size_t length = text->file.length, step;
	uint32_t unit;

	if (length >= 3 && memcmp(bytes, "\xef\xbb\xbf", 3) == 0)
		return false;
	for (size_t at = 0; at < length; at += step) {
		step = utf8_next(bytes + at, length - at, &unit);
		if (step == 0 || unit == '\0' || unit == '\r' || (unit >= 0x300 && unit < 0x370))
			return false;
	}
	return true;
}

static int clean(struct text *text, struct error *err)
{
	struct buf copy = { 0 };

	buf_add(&copy, text->file.bytes, text->file.length);
	mapped_release(&text->file);
	if (decode_text(&copy, text->path, err) < 0) {
		text_file_check_binary(copy.data, copy.length, text->path,
				       err); /* a better reason */
		buf_release(&copy);
		return -1;
	}
	decode_lines(&copy);
	spelling_compose(&copy);
	text->file = mapped_own(copy.data, copy.length);
	return 0;
}

static int text_open(struct text *text, const struct text_params *params, const char *path,
		     struct error *err)
{
	bool raw = params->raw || params->unit == UNIT_BYTE;

	*text = (struct text){ .path = path, .unit = params->unit };
	if (mapped_open(&text->file, text->path, err) < 0 ||
	    (!raw && !is_clean(text) && clean(text, err) < 0))
		return -1;
	if (check_text(text, err) == 0)
		return 0;
	mapped_release(&text->file);
	return -1;
}

/* `texts` is releasable after failure, too. */
static int open_texts(struct texts *texts, const struct text_params *params, enum data_part part,
		      struct error *err)
{
	const struct opt_texts *paths = &params->paths[part];

	texts->items = xcalloc(paths->count, sizeof(*texts->items));
	for (size_t i = 0; i < paths->count; i++) {
		if (text_open(&texts->items[i], params, paths->values[i], err) < 0)
			return -1;
		texts->count++;
		texts->tokens += texts->items[i].count;
	}
	return 0;
}

static void texts_release(struct texts *texts)
{
	for (size_t i = 0; i < texts->count; i++)
		mapped_release(&texts->items[i].file);
	free(texts->items);
	*texts = (struct texts){ 0 };
}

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

/* Uses the characters of `schema` if it has any, and otherwise those of the texts. */
static struct alphabet alphabet_of(const struct json *schema, const struct texts *texts)
{
	const struct json *stored = json_get(schema, "characters");
	struct alphabet alphabet = { 0 };

	for (size_t i = 0; i < json_size(stored); i++)
		if (json_count(json_at(stored, i), CODE_POINTS) < CODE_POINTS)
			alphabet_add(&alphabet, (uint32_t)json_count(json_at(stored, i), 0));
	for (size_t i = 0; !stored && i < texts->count; i++)
		for (size_t at = 0; at < texts->items[i].file.length;)
			alphabet_add(&alphabet, next_unit(&texts->items[i], &at));
	for (uint32_t unit = 0; unit < alphabet.limit; unit++)
		if (alphabet.numbers[unit])
			alphabet.numbers[unit] = (uint32_t)++alphabet.count;
	return alphabet;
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

static int refuse_unit(const struct text *text, size_t start, size_t end, struct error *err)
{
	const uint8_t *at = text->file.bytes + start;
	char name[16];
	size_t line = 1;

	for (size_t i = 0; i < start; i++)
		line += text->file.bytes[i] == '\n';
	if (*at < ' ' || *at == 0x7f || (*at >= 0x80 && text->unit == UNIT_BYTE))
		snprintf(name, sizeof(name), "character %u", (unsigned)*at);
	else
		snprintf(name, sizeof(name), "'%.*s'", (int)(end - start), (const char *)at);
	return error_set(err, "%s:%zu: %s does not occur in the training text", text->path, line,
			 name);
}

/* Encodes at most `count` characters from `first` on. Returns their end in `out`; NULL: an error.
 */
static uint8_t *text_encode(const struct text *text, const struct alphabet *alphabet, size_t first,
			    size_t count, size_t width, uint8_t *out, struct error *err)
{
	size_t at = 0;

	while (first-- > 0)
		next_unit(text, &at);
	for (; count > 0 && at < text->file.length; count--) {
		size_t start = at;
		uint32_t unit = next_unit(text, &at);
		uint32_t number = unit < alphabet->limit ? alphabet->numbers[unit] : 0;

		if (number == 0) {
			refuse_unit(text, start, at, err);
			return NULL;
		}
		number--;
		for (size_t byte = 0; byte < width; byte++)
			*out++ = (uint8_t)(number >> 8 * byte);
	}
	return out;
}

/* Encodes the characters [first, first + row->count) of all files. Caller frees row->start. */
static int encode_texts(const struct texts *texts, const struct alphabet *alphabet, size_t first,
			struct row *row, struct error *err)
{
	uint8_t *ids = xmalloc(row->count * row->width + 1), *next = ids;

	for (size_t i = 0; i < texts->count; i++) {
		const struct text *text = &texts->items[i];
		size_t left = row->count - (size_t)(next - ids) / row->width;

		if (first >= text->count) {
			first -= text->count;
			continue;
		}
		next = text_encode(text, alphabet, first, left, row->width, next, err);
		if (!next) {
			free(ids);
			return -1;
		}
		first = 0;
	}
	row->start = ids;
	return 0;
}

/* `texts`: the test part's own, or those of training. */
static int add_part(const struct text_params *params, enum data_part part,
		    const struct texts *train, const struct texts *texts, struct dataset *out,
		    struct error *err)
{
	struct alphabet alphabet = alphabet_of(params->stored.schema, train);
	size_t most = alphabet.count;
	size_t kept =
		texts == train ? (size_t)((double)texts->tokens * (1 - params->test_share)) : 0;
	struct row row = { .width = most <= 1 << 8    ? 1
				    : most <= 1 << 16 ? 2
						      : 4,
			   .count = part == DATA_TRAIN ? kept : texts->tokens - kept };
	int status = encode_texts(texts, &alphabet, part == DATA_TRAIN ? 0 : kept, &row, err);

	out->vocabulary = most;
	out->words = name_units(&alphabet, params->unit);
	out->schema = part == DATA_TRAIN ? text_schema(&alphabet, out) : NULL;
	free(alphabet.numbers);
	if (status == 0) {
		struct mapped memory =
			mapped_own((void *)(uintptr_t)row.start, row.count * row.width);

		status = sequence_add(&params->sequence, part, texts->items[0].path, &memory, &row,
				      out, err);
	}
	return status;
}

/* As add_part, with the tokens of a tokenizer. */
static int add_tokens(const struct text_params *params, enum data_part part,
		      const struct texts *texts, bool shared, struct dataset *out,
		      struct error *err)
{
	struct row row = { 0 };
	struct mapped memory;
	struct buf all = { 0 };
	size_t kept, count;

	if (sequence_name_tokens(params->tokenizer, params->stored.schema, out, err) < 0)
		return -1;
	out->schema = part == DATA_TRAIN ? sequence_schema(out) : NULL;
	row.width = tokenizer_width(out->tokenizer);
	for (size_t i = 0; i < texts->count; i++)
		tokenizer_encode(out->tokenizer, (const char *)texts->items[i].file.bytes,
				 texts->items[i].file.length, &all);
	count = all.length / row.width;
	kept = shared ? (size_t)((double)count * (1 - params->test_share)) : 0;
	row.start = (const uint8_t *)all.data + (part == DATA_TRAIN ? 0 : kept * row.width);
	row.count = part == DATA_TRAIN ? kept : count - kept;
	memory = mapped_own(all.data, all.length);
	return sequence_add(&params->sequence, part, texts->items[0].path, &memory, &row, out, err);
}

static bool stores_vocabulary(const struct text_params *params)
{
	return json_get(params->stored.schema, "characters") ||
	       (params->stored.schema && params->tokenizer && params->tokenizer[0]);
}

static int text_load(const void *params_of_format, enum data_part part, uint64_t seed,
		     struct dataset *out, struct error *err)
{
	const struct text_params *params = params_of_format;
	struct texts train = { 0 }, test = { 0 };
	bool other = part == DATA_TEST && params->paths[DATA_TEST].count;
	int status = 0;

	(void)seed;
	*out = (struct dataset){ 0 };
	if (part == DATA_TEST && !other && params->test_share == 0)
		return 0;
	if (!other || !stores_vocabulary(params))
		status = open_texts(&train, params, DATA_TRAIN, err);
	if (status == 0 && other)
		status = open_texts(&test, params, DATA_TEST, err);
	if (status == 0 && params->tokenizer && params->tokenizer[0])
		status = add_tokens(params, part, other ? &test : &train, !other, out, err);
	else if (status == 0)
		status = add_part(params, part, &train, other ? &test : &train, out, err);
	texts_release(&train);
	texts_release(&test);
	if (status < 0)
		dataset_release(out);
	return status;
}

static int text_describe_stored(const void *params_of_format, struct dataset *out,
				struct error *err)
{
	const struct text_params *params = params_of_format;
	const struct json *schema = params->stored.schema;

	if (params->tokenizer && params->tokenizer[0]) {
		if (sequence_name_tokens(params->tokenizer, schema, out, err) < 0)
			return -1;
	} else if (json_get(schema, "characters")) {
		struct alphabet alphabet = alphabet_of(schema, &(struct texts){ 0 });

		out->vocabulary = alphabet.count;
		out->words = name_units(&alphabet, params->unit);
		free(alphabet.numbers);
	} else { /* trained on token files: only the text has the characters */
		return text_load(params, DATA_TRAIN, 0, out, err);
	}
	sequence_describe(&params->sequence, out);
	return 0;
}

const struct data_format format_text = {
	.entry = { .name = "text",
		   .summary = "plain text for language modelling",
		   .options = text_options,
		   .params_size = sizeof(struct text_params) },
	.load = text_load,
	.describe_stored = text_describe_stored,
	.stored_offset = offsetof(struct text_params, stored),
	.parsed = true,
};
