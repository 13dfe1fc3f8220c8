/* A table of samples: columns of numbers, of words, and one of labels. */
#include "runtime/data/table/frame.h"

#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/table/frame_rows.h"
#include "runtime/data/table/header.h"
#include "runtime/data/table/missing.h"
#include "runtime/data/table/record.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/text_file.h"

enum { AHEAD = 100 };

/* A file being read: the first records are examined together. */
struct source {
	struct record_reader reader;
	struct record ahead[AHEAD];
	size_t ahead_count;
	const struct frame_params *params;
	struct buf *notes;
};

void frame_release(struct frame *frame)
{
	buf_release(&frame->text);
	free(frame->columns);
	free(frame->x);
	free(frame->cells);
	free(frame->labels);
	free(frame->groups);
	free(frame->lines);
	free(frame->paths);
	for (size_t i = 0; i < frame->text_count; i++)
		buf_release(&frame->texts[i]);
	free(frame->texts);
	free(frame->mean);
	free(frame->deviation);
	*frame = (struct frame){ 0 };
}

static int open_source(struct source *source, struct frame *frame, struct error *err)
{
	const struct frame_params *params = source->params;
	struct record_reader *reader = &source->reader;
	const char *next;
	char told = '\0';

	if (text_file_read(&frame->text, frame->path, err) < 0)
		return -1;
	if (params->version > 1)
		spelling_compose(&frame->text);
	reader->next = frame->text.data;
	reader->end = frame->text.data + frame->text.length;
	reader->plain_quotes = !params->quote;
	if (dialect_told(reader->next, &next, &told)) {
		reader->next += next - reader->next;
		reader->next_line = 1;
	}
	reader->delimiter = told;
	if (params->delimiter)
		reader->delimiter = dialect_delimiters[params->delimiter - 1];
	if (reader->delimiter)
		return 0;
	reader->delimiter = dialect_delimiter(reader->next, reader->end, reader->plain_quotes);
	if (!reader->delimiter)
		reader->delimiter = ',';
	else if (reader->delimiter != ',')
		buf_addf(source->notes,
			 "'%s': detected %s as the delimiter; set data.delimiter to confirm or "
			 "override\n",
			 frame->path, dialect_name(reader->delimiter));
	return 0;
}

/* Reads the next record that is not empty. */
static int next_record(struct record_reader *reader, struct error *err)
{
	for (;;) {
		int got = record_next(reader, err);
		size_t i = 0;

		while (got > 0 && i < reader->count && numeral_missing(reader->fields[i]))
			i++;
		if (got <= 0 || i < reader->count)
			return got;
	}
}

/* Copies the first records, as the reader overwrites its fields. */
static int look_ahead(struct source *source, struct error *err)
{
	struct record_reader *reader = &source->reader;
	int got = 0;

	while (source->ahead_count < AHEAD && (got = next_record(reader, err)) > 0) {
		struct record *record = &source->ahead[source->ahead_count++];

		*record = (struct record){ .count = reader->count, .line = reader->line };
		record->fields = xcalloc(record->count, sizeof(*record->fields));
		memcpy(record->fields, reader->fields, record->count * sizeof(*record->fields));
	}
	return got < 0 ? -1 : 0;
}

/* Column names that the recipe uses identify the line of names. */
static struct header guess_header(const struct source *source)
{
	const struct frame_params *params = source->params;
	const struct opt_texts *lists[] = { &params->categorical, &params->text, &params->omit };
	const char **named = NULL;
	struct header header;
	size_t count = 0;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		for (size_t k = 0; k < lists[i]->count; k++) {
			named = xgrow(named, count, sizeof(*named));
			named[count++] = lists[i]->values[k];
		}
	if (params->label) {
		named = xgrow(named, count, sizeof(*named));
		named[count++] = params->label;
	}
	header = header_find(source->ahead, source->ahead_count, named, count);
	free(named);
	return header;
}

static struct header choose_header(const struct source *source, const char *path)
{
	const struct frame_params *params = source->params;
	const struct record *first = &source->ahead[0];
	struct header header = { .width = first->count };

	if (params->header == HEADER_AUTO && params->version > 1) {
		header = guess_header(source);
		if (header.doubt)
			buf_addf(source->notes,
				 "'%s': treating line %zu as the header because %s; if it is data, "
				 "set data.header: no\n",
				 path, source->ahead[header.names].line, header.doubt);
		return header;
	}
	header.samples = params->header == HEADER_YES ||
			 (params->header == HEADER_AUTO && !header_has_numbers(first));
	return header;
}

