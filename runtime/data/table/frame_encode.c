/* Writes the rows of frames to the cache file, as the samples of datasets. */
#include "runtime/data/table/frame_encode.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "lib/system/cache_file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/data.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_rows.h"
#include "runtime/data/table/targets.h"

enum { SPLITS = 2, ALIGNMENT = 64 };
/* The values are those of dense or of sparse samples. */
enum array { ARRAY_TARGETS, ARRAY_STARTS, ARRAY_INDICES, ARRAY_VALUES, ARRAYS };

struct split_writer {
	const struct frame_output *output;
	uint64_t start[ARRAYS], end[ARRAYS]; /* offsets of the bytes written so far */
	size_t values;			     /* sparse values written so far */
	struct buf pieces[ROW_THREADS][ARRAYS];
};

struct encoder {
	const struct frame_encoding *encoding;
	struct spool *file;
	const struct frame_rows *rows; /* of the current pass */
	/* [words + 1] for each word column, then for the texts: the feature of each string ID, or
	 * VOCABULARY_NONE */
	uint32_t **features;
	struct split_writer splits[SPLITS];
};

static bool is_in_pass(const struct encoder *encoder, const struct split_writer *split)
{
	return split->output->frame && split->output->frame->rows == encoder->rows;
}

/* Imputes and standardises in place. */
static void scale_numbers(const struct frame *train, const struct row_block *block)
{
	for (size_t k = 0; k < train->numbers; k++) {
		double *x = row_field(block, k), mean = train->mean[k];
		double shift = train->deviation ? mean : 0;
		double deviation = train->deviation ? train->deviation[k] : 1;

		for (size_t i = 0; i < block->count; i++)
			x[i] = ((isnan(x[i]) ? mean : x[i]) - shift) / deviation;
	}
}

static void *extend(struct buf *piece, size_t bytes)
{
	char *start = buf_reserve(piece, bytes);

	piece->length += bytes;
	return start;
}

static void put_dense(struct buf *pieces, const struct row_block *block, size_t row, size_t numbers)
{
	float *value = extend(&pieces[ARRAY_VALUES], numbers * sizeof(*value));

	for (size_t k = 0; k < numbers; k++)
		value[k] = (float)row_field(block, k)[row];
}

/* Adds the end of the row, counted from the start of the piece, to ARRAY_STARTS. */
static void put_sparse(struct buf *pieces, const struct encoder *encoder,
		       const struct row_block *block, size_t row, const uint32_t *ids)
{
	const struct frame *train = encoder->encoding->train;
	size_t numbers = train->numbers, words = train->words, used = 0, plain;
	size_t length = (size_t)row_field(block, numbers + FIELD_CATEGORY + words)[row];
	size_t most = numbers + words + length;
	uint32_t *index = (void *)buf_reserve(&pieces[ARRAY_INDICES], most * sizeof(*index));
	float *value = (void *)buf_reserve(&pieces[ARRAY_VALUES], most * sizeof(*value));

	for (size_t k = 0; k < numbers; k++) {
		index[used] = (uint32_t)k;
		value[used] = (float)row_field(block, k)[row];
		used += value[used] != 0;
	}
	for (size_t j = 0; j < words; j++) {
		double id = row_field(block, numbers + FIELD_CATEGORY + j)[row];

		if (encoder->rows->kinds[j] != CELL_CATEGORY)
			continue;
		index[used] = encoder->features[j][(uint32_t)id];
		value[used] = 1;
		used += index[used] != VOCABULARY_NONE;
	}
	plain = used;
	for (size_t i = 0; i < length; i++) {
		index[used] = encoder->features[words][ids[i]];
		used += index[used] != VOCABULARY_NONE;
	}
	if (used > plain)
		used = plain + cells_count_words(index + plain, value + plain, used - plain);
	pieces[ARRAY_INDICES].length += used * sizeof(*index);
	pieces[ARRAY_VALUES].length += used * sizeof(*value);
	*(size_t *)extend(&pieces[ARRAY_STARTS], sizeof(size_t)) =
		pieces[ARRAY_VALUES].length / sizeof(*value);
}

