/* Converts text in common encodings to UTF-8. */
#define _GNU_SOURCE /* memrchr */
#include "lib/stream/decode.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/system/file.h"

enum { SAMPLE = 4096 };

struct encoding {
	const char *name;
	const char *mark;
	size_t mark_length;
	size_t unit; /* bytes; 1: Windows-1252 */
	bool big;    /* the first byte of a unit is the highest */
};

enum { UTF8, UTF32LE, UTF32BE, UTF16LE, UTF16BE, WESTERN };

/* The mark of UTF-32LE begins with that of UTF-16LE. */
static const struct encoding encodings[] = {
	[UTF8] = { "UTF-8", "\xef\xbb\xbf", 3, 0, false },
	[UTF32LE] = { "UTF-32LE", "\xff\xfe\0\0", 4, 4, false },
	[UTF32BE] = { "UTF-32BE", "\0\0\xfe\xff", 4, 4, true },
	[UTF16LE] = { "UTF-16LE", "\xff\xfe", 2, 2, false },
	[UTF16BE] = { "UTF-16BE", "\xfe\xff", 2, 2, true },
	[WESTERN] = { "WINDOWS-1252", "", 0, 1, false },
};

/* Code points of the bytes from 0x80 to 0x9f in Windows-1252; 0: none. */
static const uint16_t western_signs[] = {
	0x20ac, 0,	0x201a, 0x0192, 0x201e, 0x2026, 0x2020, 0x2021, 0x02c6, 0x2030, 0x0160,
	0x2039, 0x0152, 0,	0x017d, 0,	0,	0x2018, 0x2019, 0x201c, 0x201d, 0x2022,
	0x2013, 0x2014, 0x02dc, 0x2122, 0x0161, 0x203a, 0x0153, 0,	0x017e, 0x0178,
};

/* UINT32_MAX: the text ends before. */
static uint32_t read_unit(const struct encoding *encoding, const unsigned char *at, size_t left)
{
	if (left < encoding->unit)
		return UINT32_MAX;
	return (uint32_t)bytes_integer(at, encoding->unit, encoding->big);
}

/* Length in bytes of the character at `at`; 0: it is invalid. */
static size_t next_character(const struct encoding *encoding, const unsigned char *at, size_t left,
			     uint32_t *code)
{
	size_t unit = encoding->unit;
	uint32_t second;

	*code = read_unit(encoding, at, left);
	if (unit == 1 && *code - 0x80 < ARRAY_SIZE(western_signs)) {
		*code = western_signs[*code - 0x80];
		return *code != 0;
	}
	if (*code > UTF8_MOST)
		return 0;
	if (*code < 0xd800 || *code > 0xdfff)
		return unit;
	second = unit == 2 && *code < 0xdc00 ? read_unit(encoding, at + 2, left - 2) : 0;
	if (second < 0xdc00 || second > 0xdfff)
		return 0;
	*code = 0x10000 + ((*code - 0xd800) << 10) + (second - 0xdc00);
	return 4;
}

/* Detects UTF-16 without a byte order mark: in most characters the same one of the two bytes is
 * 0. */
static const struct encoding *unmarked(const struct buf *text, bool whole)
{
	size_t length = text->length < SAMPLE ? text->length : SAMPLE, zeros[2] = { 0, 0 };

	for (size_t i = 0; i < length; i++)
		zeros[i % 2] += text->data[i] == '\0';
	if (length == 0 || 4 * (zeros[0] + zeros[1]) < length || (whole && text->length % 2))
		return NULL;
	return zeros[0] == 0 ? &encodings[UTF16LE] : zeros[1] == 0 ? &encodings[UTF16BE] : NULL;
}

/* Not by iconv(3): glibc's needs files that other systems, and the static program, lack. */
static int convert(const struct text_decoder *decoder, struct buf *text, const char *name,
		   struct error *err)
{
	const struct encoding *encoding = decoder->encoding;
	const unsigned char *from = (unsigned char *)text->data;
	struct buf out = { 0 };
	size_t length, done = 0;
	uint32_t code;

