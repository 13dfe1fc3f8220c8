/*
 * Tokenised text written by another program. llm.c's format has a header of 256 words of 32 bits
 * (magic, version, number of tokens, zeros), then the tokens, of 16 or 32 bits depending on the
 * magic; without a header the recipe gives the size. Several files are concatenated, but no sample
 * spans two.
 */
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/sequence.h"

enum { HEADER = 256 * 4, MAGIC_16 = 20240520, MAGIC_32 = 20240801 };
enum layout { LAYOUT_LLMC, LAYOUT_UINT16, LAYOUT_UINT32 };

static const char *const layouts[] = { "llmc", "uint16", "uint32", NULL };

struct tokens_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	struct sequence_params sequence;
	size_t vocabulary;
	char *tokenizer;
	int layout;
	struct stored_schema stored;
};

static const struct opt tokens_options[] = {
	{ "train", OPT_PATHS, offsetof(struct tokens_params, paths[DATA_TRAIN]), NULL,
	  "training tokens, optionally compressed" },
	{ "test", OPT_PATHS, offsetof(struct tokens_params, paths[DATA_TEST]), "",
	  "tokens held out for evaluation" },
	{ "test_share", OPT_REAL, offsetof(struct tokens_params, test_share), "0",
	  "fraction at the end of the training tokens to hold out for evaluation, if there is no "
	  "test file",
	  .min = 0, .max = 0.9 },
	{ "layout", OPT_CHOICE, offsetof(struct tokens_params, layout), "llmc",
	  "file layout; llmc: with llm.c's header; others: raw little-endian integers",
	  .choices = layouts },
	SEQUENCE_OPTIONS(tokens_params, sequence),
	{ "vocabulary", OPT_COUNT, offsetof(struct tokens_params, vocabulary), "0",
	  "vocabulary size; 0: the largest training token plus one", .min = 0, .max = MOST_TOKENS },
	TOKENIZER_OPTION(tokens_params, tokenizer),
	{ 0 }
};

static int tokens_read_header(const char *path, const struct mapped *file, struct row *row,
			      struct error *err)
{
	struct wire wire = wire_reader(file->bytes, file->length < HEADER ? 0 : HEADER);
	uint32_t magic = wire_get_u32(&wire), version = wire_get_u32(&wire);
	uint32_t count = wire_get_u32(&wire);

	if (magic != MAGIC_16 && magic != MAGIC_32)
		return error_file(err, path,
				  "is not an llm.c token file; for raw tokens without a "
				  "header, set data.layout to uint16 or uint32");
	if (version != (magic == MAGIC_16 ? 1 : 7))
		return error_file(err, path, "has unsupported format version %u", version);
	row->width = magic == MAGIC_16 ? 2 : 4;
	row->start = file->bytes + HEADER;
	row->count = (file->length - HEADER) / row->width;
	if (row->count != count || (file->length - HEADER) % row->width)
		return error_file(err, path, "%s: its header declares %u tokens, but it has %zu",
				  row->count < count ? "is truncated" : "has extra bytes", count,
				  row->count);
	return 0;
}

/* Release `file` even after a failure. */
static int open_row(const struct tokens_params *params, const char *path, struct mapped *file,
		    struct row *row, struct error *err)
{
	if (mapped_open(file, path, err) < 0)
		return -1;
	if (params->layout == LAYOUT_LLMC)
		return tokens_read_header(path, file, row, err);
	row->width = params->layout == LAYOUT_UINT16 ? 2 : 4;
	row->start = file->bytes;
	row->count = file->length / row->width;
	if (file->length % row->width)
		return error_file(err, path,
				  "is truncated: its size of %zu bytes is not a multiple of "
				  "the token size",
				  file->length);
	return 0;
}

/* Returns 0 if the training files determine the size. */
static size_t known_vocabulary(const struct tokens_params *params)
{
	return json_get_count(params->stored.schema, "vocabulary", params->vocabulary);
}

/* Counted in the training files. */
static int count_vocabulary(const struct tokens_params *params, size_t *vocabulary,
			    struct error *err)
{
	const struct opt_texts *paths = &params->paths[DATA_TRAIN];

