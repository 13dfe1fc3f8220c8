/* Streams the records of a table in bounded memory. All commands read tables through it. */
#include "runtime/data/table/syntax/table_reader.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "runtime/data/table/syntax/boundary.h"
#include "runtime/data/table/syntax/json_table.h"
#include "runtime/data/table/syntax/layout_detect.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/typed_table.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/text_stream.h"

enum {
	LEAST_SLICE = 1 << 16, /* bytes that are worth a thread */
	HEAD_LINES = 256,      /* read before detecting the layout, up to HEAD_BYTES */
	HEAD_BYTES = 16 << 20,
	PIECES = 256,	/* most pieces of a sample */
	PIECE_ROWS = 8, /* fewest rows in a piece, on average */
};

static const struct table_syntax *const syntaxes[] = { &typed_table_syntax, &json_table_syntax };

/* Pieces of a large file. The first is the start of the data. */
struct sample {
	size_t count, next; /* count 0: the whole file is read */
	size_t length;	    /* of a piece, in bytes */
};

struct table_reader {
	struct text_stream stream;
	struct cache_file *converted; /* read in place of a Parquet or Arrow file; may be NULL */
	char *source;		      /* path of that file */
	uint64_t source_bytes;
	struct table_layout layout;
	struct buf text; /* decoded; consumed up to `offset`, which is the start of a record */
	size_t offset;
	size_t lines;	 /* before `offset` */
	bool live;	 /* a pipe whose rows are answered as they arrive */
	size_t returned; /* bytes of text in all slices so far */
	struct sample sample;
	double total, done, decoded; /* bytes in the file, bytes read, and their length as text */
	size_t counted_rows, counted_bytes;
	struct table_slice head;    /* holds layout.first */
	struct table_slice current; /* of table_reader_record */
	struct table_tally events[TABLE_EVENTS];
	struct column_text new_key;
	bool reported[TABLE_EVENTS], encoding_reported;
};

static size_t unread(const struct table_reader *reader)
{
	return reader->text.length - reader->offset;
}

static int read_text(struct table_reader *reader, struct error *err)
{
	size_t before;
	int got;

	buf_consume(&reader->text, reader->offset);
	reader->offset = 0;
	before = reader->text.length;
	got = text_stream_read(&reader->stream, &reader->text, err);
	reader->decoded += (double)(reader->text.length - before);
	input_progress(reader->stream.input, &reader->done, &reader->total);
	return got < 0 ? -1 : 0;
}

static int check_record_length(const struct table_reader *reader, struct error *err)
{
	if (unread(reader) <= TEXT_STREAM_LINE)
		return 0;
	error_set(err,
		  "the row is longer than the limit of %d MiB; check for an "
		  "unterminated quote, or set data.quote: no",
		  TEXT_STREAM_LINE >> 20);
	return error_prefix_line(err, reader->layout.name, reader->lines + 1);
}

/* Returns 1, 0 if the text has no record yet, or -1. */
static int detect_layout(struct table_reader *reader, struct buf *notes, struct error *err)
{
	struct table_layout *layout = &reader->layout;
	const struct buf *text = &reader->text;

	for (size_t i = 0; i < ARRAY_SIZE(syntaxes); i++) {
		if (!syntaxes[i]->matches(text->data))
			continue;
		layout->syntax = syntaxes[i];
		layout->delimiter = '\0';
		layout->comments = false;
		if (layout->syntax->look(layout, text->data, text->length, notes, err) < 0)
			return -1;
		if (layout->width > TABLE_COLUMNS)
			return error_file(err, layout->name, "has more than %d columns",
					  TABLE_COLUMNS);
		return 1;
	}
	if ((layout->params->version >= 5 ||
	     signature_of(text->data, text->length)->kind != FILE_ARFF) &&
	    signature_check(text->data, text->length, false, layout->name, err) < 0)
		return -1;
	return layout_detect(layout, text, reader->stream.ended, &reader->offset, notes, err);
}

static int check_fields(const struct table_layout *layout, struct error *err)
{
	const struct table_params *params = layout->params;

	if (!params->fields.count || layout->model || params->train ||
	    layout->syntax == &json_table_syntax)
		return 0;
	return error_file(err, layout->name,
			  "is not JSON Lines, so data.fields does not apply; use data.omit");
}