static bool frame_is_empty(const struct source *source, const struct header *header, size_t column)
{
	for (size_t i = header->samples; i < source->ahead_count; i++)
		if (column < source->ahead[i].count && source->ahead[i].fields[column][0])
			return false;
	return header->samples < source->ahead_count;
}

/* pandas writes an index without a name, and reads it again as "Unnamed: 0". */
static bool is_nameless(const char *name)
{
	return name && (!name[0] || strncmp(name, "Unnamed: ", 9) == 0);
}

/* Omits columns without a name that are empty, as at the end of lines, or an index. */
static void omit_nameless(struct frame *frame, const struct source *source,
			  const struct header *header)
{
	for (size_t i = 0; i < frame->width; i++) {
		struct column *column = &frame->columns[i];

		if ((!column->name || is_nameless(column->name)) &&
		    frame_is_empty(source, header, i))
			column->kind = CELL_OMITTED;
	}
	if (!is_nameless(frame->columns[0].name) || frame->columns[0].kind == CELL_OMITTED)
		return;
	frame->columns[0].kind = CELL_OMITTED;
	buf_addf(source->notes,
		 "'%s': ignoring unnamed column 1, which looks like a pandas or R index; to use it "
		 "as a feature, give it a name\n",
		 frame->path);
}

/* A line of names may lack the name of the first column (R) or of an empty last one. */
static int name_columns(struct frame *frame, const struct source *source,
			const struct header *header, struct error *err)
{
	static const char none[] = "";
	const struct record *names = &source->ahead[header->names];
	size_t shift = 0;

	frame->width = header->width;
	frame->columns = xcalloc(frame->width, sizeof(*frame->columns));
	if (header->names < header->samples) {
		if (names->count != frame->width && names->count + 1 != frame->width)
			return error_set(
				err,
				"%s:%zu: the header has %zu names, but the rows have %zu columns",
				frame->path, names->line, names->count, frame->width);
		shift = names->count < frame->width &&
			!frame_is_empty(source, header, frame->width - 1);
		for (size_t i = 0; i < frame->width; i++)
			frame->columns[i].name = i < shift || i - shift >= names->count
							 ? none
							 : names->fields[i - shift];
	}
	if (source->params->version > 1)
		omit_nameless(frame, source, header);
	return 0;
}

/* Decimal separator of the first numbers; for test data without any, that of the training part. */
static enum decimal find_decimal(const struct frame *frame, const struct source *source,
				 const struct header *header, const struct frame *train)
{
	size_t times[3] = { 0 };

	if (source->params->decimal != DECIMAL_AUTO)
		return (enum decimal)source->params->decimal;
	for (size_t i = header->samples; i < source->ahead_count; i++)
		for (size_t c = 0; c < frame->width && c < source->ahead[i].count; c++)
			if (frame->columns[c].kind <= CELL_LABEL)
				times[numeral_decimal(source->ahead[i].fields[c])]++;
	if (times[DECIMAL_POINT] && times[DECIMAL_COMMA])
		return DECIMAL_AUTO;
	if (times[DECIMAL_COMMA])
		buf_addf(source->notes,
			 "'%s': detected decimal commas; set data.decimal to confirm or override\n",
			 frame->path);
	return times[DECIMAL_COMMA]   ? DECIMAL_COMMA
	       : times[DECIMAL_POINT] ? DECIMAL_POINT
	       : train		      ? train->decimal
				      : DECIMAL_AUTO;
}

static int find_columns(struct frame *frame, struct source *source, const struct frame *train,
			size_t *first, struct error *err)
{
	struct header header = choose_header(source, frame->path);
	int status;

	*first = header.samples;
	if (header.width == 1)
		return error_set(
			err, "'%s' has only one column when split at each %s; check data.delimiter",
			frame->path, dialect_name(source->reader.delimiter));
	if (name_columns(frame, source, &header, err) < 0)
		return -1;
	status = train ? columns_match(frame, train, source->params->version == 1, source->notes,
				       err)
		       : columns_choose(frame, source->params, err);
	frame->decimal = status < 0 ? DECIMAL_AUTO : find_decimal(frame, source, &header, train);
	return status;
}