static void encode_split(const struct encoder *encoder, const struct frame_output *output,
			 const struct row_block *block, struct buf *pieces)
{
	const struct targets *targets = encoder->encoding->targets;
	const struct frame *frame = output->frame;
	const double *labels = row_field(block, frame->numbers + FIELD_LABEL);
	const double *lengths = row_field(block, frame->rows->store.fields - 1);
	const uint32_t *ids = block->words;
	double scale = targets->scale > 0 ? targets->scale : 1;

	for (size_t a = 0; a < ARRAYS; a++)
		pieces[a].length = 0;
	for (size_t row = 0; row < block->count; ids += (size_t)lengths[row++]) {
		if (!row_is_member(frame->members, block->first + row))
			continue;
		*(float *)extend(&pieces[ARRAY_TARGETS], sizeof(float)) =
			targets->regress ? (float)((labels[row] - targets->shift) / scale)
					 : output->classes[(uint32_t)labels[row]];
		if (frame->words)
			put_sparse(pieces, encoder, block, row, ids);
		else
			put_dense(pieces, block, row, frame->numbers);
	}
}

static void encode_block(void *arg, const struct row_block *block, size_t thread)
{
	struct encoder *encoder = arg;

	scale_numbers(encoder->encoding->train, block);
	for (struct split_writer *split = encoder->splits; split < encoder->splits + SPLITS;
	     split++)
		if (is_in_pass(encoder, split))
			encode_split(encoder, split->output, block, split->pieces[thread]);
}

static int write_pieces(struct split_writer *split, struct buf *pieces, struct spool *file,
			struct error *err)
{
	size_t *ends = (void *)pieces[ARRAY_STARTS].data;

	for (size_t i = 0; i < pieces[ARRAY_STARTS].length / sizeof(*ends); i++)
		ends[i] += split->values;
	split->values += pieces[ARRAY_INDICES].length / sizeof(uint32_t);
	for (size_t a = 0; a < ARRAYS; a++) {
		if (pieces[a].length &&
		    spool_write(file, split->end[a], pieces[a].data, pieces[a].length, err) < 0)
			return -1;
		split->end[a] += pieces[a].length;
	}
	return 0;
}

static int write_block(void *arg, const struct row_block *block, size_t thread, struct error *err)
{
	struct encoder *encoder = arg;

	(void)block;
	for (struct split_writer *split = encoder->splits; split < encoder->splits + SPLITS;
	     split++)
		if (is_in_pass(encoder, split) &&
		    write_pieces(split, split->pieces[thread], encoder->file, err) < 0)
			return -1;
	return 0;
}

static uint32_t *map_strings(const struct vocabulary *found, const struct vocabulary *known,
			     size_t first)
{
	uint32_t *features = xcalloc(found->count, sizeof(*features));

	for (size_t id = 0; id < found->count; id++) {
		features[id] =
			vocabulary_find(known, found->words[id].text, found->words[id].length);
		if (features[id] != VOCABULARY_NONE)
			features[id] += (uint32_t)first;
	}
	return features;
}

/* Encodes all splits that consist of these rows, and frees their scratch space. */
static int encode_rows(struct encoder *encoder, const struct frame_rows *rows, struct error *err)
{
	const struct cells_code *code = encoder->encoding->code;
	const struct vocabulary *strings = rows->strings + FIELD_CATEGORY;
	size_t words = encoder->encoding->train->words;
	struct row_scan scan = { .fields = rows->store.fields,
				 .words = true,
				 .prepare = encode_block,
				 .visit = write_block,
				 .arg = encoder };
	int status;

	encoder->rows = rows;
	encoder->features = xcalloc(words + 1, sizeof(*encoder->features));
	for (size_t j = 0; j < words; j++)
		encoder->features[j] =
			map_strings(&strings[j], &code->categories[j], code->first[j]);
	encoder->features[words] =
		map_strings(&strings[words], &code->texts, code->columns - code->texts.count);
	status = row_store_scan(&rows->store, &scan, err);
	for (size_t j = 0; j <= words; j++)
		free(encoder->features[j]);
	free(encoder->features);
	return status < 0 ? -1 : spool_resize(rows->store.spool, 0, err);
}