static int read_layout(struct table_reader *reader, struct buf *notes, struct error *err)
{
	int got = 0;

	while (got == 0) {
		if (reader->stream.ended)
			return error_file(err, reader->layout.name, "is empty");
		reader->offset = 0;
		if (check_record_length(reader, err) < 0 || read_text(reader, err) < 0)
			return -1;
		reader->live = reader->layout.model && reader->total == 0;
		if (reader->live || reader->stream.ended || reader->text.length >= HEAD_BYTES ||
		    (reader->stream.lines >= HEAD_LINES && reader->text.length >= TABLE_SLICE / 2))
			got = detect_layout(reader, notes, err);
	}
	reader->lines = text_stream_count_lines(reader->text.data, reader->offset);
	reader->offset += reader->layout.preamble;
	return got;
}

/* Returns the length of the whole records in about the next `wanted` bytes; 0: none has arrived. */
static size_t whole_records(const struct table_reader *reader, size_t wanted)
{
	const char *start = reader->text.data + reader->offset;
	size_t length = 0, left = unread(reader);

	for (; length == 0 && wanted < left; wanted *= 2)
		length = (size_t)(boundary_last(&reader->layout, start, start + wanted) - start);
	if (length > 0)
		return length;
	return reader->stream.ended
		       ? left
		       : (size_t)(boundary_last(&reader->layout, start, start + left) - start);
}

static int open_stream(struct table_reader *reader, const char *path, enum arrow_form form,
		       struct error *err)
{
	if (strcmp(path, "-") != 0 && arrow_file_open(&reader->converted, path, form, err) < 0)
		return -1;
	if (!reader->converted)
		return text_stream_open(&reader->stream, path, err);
	reader->source = xstrdup(path);
	if (file_size(&reader->source_bytes, path, err) < 0)
		return -1;
	return text_stream_open(&reader->stream, reader->converted->path, err);
}

static int open_reader(struct table_reader **out, const char *path, enum arrow_form form,
		       struct table_layout layout, struct buf *notes, struct error *err)
{
	struct table_reader *reader = xcalloc(1, sizeof(*reader));
	int status = open_stream(reader, path, form, err);

	*out = NULL;
	if (status == 0) {
		reader->stream.markup = true;
		reader->stream.compose = layout.params->version > 1;
		layout.name = reader->source ? reader->source : text_stream_name(&reader->stream);
		reader->layout = layout;
		buf_add(&reader->text, "", 0);
		status = read_layout(reader, notes, err);
	}
	if (status < 0 || check_fields(&reader->layout, err) < 0) {
		table_reader_close(reader);
		return -1;
	}
	table_slice_fill(&reader->head, &reader->layout, reader->text.data + reader->offset,
			 whole_records(reader, HEAD_BYTES), reader->lines);
	table_slice_first(&reader->head, &reader->layout);
	if (notes && !layout.model)
		typed_table_notes(&reader->layout, notes);
	*out = reader;
	return 0;
}

int table_reader_open(struct table_reader **out, const char *path,
		      const struct table_params *params, const struct schema_table *model,
		      struct buf *notes, struct error *err)
{
	return open_reader(out, path, ARROW_TABLE,
			   (struct table_layout){ .params = params, .model = model }, notes, err);
}

const struct table_layout *table_reader_layout(const struct table_reader *reader)
{
	return &reader->layout;
}

bool table_reader_is_empty(const struct table_reader *reader)
{
	return reader->stream.ended && unread(reader) == 0;
}

/* Mean length of the rows counted so far, or else of the first rows; 0: unknown. */
static double row_bytes(const struct table_reader *reader)
{
	const struct table_slice *head = &reader->head;

	if (reader->counted_rows)
		return (double)reader->counted_bytes / (double)reader->counted_rows;
	return head->rows ? (double)(head->reader.next - head->text.data) / (double)head->rows : 0;
}

void table_reader_sample(struct table_reader *reader, size_t bytes)
{
	size_t least = (size_t)(PIECE_ROWS * row_bytes(reader)) + 1;
	size_t length = bytes / PIECES > least ? bytes / PIECES : least;
	struct sample pieces = { .count = bytes / length + 2, .length = length };

	if (!text_stream_can_seek(&reader->stream))
		reader->sample = (struct sample){ .count = 1, .length = bytes ? bytes : 1 };
	else if (reader->total > 2 * (double)pieces.count * (double)length)
		reader->sample = pieces;
}

