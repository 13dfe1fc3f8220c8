/* Streams a mapped text file in chunks, and drops the pages that have been read. */
#include "runtime/data/core/corpus.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/stream/decode.h"
#include "lib/system/cache_file.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/text_stream.h"

enum { CHUNK = 1 << 20, LISTED_FIELDS = 12 };

struct corpus {
	const struct corpus_params *params;
	corpus_visit *visit;
	void *arg;
	struct mapped file;
	struct corpus_chunk chunk;
	struct buf text;  /* storage for a chunk that differs from the file */
	size_t forgotten; /* position at which pages were last dropped */
};

size_t corpus_line(const struct corpus_chunk *chunk, size_t at)
{
	return chunk->line +
	       (chunk->record ? 0 : text_stream_count_lines((const char *)chunk->text, at));
}

static void corpus_reach(struct corpus *c, size_t at)
{
	c->chunk.done = (double)at / (double)c->file.length;
	if (at / CHUNK != c->forgotten / CHUNK) {
		mapped_forget(&c->file);
		c->forgotten = at;
	}
}

static size_t mark_length(const struct mapped *file)
{
	return file->length >= 3 && memcmp(file->bytes, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

/* Returns the position of the first NUL or invalid character, or the length of the file. */
static size_t find_invalid(struct corpus *c)
{
	const uint8_t *bytes = c->file.bytes;
	size_t at = 0, length = c->file.length;

	while (at < length) {
		for (size_t end = length - at < CHUNK ? length : at + CHUNK, step; at < end;
		     at += step) {
			uint32_t code;

			step = bytes[at] < 0x80 || c->params->bytes
				       ? bytes[at] != 0
				       : utf8_next(bytes + at, length - at, &code);
			if (step == 0)
				return at;
		}
		corpus_reach(c, at);
	}
	return at;
}

/* Replaces the file with a copy in UTF-8. */
static int convert_file(struct corpus *c, struct error *err)
{
	struct buf copy = { 0 };

	if (signature_check(c->file.bytes, c->file.length, true, c->chunk.path, err) < 0)
		return -1;
	buf_add(&copy, c->file.bytes, c->file.length);
	mapped_release(&c->file);
	if (decode_text(&copy, c->chunk.path, err) < 0) {
		buf_release(&copy);
		return -1;
	}
	c->file = mapped_own(copy.data, copy.length);
	return 0;
}

static int check_encoding(struct corpus *c, struct error *err)
{
	size_t at = find_invalid(c);

	if (at == c->file.length)
		return 0;
	if (!c->params->raw && !c->params->bytes)
		return convert_file(c, err);
	if (c->file.bytes[at] == '\0')
		return error_file(err, c->chunk.path, "is not a text file: byte %zu is NUL",
				  at + 1);
	error_set(err,
		  "invalid UTF-8 at byte %zu of the file; to train on raw bytes, "
		  "set data.unit to byte",
		  at + 1);
	return error_prefix_line(err, c->chunk.path,
				 1 + text_stream_count_lines((const char *)c->file.bytes, at));
}

static int visit_text(struct corpus *c, struct error *err)
{
	if (!c->params->raw && !c->params->bytes) {
		decode_lines(&c->text);
		if (!c->params->keep_accents)
			spelling_compose(&c->text);
	}
	c->chunk.text = (const uint8_t *)c->text.data;
	c->chunk.length = c->text.length;
	return c->visit(c->arg, &c->chunk, err);
}

/* True if the byte belongs to the character, letter or line ending that precedes it. Combining
 * accents start with 0xcc or 0xcd. */
static bool is_attached(const uint8_t *at)
{
	return (*at & 0xc0) == 0x80 || *at == 0xcc || *at == 0xcd ||
	       (*at == '\n' && at[-1] == '\r');
}

static int read_plain(struct corpus *c, struct error *err)
{
	size_t at = c->params->raw || c->params->bytes ? 0 : mark_length(&c->file);
	size_t length = c->file.length;

	if (at == length)
		return error_file(err, c->chunk.path, "is empty");
	for (size_t end; at < length; at = end) {
		end = length - at < CHUNK ? length : at + CHUNK;
		while (end < length && !c->params->bytes && is_attached(c->file.bytes + end))
			end++;
		c->text.length = 0;
		buf_add(&c->text, c->file.bytes + at, end - at);
		corpus_reach(c, end);
		if (visit_text(c, err) < 0)
			return -1;
		c->chunk.line = corpus_line(&c->chunk, c->chunk.length);
	}
	return 0;
}

static struct json_lines corpus_lines(const struct corpus *c)
{
	const char *text = c->file.length ? (const char *)c->file.bytes : "";

	return (struct json_lines){ .next = text + mark_length(&c->file),
				    .end = text + c->file.length };
}

/* Returns NULL unless the file is JSON Lines. Caller frees. */
static struct json *first_record(const struct corpus *c)
{
	struct json_lines lines = corpus_lines(c);
	struct json *record;

	json_lines_next(&lines, &record, IGNORE_ERROR);
	return record;
}

/* Fails with `problem`, followed by the fields of the first record. */
static int refuse_fields(const struct corpus *c, const char *problem, struct error *err)
{
	SCOPED_JSON struct json *record = first_record(c);
	SCOPED_BUF struct buf names = { 0 };
	size_t count = 0;

	for (const char *key = NULL; (key = json_next_key(record, key)); count++)
		if (count <= LISTED_FIELDS)
			buf_addf(&names, "%s%s", count ? ", " : "",
				 count < LISTED_FIELDS ? key : "...");
	if (json_line_refuse_chat(record, c->chunk.path, err) == 0)
		error_file(err, c->chunk.path,
			   "%s; set data.fields to the fields that hold the text (the first "
			   "record has: %s)",
			   problem, buf_text(&names));
	return -1;
}

/* Joins the fields of a record in c->text, and marks those that have text in `found`. */
static int join_fields(struct corpus *c, const struct json *record, bool *found, struct error *err)
{
	const struct opt_texts *fields = &c->params->fields;

	c->text.length = 0;
	for (size_t i = 0; i < fields->count; i++) {
		const struct json *value = json_line_field(record, fields->values[i]);
		const char *text = json_text(value);

		if (value && !text && !json_unset(value))
			return json_line_refuse_chat(record, c->chunk.path, err) < 0
				       ? -1
				       : error_set(err, "%s:%zu: the field '%s' is not a string",
						   c->chunk.path, c->chunk.line, fields->values[i]);
		if (!text || !text[0])
			continue;
		buf_add(&c->text, "\n", c->text.length > 0);
		buf_add(&c->text, text, strlen(text));
		found[i] = true;
	}
	return 0;
}

static int visit_records(struct corpus *c, bool *found, struct buf *notes, struct error *err)
{
	struct json_lines lines = corpus_lines(c);
	size_t empty = 0, first_empty = 0;
	struct json *record;
	int got;

	c->chunk.record = true;
	while ((got = json_lines_next(&lines, &record, err)) > 0) {
		c->chunk.line = lines.line;
		corpus_reach(c, c->file.length - (size_t)(lines.end - lines.next));
		got = join_fields(c, record, found, err);
		json_free(record);
		if (got < 0)
			return -1;
		if (c->text.length == 0) {
			first_empty = empty++ ? first_empty : lines.line;
			continue;
		}
		buf_add(&c->text, c->params->separator, strlen(c->params->separator));
		if (visit_text(c, err) < 0)
			return -1;
	}
	if (empty && notes)
		buf_addf(notes, "'%s': skipped %zu record%s without text, first on line %zu\n",
			 c->chunk.path, empty, empty == 1 ? "" : "s", first_empty);
	return got < 0 ? error_prefix_line(err, c->chunk.path, lines.line) : 0;
}

static int read_records(struct corpus *c, struct buf *notes, struct error *err)
{
	const struct opt_texts *fields = &c->params->fields;
	SCOPED_FREE bool *found = xcalloc(fields->count, sizeof(*found));

	if (visit_records(c, found, notes, err) < 0)
		return -1;
	for (size_t i = 0; i < fields->count; i++)
		if (!found[i]) {
			SCOPED_FREE char *problem =
				xasprintf("has no text in the field '%s'", fields->values[i]);

			return refuse_fields(c, problem, err);
		}
	return 0;
}

/* True for JSON Lines whose first line is invalid. */
static bool has_later_record(const struct mapped *file)
{
	for (size_t i = 0; i + 3 <= file->length && i < CHUNK; i++)
		if (memcmp(file->bytes + i, "\n{\"", 3) == 0)
			return true;
	return false;
}

static int read_corpus(struct corpus *c, struct buf *notes, struct error *err)
{
	const struct corpus_params *params = c->params;
	const struct signature *signature = signature_of(c->file.bytes, c->file.length);
	struct json *record;
	bool records;

	/* The parser checks the encoding of each record. */
	if (params->fields.count && signature->kind == FILE_JSON_LINES)
		return read_records(c, notes, err);
	if (params->fields.count && signature->kind == FILE_OTHER)
		return signature_refuse(signature, c->chunk.path, err);
	if (check_encoding(c, err) < 0)
		return -1;
	record = params->plain && !params->fields.count ? NULL : first_record(c);
	records = record != NULL;
	json_free(record);
	if (params->fields.count && (records || has_later_record(&c->file)))
		return read_records(c, notes, err);
	if (records)
		return refuse_fields(c, "is JSON Lines", err);
	if (params->fields.count && notes)
		buf_addf(notes, "'%s' is not JSON Lines, so it is read as plain text\n",
			 c->chunk.path);
	return read_plain(c, err);
}

int corpus_read(const char *path, const struct corpus_params *params, corpus_visit *visit,
		void *arg, struct buf *notes, struct error *err)
{
	struct corpus c = {
		.params = params, .visit = visit, .arg = arg, .chunk = { .path = path, .line = 1 }
	};
	struct cache_file *converted;
	int status = arrow_file_open(&converted, path, ARROW_TEXT, err);

	if (status == 0)
		status = mapped_open(&c.file, converted ? converted->path : path, err);
	if (status == 0 && converted && params->fields.count == 0)
		status = refuse_fields(&c, "is a table", err);
	else if (status == 0)
		status = c.file.length ? read_corpus(&c, notes, err)
				       : error_file(err, path, "is empty");
	mapped_release(&c.file);
	cache_file_close(converted);
	buf_release(&c.text);
	return status;
}