/* Places the arrays of a split from *length on. Sparse arrays get space for the most values that
 * the rows can have. */
static int place_arrays(struct split_writer *split, uint64_t *length, struct error *err)
{
	const struct frame *frame = split->output->frame;
	const struct vocabulary *words = &frame->rows->strings[frame->rows->string_count - 1];
	uint64_t rows = frame->count, values = rows * (frame->numbers + frame->words);
	uint64_t bytes[ARRAYS] = { [ARRAY_TARGETS] = rows * sizeof(float) };

	if (words->count && frame_count_words(frame, err) < 0)
		return -1;
	for (size_t id = 0; id < words->count; id++)
		values += words->words[id].times;
	bytes[ARRAY_VALUES] = values * sizeof(float);
	if (frame->words) {
		bytes[ARRAY_STARTS] = (rows + 1) * sizeof(size_t);
		bytes[ARRAY_INDICES] = values * sizeof(uint32_t);
	}
	for (size_t a = 0; a < ARRAYS; a++) {
		split->start[a] = split->end[a] = *length;
		*length += slice_round_up(bytes[a], ALIGNMENT);
	}
	split->end[ARRAY_STARTS] += sizeof(size_t); /* the first row starts at 0 */
	return 0;
}

static void describe_split(const struct split_writer *split, const struct frame_encoding *encoding,
			   char *file)
{
	const struct frame *frame = split->output->frame;
	struct dataset *out = split->output->out;

	out->count = frame->count;
	out->shape =
		(struct shape){ .dim = { frame->words ? encoding->code->columns : frame->numbers },
				.rank = 1 };
	out->labels = 1;
	out->classes = targets_class_count(encoding->targets);
	out->target_shift = encoding->targets->shift;
	out->target_scale = encoding->targets->scale;
	out->targets = (void *)(file + split->start[ARRAY_TARGETS]);
	if (frame->words)
		out->sparse = (struct sparse_rows){ (void *)(file + split->start[ARRAY_STARTS]),
						    (void *)(file + split->start[ARRAY_INDICES]),
						    (void *)(file + split->start[ARRAY_VALUES]) };
	else
		out->floats = (void *)(file + split->start[ARRAY_VALUES]);
}

static int encode_splits(struct encoder *encoder, struct error *err)
{
	struct cache_writer *writer = NULL;
	uint64_t length = 0, scratch = 0;
	const struct frame_rows *rows[SPLITS] = { 0 };

	for (size_t i = 0; i < SPLITS; i++) {
		const struct frame *frame = encoder->splits[i].output->frame;

		if (!frame)
			continue;
		if (place_arrays(&encoder->splits[i], &length, err) < 0)
			return -1;
		if (frame->rows == rows[0])
			continue;
		rows[i] = frame->rows;
		writer = rows[i]->store.conversion->writer;
		scratch += spool_length(rows[i]->store.spool);
	}
	encoder->file = cache_output(writer);
	if (cache_expect(writer, scratch + length, err) < 0 ||
	    spool_resize(encoder->file, length, err) < 0)
		return -1;
	for (size_t i = 0; i < SPLITS; i++)
		if (rows[i] && encode_rows(encoder, rows[i], err) < 0)
			return -1;
	return 0;
}

int frame_encode(const struct frame_encoding *encoding, struct error *err)
{
	struct encoder encoder = { .encoding = encoding,
				   .splits = { { .output = &encoding->splits[0] },
					       { .output = &encoding->splits[1] } } };
	char *file = encode_splits(&encoder, err) < 0 ? NULL : spool_map(encoder.file, err);

	for (struct split_writer *split = encoder.splits; split < encoder.splits + SPLITS;
	     split++) {
		if (file && split->output->frame)
			describe_split(split, encoding, file);
		for (size_t i = 0; i < ROW_THREADS * ARRAYS; i++)
			buf_release(&split->pieces[i / ARRAYS][i % ARRAYS]);
	}
	return file ? 0 : -1;
}