int table_reader_open_sample(struct table_reader **out, const char *path,
			     const struct table_params *params, size_t bytes, struct buf *notes,
			     struct error *err)
{
	if (open_reader(out, path, arrow_sample_form(bytes),
			(struct table_layout){ .params = params }, notes, err) < 0)
		return -1;
	table_reader_sample(*out, bytes);
	return 0;
}

/* Reads until the text has a whole record and, unless that might block, `wanted` bytes. */
static int fill_text(struct table_reader *reader, size_t wanted, struct error *err)
{
	while (!reader->stream.ended) {
		bool record = whole_records(reader, LEAST_SLICE) > 0;

		if (record && (reader->live || unread(reader) >= wanted))
			break;
		if ((!record && check_record_length(reader, err) < 0) || read_text(reader, err) < 0)
			return -1;
	}
	return 0;
}

static bool take_slice(struct table_reader *reader, struct table_slice *slice, size_t wanted)
{
	const char *start = reader->text.data + reader->offset;
	size_t length = whole_records(reader, wanted);

	if (length == 0)
		return false;
	table_slice_fill(slice, &reader->layout, start, length, reader->lines);
	slice->unnumbered = typed_table_source_rows(&reader->layout) > 0;
	reader->lines += text_stream_count_lines(start, length);
	reader->offset += length;
	reader->returned += length;
	slice->last = table_reader_is_empty(reader);
	return true;
}

/* Returns 1, 0 at the end, or -1. */
static int next_slice(struct table_reader *reader, struct table_slice *slice, size_t wanted,
		      struct error *err)
{
	return fill_text(reader, wanted, err) < 0 ? -1 : take_slice(reader, slice, wanted);
}

static int next_piece(struct table_reader *reader, struct table_slice *slice, struct error *err)
{
	struct sample *sample = &reader->sample;
	struct buf *text = &reader->text;

	if (sample->next == 0 && reader->returned < sample->length) {
		size_t left = sample->length - reader->returned;
		int got = next_slice(reader, slice, left < TABLE_SLICE ? left : TABLE_SLICE, err);

		sample->next = left <= TABLE_SLICE;
		if (table_reader_is_empty(reader))
			*sample = (struct sample){ 0 };
		return got;
	}
	for (sample->next += sample->next == 0; sample->next < sample->count;) {
		double share = (double)sample->next++ / (double)(sample->count - 1);
		size_t offset = (size_t)(share * (reader->total - (double)sample->length + 1));
		const char *start, *end;

		text->length = reader->offset = 0;
		buf_add(text, "", 0);
		if (text_stream_piece(&reader->stream, offset, sample->length, text, err) < 0)
			return -1;
		end = text->data + text->length;
		start = boundary_resynchronise(&reader->layout, text->data, end);
		end = boundary_last(&reader->layout, start, end);
		if (start == end)
			continue;
		table_slice_fill(slice, &reader->layout, start, (size_t)(end - start), 0);
		slice->unnumbered = true;
		slice->last = sample->next == sample->count;
		return 1;
	}
	return 0;
}

int table_reader_next(struct table_reader *reader, struct table_slice *slices, size_t capacity,
		      struct error *err)
{
	size_t count = 0, wanted = TABLE_SLICE;
	int got = 1;

	if (reader->live) {
		if (fill_text(reader, 0, err) < 0)
			return -1;
		wanted = unread(reader) / capacity + LEAST_SLICE;
	}
	while (count < capacity && got > 0) {
		if (reader->sample.count)
			got = next_piece(reader, &slices[count], err);
		else if (reader->live)
			got = take_slice(reader, &slices[count], wanted);
		else
			got = next_slice(reader, &slices[count], wanted, err);
		count += got > 0;
	}
	return got < 0 ? -1 : (int)count;
}

void table_reader_count(struct table_reader *reader, const struct table_slice *slice)
{
	reader->counted_rows += slice->rows;
	reader->counted_bytes += slice->text.length;
	if (reader->events[TABLE_NEW_KEY].count == 0)
		reader->new_key = slice->new_key;
	for (size_t i = 0; i < TABLE_EVENTS; i++) {
		if (reader->events[i].count == 0)
			reader->events[i].line = slice->events[i].line;
		reader->events[i].count += slice->events[i].count;
	}
}