	for (; done < text->length; done += length) {
		length = next_character(encoding, from + done, text->length - done, &code);
		if (length == 0) {
			buf_release(&out);
			return error_file(
				err, name,
				"is encoded as %s, but has an invalid sequence at byte %zu",
				encoding->name, decoder->offset + done + 1);
		}
		out.length += utf8_put((unsigned char *)buf_reserve(&out, 4), code);
	}
	buf_add(&out, "", 0);
	buf_release(text);
	*text = out;
	return 0;
}

/* Length of the valid UTF-8 at the start of the text. Sets *multibyte unless that is all ASCII. */
static size_t utf8_length(const struct buf *text, bool *multibyte)
{
	const unsigned char *bytes = (const unsigned char *)text->data;
	size_t i = 0;

	while (i < text->length) {
		uint64_t eight;
		uint32_t code;
		size_t taken;

		if (text->length - i >= sizeof(eight)) {
			memcpy(&eight, bytes + i, sizeof(eight));
			if ((eight & 0x8080808080808080U) == 0) {
				i += sizeof(eight);
				continue;
			}
		}
		taken = utf8_next(bytes + i, text->length - i, &code);
		if (taken == 0)
			break;
		if (taken > 1)
			*multibyte = true;
		i += taken;
	}
	return i;
}

/* Windows-1252 from 0x80 on, 16 a row: a letter (U, l), a sign that words have within them (-), one
 * that they do not (.), or none that Western texts have (?). */
static const char western[] = ".?...-..?.U.U?U?"
			      "?--...--?.l.l?lU"
			      "....?.?.?...?..?"
			      "......?-??......"
			      "UUUUUUUUUUUUUUUU"
			      "UUUUUUU.UUUUUUUl"
			      "llllllllllllllll"
			      "lllllll.llllllll";

static char letter_kind(unsigned char c)
{
	if (c >= 0x80)
		return western[c - 0x80];
	return c >= 'a' && c <= 'z' ? 'l' : c >= 'A' && c <= 'Z' ? 'U' : ' ';
}

static bool is_letter(char kind)
{
	return kind == 'l' || kind == 'U';
}

/*
 * True if the byte at `i` is plausible in a Western text. Other code pages show signs within words
 * (Polish, DOS), capitals after small letters (Mac), or three non-ASCII letters in a row (Greek,
 * Cyrillic, Chinese).
 */
static bool is_western(const struct buf *text, size_t i)
{
	const unsigned char *at = (const unsigned char *)text->data + i;
	char kind = letter_kind(*at), before = i ? letter_kind(at[-1]) : ' ';
	char after = letter_kind(at[1]); /* a NUL follows the text */

	if (kind == '?')
		return false;
	if (kind == '.')
		return !(is_letter(before) && is_letter(after));
	if (kind == 'U' && before == 'l')
		return false;
	return !(is_letter(kind) && i && at[-1] >= 0x80 && is_letter(before) && at[1] >= 0x80 &&
		 is_letter(after));
}

static size_t line_of(const struct buf *text, size_t at, size_t first_line)
{
	for (size_t i = 0; i < at; i++)
		first_line += text->data[i] == '\n';
	return first_line;
}

/* Decides between UTF-8 and Windows-1252, at the first part that is not ASCII. */
static int check_bytes(struct text_decoder *decoder, const struct buf *text, const char *name,
		       size_t line, struct error *err)
{
	bool multibyte = false;
	size_t good = decoder->encoding == &encodings[WESTERN] ? 0 : utf8_length(text, &multibyte);

	if (good == text->length) {
		decoder->encoding = multibyte ? &encodings[UTF8] : decoder->encoding;
		return 0;
	}
	if (decoder->encoding == &encodings[UTF8])
		return error_file(err, name,
				  "mixes UTF-8 with another encoding (line %zu, byte 0x%02x); "
				  "save all of it as UTF-8",
				  line_of(text, good, line), (unsigned char)text->data[good]);
	for (size_t i = good; i < text->length; i++)
		if ((unsigned char)text->data[i] >= 0x80 && !is_western(text, i))
			return error_file(
				err, name,
				"is not UTF-8, and its encoding cannot be detected (line %zu, "
				"byte 0x%02x); save it as UTF-8, or convert it with iconv -t UTF-8 "
				"-f ENCODING",
				line_of(text, i, line), (unsigned char)text->data[i]);
	decoder->encoding = &encodings[WESTERN];
	return 0;
}

