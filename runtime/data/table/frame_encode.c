/* Writes the rows of frames to the cache file, as the samples of datasets. */
#include "runtime/data/table/frame_encode.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/system/cache_file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/data.h"
#include "runtime/data/schema/cells.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/frame.h"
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
	/* [words + 1] for each word column, then for the texts: the schema's ID for each string ID
	 * of the rows, or VOCABULARY_NONE */
	uint32_t **ids;
	struct split_writer splits[SPLITS];
};

static bool is_in_pass(const struct encoder *encoder, const struct split_writer *split)
{
	return split->output->frame && split->output->frame->rows == encoder->rows;
}

/* Sets categories[schema.words] to the IDs of a row's categories in the schema. */
static void find_categories(uint32_t *categories, const struct encoder *encoder,
			    const struct row_block *block, size_t row)
{
	const struct schema_table *schema = encoder->encoding->schema;
	const double *field = row_field(block, schema->numbers + FIELD_CATEGORY) + row;

	for (size_t j = 0; j < schema->words; j++, field += block->stride)
		categories[j] = encoder->rows->kinds[j] == CELL_CATEGORY
					? encoder->ids[j][(uint32_t)*field]
					: VOCABULARY_NONE;
}

/* ARRAY_STARTS gets the end of each sparse row, counted from the start of the piece. */
static void encode_split(const struct encoder *encoder, const struct frame_output *output,
			 const struct row_block *block, struct buf *pieces)
{
	const struct schema_table *schema = encoder->encoding->schema;
	const double *labels = row_field(block, schema->numbers + FIELD_LABEL);
	const double *lengths = row_field(block, encoder->rows->store.fields - 1);
	double scale = schema->target_scale > 0 ? schema->target_scale : 1;
	SCOPED_FREE uint32_t *categories = xcalloc(schema->words, sizeof(*categories));
	struct cells cells = { .stride = block->stride,
			       .categories = categories,
			       .words = block->words };
	bool sparse = schema->words > 0;
	size_t count = 0, *ends;
	float *targets;

	for (size_t a = 0; a < ARRAYS; a++)
		pieces[a].length = 0;
	targets = (void *)buf_reserve(&pieces[ARRAY_TARGETS], block->count * sizeof(*targets));
	ends = (void *)buf_reserve(&pieces[ARRAY_STARTS], block->count * sizeof(*ends));
	for (size_t row = 0; row < block->count; row++, cells.words += cells.word_count) {
		if (sparse)
			cells.word_count = (size_t)lengths[row];
		if (!row_is_member(output->frame->members, block->first + row))
			continue;
		cells.numbers = block->values + row;
		if (sparse)
			find_categories(categories, encoder, block, row);
		cells_encode(&cells, schema, &pieces[ARRAY_INDICES], &pieces[ARRAY_VALUES]);
		if (sparse)
			ends[count] = pieces[ARRAY_VALUES].length / sizeof(float);
		targets[count++] = output->classes
					   ? output->classes[(uint32_t)labels[row]]
					   : (float)((labels[row] - schema->target_shift) / scale);
	}
	pieces[ARRAY_TARGETS].length = count * sizeof(*targets);
	pieces[ARRAY_STARTS].length = sparse ? count * sizeof(*ends) : 0;
}

static void encode_block(void *arg, const struct row_block *block, size_t thread)
{
	struct encoder *encoder = arg;
	const uint32_t *word_ids = encoder->ids[encoder->encoding->schema->words];

	for (size_t i = 0; i < block->word_count; i++)
		block->words[i] = word_ids[block->words[i]];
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

/* The slot after the last is that of the texts. */
static uint32_t *map_strings(const struct vocabulary *found, const struct schema_table *schema,
			     size_t slot)
{
	uint32_t *ids = xcalloc(found->count, sizeof(*ids));

	for (size_t i = 0; i < found->count; i++)
		ids[i] = slot < schema->words
				 ? schema_table_category(schema, slot, found->words[i].text)
				 : vocabulary_find(&schema->texts, found->words[i].text,
						   found->words[i].length);
	return ids;
}

/* Encodes all splits that consist of these rows, and frees their scratch space. */
static int encode_rows(struct encoder *encoder, const struct frame_rows *rows, struct error *err)
{
	const struct schema_table *schema = encoder->encoding->schema;
	const struct vocabulary *strings = rows->strings + FIELD_CATEGORY;
	size_t words = schema->words;
	struct row_scan scan = { .fields = rows->store.fields,
				 .words = true,
				 .prepare = encode_block,
				 .visit = write_block,
				 .arg = encoder };
	int status;

	encoder->rows = rows;
	encoder->ids = xcalloc(words + 1, sizeof(*encoder->ids));
	for (size_t j = 0; j <= words; j++)
		encoder->ids[j] = map_strings(&strings[j], schema, j);
	status = row_store_scan(&rows->store, &scan, err);
	for (size_t j = 0; j <= words; j++)
		free(encoder->ids[j]);
	free(encoder->ids);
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
	out->shape = (struct shape){ .dim = { schema_table_inputs(encoding->schema) }, .rank = 1 };
	out->labels = 1;
	out->classes = targets_class_count(encoding->targets);
	out->target_shift = encoding->schema->target_shift;
	out->target_scale = encoding->schema->target_scale;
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