	*vocabulary = known_vocabulary(params);
	for (size_t i = 0; known_vocabulary(params) == 0 && i < paths->count; i++) {
		SCOPED(mapped_release) struct mapped file = { 0 };
		struct row row;
		size_t needed;

		if (open_row(params, paths->values[i], &file, &row, err) < 0)
			return -1;
		needed = (size_t)row_largest(&row) + 1;
		*vocabulary = needed > *vocabulary ? needed : *vocabulary;
		if (needed > MOST_TOKENS && row_check(&row, MOST_TOKENS, paths->values[i], err) < 0)
			return -1;
	}
	return 0;
}

/* Finds how many tokens are left for training. */
static int count_kept(const struct tokens_params *params, size_t *kept, struct error *err)
{
	const struct opt_texts *paths = &params->paths[DATA_TRAIN];
	size_t total = 0;

	for (size_t i = 0; params->test_share > 0 && i < paths->count; i++) {
		SCOPED(mapped_release) struct mapped file = { 0 };
		struct row row;

		if (open_row(params, paths->values[i], &file, &row, err) < 0)
			return -1;
		total += row.count;
	}
	*kept = params->test_share > 0 ? (size_t)((double)total * (1 - params->test_share))
				       : SIZE_MAX;
	return 0;
}

/* Leaves what a row has of the part. `kept`: tokens for training from this row on. */
static void tokens_cut(struct row *row, size_t kept, enum data_part part)
{
	size_t cut = kept < row->count ? kept : row->count;

	if (part == DATA_TEST)
		row->start += cut * row->width;
	row->count = part == DATA_TEST ? row->count - cut : cut;
}

/* Adds the rows of `paths`; `kept`: as tokens_cut; 0 for a test part of its own. */
static int add_rows(const struct tokens_params *params, const struct opt_texts *paths, size_t kept,
		    enum data_part part, struct dataset *out, struct error *err)
{
	/* from these files */
	bool counted = paths == &params->paths[DATA_TRAIN] && known_vocabulary(params) == 0;

	for (size_t i = 0; i < paths->count; i++) {
		const char *path = paths->values[i];
		SCOPED(mapped_release) struct mapped file = { 0 };
		struct row row;
		size_t all;

		if (open_row(params, path, &file, &row, err) < 0)
			return -1;
		all = row.count;
		tokens_cut(&row, kept, part);
		kept -= all < kept ? all : kept;
		if (row.count < all && row.count <= params->sequence.length)
			continue; /* the rest of a file may be too short */
		if (sequence_add(&params->sequence, part, path, &file, &row, out, err) < 0 ||
		    (!counted && row_check(&row, out->vocabulary, path, err) < 0))
			return -1;
	}
	return out->count
		       ? 0
		       : error_set(err,
				   "the train/test split leaves too few tokens for the context "
				   "length of %zu; adjust data.test_share or reduce data.context",
				   params->sequence.length);
}

static int tokens_load(const void *params_of_format, enum data_part part, uint64_t seed,
		       struct dataset *out, struct error *err)
{
	const struct tokens_params *params = params_of_format;
	bool inside = params->test_share > 0 && params->paths[part].count == 0;
	const struct opt_texts *paths = &params->paths[inside ? DATA_TRAIN : part];
	size_t kept = 0;

	(void)seed;
	if (paths->count == 0)
		return 0;
	if (count_vocabulary(params, &out->vocabulary, err) < 0 ||
	    sequence_name_tokens(params->tokenizer, params->stored.schema, out, err) < 0 ||
	    (paths != &params->paths[DATA_TEST] && count_kept(params, &kept, err) < 0) ||
	    add_rows(params, paths, kept, part, out, err) < 0)
		return -1;
	out->schema = part == DATA_TRAIN ? sequence_schema(out) : NULL;
	dataset_forget(out);
	return 0;
}

static int tokens_describe_stored(const void *params_of_format, struct dataset *out,
				  struct error *err)
{
	const struct tokens_params *params = params_of_format;

	out->vocabulary = known_vocabulary(params);
	if (sequence_name_tokens(params->tokenizer, params->stored.schema, out, err) < 0)
		return -1;
	sequence_describe(&params->sequence, out);
	return 0;
}

const struct data_format format_tokens = {
	.entry = { .name = "tokens",
		   .summary = "tokenised text, in llm.c's format or as raw integers",
		   .options = tokens_options,
		   .params_size = sizeof(struct tokens_params) },
	.load = tokens_load,
	.describe_stored = tokens_describe_stored,
	.stored_offset = offsetof(struct tokens_params, stored),
};