int table_reader_record(struct table_reader *reader, struct record *record, struct error *err)
{
	struct table_slice *slice = &reader->current;
	int got;

	while (!slice->layout || (got = table_slice_next(slice, record, err)) == 0) {
		table_reader_count(reader, slice);
		table_slice_fill(slice, &reader->layout, "", 0, 0);
		got = table_reader_next(reader, slice, 1, err);
		if (got <= 0)
			break;
	}
	return got;
}

void table_reader_notes(struct table_reader *reader, struct buf *notes)
{
	static const struct {
		const char *verb, *noun, *rest, *remedy;
	} texts[TABLE_EVENTS] = {
		[TABLE_EMPTY] = { "skipped", "row", " without values", "" },
		[TABLE_EMPTY_INPUT] = { "found", "row", " without values",
					"; such rows also get a line of output" },
		[TABLE_COMMENT] = { "skipped", "comment line", "", "" },
		[TABLE_HEADER] = { "skipped", "repeated header line", "", "" },
		[TABLE_FOOTER] = { "skipped", "footer line", "", "" },
		[TABLE_SHORT] = { "found", "row", " with too few fields",
				  "; the missing last fields are treated as empty, but check that "
				  "the file is not truncated" },
		[TABLE_SWALLOWED] = { "found", "quoted field", " that may span several rows",
				      "; if quotes are ordinary characters in this file, set "
				      "data.quote: no" },
		[TABLE_NEW_KEY] = { "found", "row", " with fields that the first rows lack",
				    "; these fields are ignored unless data.fields lists them" },
	};

	if (decode_is_guessed(&reader->stream.decoder) && !reader->encoding_reported) {
		reader->encoding_reported = true;
		buf_addf(notes,
			 "'%s' is not UTF-8; reading it as Windows-1252; if letters look wrong, "
			 "convert it with iconv -t UTF-8 -f ENCODING\n",
			 reader->layout.name);
	}
	for (size_t i = 0; i < TABLE_EVENTS; i++) {
		const struct table_tally *tally = &reader->events[i];
		bool in_answer = i == TABLE_SWALLOWED && reader->layout.params->of_chats;

		/* Answers often span lines, so only with tabs is a stray quote the likelier cause.
		 */
		if (tally->count == 0 || reader->reported[i] ||
		    (in_answer && reader->layout.delimiter != '\t'))
			continue;
		reader->reported[i] = true;
		buf_addf(notes, "'%s': %s %zu %s%s%s", reader->layout.name, texts[i].verb,
			 tally->count, texts[i].noun, tally->count == 1 ? "" : "s", texts[i].rest);
		if (i == TABLE_NEW_KEY)
			buf_addf(notes, ", such as %s", reader->new_key.text);
		if (tally->line)
			buf_addf(notes, " (%sline %zu)", tally->count == 1 ? "" : "first on ",
				 tally->line);
		buf_addf(notes, "%s\n", in_answer ? "" : texts[i].remedy);
	}
}

struct table_progress table_reader_progress(const struct table_reader *reader)
{
	struct table_progress progress = { .done = reader->done,
					   .total = reader->total,
					   .sampled = reader->sample.count > 0 };
	double row = row_bytes(reader);

	if (!progress.sampled && table_reader_is_empty(reader) &&
	    reader->counted_bytes == reader->returned)
		progress.rows = (double)reader->counted_rows;
	else if (row > 0 && reader->done > 0)
		progress.rows = round(reader->total * reader->decoded / reader->done / row);
	if (typed_table_source_rows(&reader->layout) > 0) {
		progress.rows = typed_table_source_rows(&reader->layout);
		progress.sampled = true;
	}
	if (reader->converted) {
		progress.total = (double)reader->source_bytes;
		progress.done *= progress.total / reader->total;
	}
	return progress;
}

void table_reader_close(struct table_reader *reader)
{
	if (!reader)
		return;
	table_slice_release(&reader->head);
	table_slice_release(&reader->current);
	table_layout_release(&reader->layout);
	buf_release(&reader->text);
	text_stream_release(&reader->stream);
	cache_file_close(reader->converted);
	free(reader->source);
	free(reader);
}