/* Before any number has shown the decimal separator: 950 and 1.266 in one column may be 950 and
 * 1266. */
static void watch_points(struct frame *frame, struct column *column, const char *text, size_t line)
{
	if (!strchr(text, '.'))
		column->whole = true;
	else if (numeral_decimal(text) == DECIMAL_POINT)
		frame->decimal = DECIMAL_POINT;
	else if (!column->pointed) {
		column->pointed = text;
		column->pointed_line = line;
	}
}

static int check_points(const struct frame *frame, struct error *err)
{
	for (size_t i = 0; frame->decimal == DECIMAL_AUTO && i < frame->width; i++) {
		const struct column *column = &frame->columns[i];

		if (column->whole && column->pointed)
			return error_set(
				err,
				"%s:%zu: %s: cannot tell whether '%s' uses '.' as a decimal or "
				"thousands separator; set data.decimal to 'point' or 'comma'",
				frame->path, column->pointed_line,
				column_show(column->name, i).text, column->pointed);
	}
	return 0;
}

/* Remedy for a text that is not a number. */
static const char *advice(const char *text)
{
	if (strpbrk(text, "0123456789") || strncasecmp(text + strspn(text, "+-"), "inf", 3) == 0)
		return "";
	return "; list non-numeric columns in data.categorical, data.text or data.omit";
}

/* Returns NAN for a missing number. */
static int frame_read_number(struct frame *frame, size_t at, const char *text, size_t line,
			     double *x, struct error *err)
{
	struct column *column = &frame->columns[at];
	struct error why;

	if (text[0] && numeral_read(x, text, frame->decimal, &why) == 0) {
		if (frame->decimal == DECIMAL_AUTO)
			watch_points(frame, column, text, line);
		if (fabs(*x) > FLT_MAX)
			error_set(&why, "'%s' is too large for float32", text);
		else if (numeral_match_percent(text, &column->percent, &why) == 0)
			return 0;
	} else if (numeral_missing(text)) {
		if (!column->missing++)
			column->missing_line = line;
		*x = NAN;
		return 0;
	}
	return error_set(err, "%s: %s%s", column_show(column->name, at).text, why.text,
			 advice(text));
}

static int add_record(struct frame *frame, const struct record *record, bool floats,
		      struct error *err)
{
	double *x;
	char **cells;

	if (record->count != frame->width)
		return error_set(err, "found %zu fields, but the first row has %zu", record->count,
				 frame->width);
	if (frame->count == frame->capacity) /* doubled, as a line may be long */
		frame_reserve(frame, frame->capacity ? 2 * frame->capacity : 1);
	x = frame->x + frame->count * frame->numbers;
	cells = frame->cells + frame->count * frame->words;
	frame->groups[frame->count] = NULL;
	for (size_t i = 0; i < record->count; i++) {
		const struct column *column = &frame->columns[i];
		char *text = record->fields[i];

		if (column->kind == CELL_LABEL)
			frame->labels[frame->count] = text;
		else if (column->groups)
			frame->groups[frame->count] = text;
		else if (column->kind == CELL_CATEGORY || column->kind == CELL_TEXT)
			cells[column->slot] = text;
		else if (column->kind == CELL_NUMBER &&
			 frame_read_number(frame, i, text, record->line, &x[column->slot], err) < 0)
			return -1;
	}
	for (size_t i = 0; floats && i < frame->numbers; i++)
		x[i] = (float)x[i];
	frame->lines[frame->count++] = record->line;
	return 0;
}

static int read_records(struct frame *frame, struct source *source, size_t first, struct error *err)
{
	struct record_reader *reader = &source->reader;
	bool floats = source->params->version == 1;
	int got;

	for (size_t i = first; i < source->ahead_count; i++)
		if (add_record(frame, &source->ahead[i], floats, err) < 0)
			return error_prefix(err, "%s:%zu", frame->path, source->ahead[i].line);
	while ((got = next_record(reader, err)) > 0) {
		struct record record = { reader->fields, reader->count, reader->line };

		if (add_record(frame, &record, floats, err) < 0)
			break;
	}
	if (got != 0)
		return error_prefix(err, "%s:%zu", frame->path, reader->line);
	if (frame->count == 0)
		return error_set(err, "'%s' has a header but no data rows", frame->path);
	if (frame->count > UINT32_MAX)
		return error_set(err, "'%s' has more than %u rows", frame->path, UINT32_MAX);
	if (reader->swallowed)
		buf_addf(source->notes,
			 "'%s': the quoted field on line %zu seems to span several rows; if quotes "
			 "are ordinary characters in this file, set data.quote: no\n",
			 frame->path, reader->swallowed);
	return 0;
}