bool decode_is_guessed(const struct text_decoder *decoder)
{
	return decoder->encoding == &encodings[WESTERN];
}

bool decode_is_wide(const struct text_decoder *decoder)
{
	return decoder->encoding && decoder->encoding->unit > 1;
}

/* Length of `raw` up to and including the last character `c`; 0: there is none. */
static size_t find_last(const struct text_decoder *decoder, const struct buf *raw, char c)
{
	const struct encoding *encoding = decoder->encoding;
	const unsigned char *bytes = (const unsigned char *)raw->data, *found;
	size_t length = raw->length;

	if (!decode_is_wide(decoder)) {
		found = length ? memrchr(bytes, c, length) : NULL;
		return found ? (size_t)(found + 1 - bytes) : 0;
	}
	length -= length % encoding->unit;
	while (length &&
	       read_unit(encoding, bytes + length - encoding->unit, encoding->unit) != (uint32_t)c)
		length -= encoding->unit;
	return length;
}

void decode_begin(struct text_decoder *decoder, struct buf *raw, bool whole)
{
	*decoder = (struct text_decoder){ 0 };
	for (size_t i = UTF8; i < WESTERN; i++) {
		const struct encoding *encoding = &encodings[i];

		if (raw->length < encoding->mark_length ||
		    memcmp(raw->data, encoding->mark, encoding->mark_length) != 0)
			continue;
		buf_consume(raw, encoding->mark_length);
		decoder->encoding = i == UTF8 ? NULL : encoding;
		break;
	}
	if (!decoder->encoding)
		decoder->encoding = unmarked(raw, whole);
	decoder->returns = !find_last(decoder, raw, '\n') && find_last(decoder, raw, '\r');
}

size_t decode_whole_lines(const struct text_decoder *decoder, const struct buf *raw)
{
	return find_last(decoder, raw, decoder->returns ? '\r' : '\n');
}

int decode_text(struct buf *text, const char *name, struct error *err)
{
	struct text_decoder decoder;

	decode_begin(&decoder, text, true);
	return decode_part(&decoder, text, name, 1, err);
}

int decode_part(struct text_decoder *decoder, struct buf *text, const char *name, size_t line,
		struct error *err)
{
	size_t length = text->length;
	bool wide = decode_is_wide(decoder);

	if (length == 0)
		return 0;
	if (wide && convert(decoder, text, name, err) < 0)
		return -1;
	if (memchr(text->data, '\0', text->length))
		return error_file(err, name, "is not a text file");
	for (char *end = text->data; decoder->returns && (end = strchr(end, '\r')); end++)
		*end = '\n';
	if (!wide && check_bytes(decoder, text, name, line, err) < 0)
		return -1;
	if (decoder->encoding == &encodings[WESTERN] && convert(decoder, text, name, err) < 0)
		return -1;
	decoder->offset += length;
	return 0;
}

static void decode_cut(struct buf *text, const char *end)
{
	if (text->length == 0)
		return;
	text->length = (size_t)(end - text->data);
	text->data[text->length] = '\0';
}

void decode_lines(struct buf *text)
{
	char *to = text->data;

	if (!strchr(buf_text(text), '\r'))
		return;
	for (size_t i = 0; i < text->length; i++) {
		bool ends = text->data[i] == '\r';

		if (!ends || text->data[i + 1] != '\n') /* a NUL follows the text */
			*to++ = ends ? '\n' : text->data[i];
	}
	decode_cut(text, to);
}

static void decode_spaces(struct buf *text)
{
	char *to = text->data;

	for (size_t i = 0; i < text->length; i++) {
		bool space = text->data[i] == '\xc2' && text->data[i + 1] == '\xa0';

		*to++ = space ? ' ' : text->data[i];
		i += space;
	}
	decode_cut(text, to);
}

int decode_file(struct buf *out, const char *path, size_t limit, struct error *err)
{
	SCOPED_FREE char *full = path_expand(path);

	if (file_read(out, full, limit, err) < 0)
		return -1;
	if (decode_text(out, path, err) < 0) {
		buf_release(out);
		return -1;
	}
	decode_lines(out);
	decode_spaces(out);
	return 0;
}
