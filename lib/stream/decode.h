/* Converts text in common encodings to UTF-8. */
#ifndef DSTRAIN_LIB_STREAM_DECODE_H
#define DSTRAIN_LIB_STREAM_DECODE_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct encoding;
struct error;

/* State of a text that is converted in parts. */
struct text_decoder {
	const struct encoding *encoding; /* NULL: only ASCII so far */
	bool returns;			 /* lines end in a carriage return */
	size_t offset;			 /* bytes converted so far */
};

/*
 * Converts a whole text in place to UTF-8 without a byte order mark: from UTF-16 and UTF-32, and
 * from Windows-1252 (and so Latin-1) if its letters form words of Western languages. Other bytes
 * that are not UTF-8 are an error, which names the file, the line and the remedy; so is a NUL
 * character. If all lines end in a carriage return, as on old Macs, they end in "\n" afterwards.
 * Valid UTF-8 is unchanged.
 */
int decode_text(struct buf *text, const char *name, struct error *err);
/* Examines the first bytes of a text, or all if `whole`, and removes the byte order mark. */
void decode_begin(struct text_decoder *decoder, struct buf *raw, bool whole);
bool decode_is_wide(const struct text_decoder *decoder);    /* UTF-16 or UTF-32 */
bool decode_is_guessed(const struct text_decoder *decoder); /* Windows-1252, which has no mark */
/* Returns the length of the whole lines at the start of `raw`, which is not converted yet. */
size_t decode_whole_lines(const struct text_decoder *decoder, const struct buf *raw);
/* Like decode_text, for the next whole lines, which start at line number `line`. The first part
 * that is not ASCII determines the encoding. */
int decode_part(struct text_decoder *decoder, struct buf *text, const char *name, size_t line,
		struct error *err);
/* "\r\n" and "\r" become "\n". */
void decode_lines(struct buf *text);
/* Reads a configuration file into the empty buffer `out`, expanding "~/" in the path. Replaces
 * no-break spaces, common in text copied from web pages, with spaces. */
int decode_file(struct buf *out, const char *path, size_t limit, struct error *err);

#endif