/* The last record of a spreadsheet may be a row of totals. */
static bool is_total(const struct frame *frame)
{
	const double *last = frame->x + (frame->count - 1) * frame->numbers;
	size_t same = 0;

	for (size_t k = 0; k < frame->numbers; k++) {
		double sum = 0;

		for (size_t i = 0; i + 1 < frame->count; i++) {
			double x = frame->x[i * frame->numbers + k];

			sum += isnan(x) ? 0 : x;
		}
		if (isnan(last[k]))
			continue;
		if (sum == 0 || fabs(last[k] - sum) > 1e-3 * fabs(sum))
			return false;
		same++;
	}
	return same > 0;
}

static void drop_total(struct frame *frame, struct buf *notes)
{
	const double *last = frame->x + (frame->count - 1) * frame->numbers;

	if (frame->count < 10 || !is_total(frame))
		return;
	buf_addf(notes, "'%s': ignoring line %zu, which looks like a row of totals\n", frame->path,
		 frame->lines[frame->count - 1]);
	for (size_t i = 0; i < frame->width; i++)
		frame->columns[i].missing -= frame->columns[i].kind == CELL_NUMBER &&
					     isnan(last[frame->columns[i].slot]);
	frame->count--;
}

int frame_read(struct frame *frame, const char *path, const struct frame_params *params,
	       const struct frame *train, struct buf *notes, struct error *err)
{
	struct source source = { .params = params, .notes = notes };
	size_t first = 0;
	int status = -1;

	frame->path = path;
	if (open_source(&source, frame, err) < 0)
		return -1;
	if (look_ahead(&source, err) < 0)
		error_prefix(err, "%s:%zu", path, source.reader.line);
	else if (source.ahead_count == 0)
		error_set(err, "'%s' is empty", path);
	else if (find_columns(frame, &source, train, &first, err) == 0 &&
		 read_records(frame, &source, first, err) == 0 && check_points(frame, err) == 0) {
		if (params->version > 1)
			drop_total(frame, notes);
		status = missing_apply_policy(frame, params, notes, err);
	}
	for (size_t i = 0; i < source.ahead_count; i++)
		free(source.ahead[i].fields);
	record_release(&source.reader);
	return status;
}

const char *frame_path(const struct frame *frame, size_t i)
{
	return frame->paths ? frame->paths[i] : frame->path;
}

size_t frame_label(const struct frame *frame)
{
	size_t at = 0;

	while (frame->columns[at].kind != CELL_LABEL)
		at++;
	return at;
}

static void find_deviations(struct frame *train)
{
	size_t numbers = train->numbers;

	train->deviation = xcalloc(numbers, sizeof(*train->deviation));
	for (size_t i = 0; i < train->count; i++)
		for (size_t k = 0; k < numbers; k++)
			train->deviation[k] += pow(train->x[i * numbers + k] - train->mean[k], 2);
	for (size_t k = 0; k < numbers; k++) {
		double deviation = sqrt(train->deviation[k] / (double)train->count);

		/* the mean of equal numbers has a rounding error */
		train->deviation[k] = deviation > 1e-12 * fabs(train->mean[k]) ? deviation : 1;
	}
}

void frame_standardise(struct frame *frame, struct frame *train)
{
	size_t numbers = train->numbers;

	if (!train->deviation)
		find_deviations(train);
	for (size_t i = 0; i < frame->count; i++)
		for (size_t k = 0; k < numbers; k++) {
			double *x = &frame->x[i * numbers + k];

			*x = (*x - train->mean[k]) / train->deviation[k];
		}
}

float *frame_take_floats(struct frame *frame)
{
	size_t count = frame->count * frame->numbers;
	char *bytes = (char *)frame->x;

	for (size_t i = 0; i < count;
	     i++) { /* in place: a float never overwrites a double that is still to be read */
		float x = (float)frame->x[i];

		memcpy(bytes + i * sizeof(x), &x, sizeof(x));
	}
	frame->x = NULL;
	return xrealloc(bytes, count, sizeof(float));
}
