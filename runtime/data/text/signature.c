/* The table of file signatures that all readers share. */
#define _GNU_SOURCE /* memmem */
#include "runtime/data/text/signature.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/text/date.h"

/* All conditions that are set must hold. */
struct row {
	struct signature signature;
	const char *magic; /* [length] bytes at `offset` */
	size_t length, offset;
	const char *contains;		   /* text anywhere in the head */
	const char *begins;		   /* text after white space, in any case */
	bool (*matches)(const char *text); /* applied to the text after white space */
};

static const char *skip_space(const char *text)
{
	return text + strspn(text, " \t\r\n");
}

static bool is_json_object(const char *text)
{
	return *text == '{' && *skip_space(text + 1) == '"';
}

/* The first object ends on its line, or that line is longer than the head. */
static bool is_json_lines(const char *text)
{
	const char *end = text + strcspn(text, "\n");

	if (!is_json_object(text) || !*end)
		return is_json_object(text);
	while (isspace((unsigned char)*end))
		end--;
	return *end == '}';
}

static bool is_json(const char *text)
{
	const char *next = *text == '[' ? skip_space(text + 1) : "";

	return is_json_object(text) || is_json_object(next) ||
	       (*next == '[' && *skip_space(next + 1) &&
		strchr("-0123456789\"", *skip_space(next + 1))) ||
	       (*next && (text[1] == '\n' || text[1] == '\r'));
}

/* True if the line has a time of day near its start, or begins with a date or a log level. */
static bool is_log_line(const char *line, size_t length)
{
	static const char *const levels[] = { "INFO", "DEBUG", "WARN", "ERROR" };
	char first[16] = "";

	for (size_t i = 1; i + 5 < length && i < 64; i++)
		if (line[i] == ':' && line[i + 3] == ':' && isdigit((unsigned char)line[i - 1]) &&
		    isdigit((unsigned char)line[i + 1]) && isdigit((unsigned char)line[i + 5]))
			return true;
	line += *line == '[';
	for (size_t i = 0; i < ARRAY_SIZE(levels); i++)
		if (strncmp(line, levels[i], strlen(levels[i])) == 0)
			return true;
	length = strcspn(line, " ]\r\n");
	memcpy(first, line, length < sizeof(first) ? length : 0);
	return length >= 8 && date_matches(first);
}

static bool is_log(const char *text)
{
	size_t lines = 0, entries = 0;

	for (size_t length; *text; text = skip_space(text + length), lines++) {
		length = strcspn(text, "\n");
		entries += is_log_line(text, length);
	}
	return entries >= 3 && 2 * entries > lines;
}

/* True for JSON Lines below comments or the opening fence of a Markdown code block. */
static bool is_wrapped_json_lines(const char *text)
{
	while (*text == '#' || strncmp(text, "//", 2) == 0 || strncmp(text, "```", 3) == 0)
		text = skip_space(text + strcspn(text, "\n"));
	return is_json_lines(text) && is_json_object(skip_space(text + strcspn(text, "\n")));
}

/* The comments above the declarations often exceed SIGNATURE_BYTES. */
static bool is_arff(const char *bytes, size_t length)
{
	size_t i = length >= 3 && memcmp(bytes, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;

	for (bool comment = false; i < length; i++) {
		comment = bytes[i] == '%' || (comment && bytes[i] != '\n');
		if (!comment && !isspace((unsigned char)bytes[i]))
			break;
	}
	return length - i > 9 && strncasecmp(bytes + i, "@relation", 9) == 0 &&
	       isspace((unsigned char)bytes[i + 9]);
}

#define MAGIC(bytes)		   .magic = (bytes), .length = sizeof(bytes) - 1
#define ZIP			   MAGIC("PK\3\4")
#define BINARY(kind, name, remedy) .signature = { kind, name, remedy, false }
#define TEXT(kind, name, remedy)   .signature = { kind, name, remedy, true }
#define OTHER(name, remedy)	   BINARY(FILE_OTHER, name, remedy)
#define AS_TABLE		   "read it with format csv or text, from an uncompressed file and not a pipe"
#define TO_CSV(reader) \
	"convert it to CSV, for example with " reader "(FILE).to_csv(OUT, index=False)"
#define SHEET  "save the sheet as CSV, or " TO_CSV("pandas.read_excel")
#define EXCEL  OTHER("an Excel workbook", SHEET)
#define TAR    OTHER("a tar archive", "extract it with `tar -xf`")
#define HTML   TEXT(FILE_OTHER, "an HTML page", "check that the download succeeded")
#define PICKLE OTHER("a Python pickle", "load it in Python and save the data as CSV or .npy")
#define IMAGE(name)              \
	BINARY(FILE_IMAGE, name, \
	       "use a folder with one subfolder of images per class (format: images)")
#define IDX BINARY(FILE_IDX, "an IDX file", "it needs data.format: idx")

/* The first row that matches applies. */
static const struct row rows[] = {
	{ ZIP, .contains = ".npy",
	  BINARY(FILE_ZIP, "a NumPy .npz archive", "it needs data.format: npy") },
	{ ZIP, .contains = "[Content_Types].xml", EXCEL },
	{ ZIP, .contains = "docProps/", EXCEL },
	{ ZIP, .contains = "xl/work", EXCEL },
	{ ZIP, .contains = "opendocument", OTHER("an OpenDocument spreadsheet", SHEET) },
	{ ZIP, .contains = "/data.pkl",
	  OTHER("a PyTorch file", "save its tensors with numpy.save()") },
	{ ZIP, BINARY(FILE_ZIP, "a zip archive", "extract it with `unzip`") },
	{ MAGIC("\xd0\xcf\x11\xe0"), EXCEL },
	{ MAGIC("\3757zXZ\0"), OTHER("xz-compressed", "decompress it with `xz -d`") },
	{ MAGIC("1AY&SY"), .offset = 4,
	  OTHER("bzip2-compressed", "decompress it with `bzip2 -d`") },
	{ MAGIC("\4\x22\x4d\x18"), OTHER("LZ4-compressed", "decompress it with `lz4 -d`") },
	{ MAGIC("7z\xbc\xaf"), OTHER("a 7-Zip archive", "extract it with `7z x`") },
	{ MAGIC("Rar!\x1a"), OTHER("a RAR archive", "extract it with `unrar x`") },
	{ MAGIC("ustar\0"), .offset = 257, TAR },
	{ MAGIC("ustar  \0"), .offset = 257, TAR },
	{ MAGIC("PAR1\x15"), BINARY(FILE_PARQUET, "a Parquet file", AS_TABLE) },
	{ MAGIC("ARROW1\0"), BINARY(FILE_ARROW, "an Arrow (Feather) file", AS_TABLE) },
	{ MAGIC("\xff\xff\xff\xff"), BINARY(FILE_ARROW, "an Arrow stream", AS_TABLE) },
	{ MAGIC("FEA1"), OTHER("a Feather file of version 1", "save it again with pyarrow") },
	{ MAGIC("Obj\1"), OTHER("an Avro file", "convert it to CSV or Parquet") },
	{ MAGIC("\x89HDF"), OTHER("an HDF5 file", "save its arrays with numpy.save()") },
	{ MAGIC("MATLAB 5.0 MAT"), OTHER("a MATLAB file", "load it with scipy.io.loadmat() and "
							  "save its arrays with numpy.save()") },
	{ MAGIC("<stata_dta>"), OTHER("a Stata file", TO_CSV("pandas.read_stata")) },
	{ MAGIC("$FL2@(#)"), OTHER("an SPSS file", TO_CSV("pandas.read_spss")) },
	{ MAGIC("X\n\0\0\0"), OTHER("an R data file", "save the table with write.csv()") },
	{ MAGIC("\nX\n\0\0\0"), .offset = 4,
	  OTHER("an R data file", "save the table with write.csv()") },
	{ MAGIC("\x80\4\x95"), PICKLE },
	{ MAGIC("\x80\5\x95"), PICKLE },
	{ MAGIC("SQLite format 3\0"), OTHER("an SQLite database", "export a table as CSV") },
	{ MAGIC("%PDF-"), OTHER("a PDF document", "extract its text with `pdftotext`") },
	{ MAGIC("\x89PNG"), IMAGE("a PNG image") },
	{ MAGIC("\xff\xd8\xff"), IMAGE("a JPEG image") },
	{ MAGIC("\x93NUMPY"), BINARY(FILE_NPY, "a NumPy array", "it needs data.format: npy") },
	{ MAGIC("\0\0\x08\1"), IDX },
	{ MAGIC("\0\0\x08\2"), IDX },
	{ MAGIC("\0\0\x08\3"), IDX },
	{ MAGIC("\0\0\x08\4"), IDX },
	{ MAGIC("version https://git-lfs"),
	  OTHER("a Git LFS pointer", "fetch the data with `git lfs pull`") },
	{ .begins = "<",
	  .contains = "schemas-microsoft-com:office:excel",
	  TEXT(FILE_OTHER, "an Excel workbook in HTML or XML", "save the sheet as CSV") },
	{ .begins = "<!DOCTYPE", HTML },
	{ .begins = "<html", HTML },
	{ .begins = "<!--", .contains = "<html", HTML },
	{ .begins = "<?xml", TEXT(FILE_OTHER, "XML", "convert it to CSV") },
	{ .matches = is_json_lines,
	  TEXT(FILE_JSON_LINES, "JSON Lines", "it needs data.format: jsonl") },
	{ .matches = is_wrapped_json_lines,
	  TEXT(FILE_OTHER, "JSON Lines with comments or a Markdown fence",
	       "keep only the records, for example with `grep '^ *{' FILE >OUT.jsonl`") },
	{ .matches = is_json,
	  TEXT(FILE_OTHER, "JSON",
	       "convert it to JSON Lines, with one object per line, for example with `jq -c "
	       "'.[]'`") },
	/* These are refused only if they do not parse as a table. */
	{ .begins = "__label__",
	  TEXT(FILE_TEXT, "in fastText's format",
	       "convert it to a table with `sed 's/^__label__//; s/ /\\t/' FILE >OUT.tsv`") },
	{ .matches = is_log,
	  TEXT(FILE_TEXT, "a log file", "extract its fields to CSV or JSON Lines") },
};

/* `bytes` end with a NUL. */
static bool row_matches(const struct row *row, const char *bytes, size_t length)
{
	const char *text = skip_space(bytes + (strncmp(bytes, "\xef\xbb\xbf", 3) == 0 ? 3 : 0));

	return (!row->magic || (length >= row->offset + row->length &&
				memcmp(bytes + row->offset, row->magic, row->length) == 0)) &&
	       (!row->begins || strncasecmp(text, row->begins, strlen(row->begins)) == 0) &&
	       (!row->contains || memmem(bytes, length, row->contains, strlen(row->contains))) &&
	       (!row->matches || row->matches(text));
}

static bool is_control(unsigned char c)
{
	return c < ' ' && !isspace(c) && c != '\x1b';
}

/* True if the bytes are mostly ASCII characters, each padded with zeros to `width` bytes. */
static bool is_wide_text(const unsigned char *bytes, size_t length, size_t width)
{
	size_t little = 0, big = 0;

	for (size_t i = 0; i + width <= length; i += width) {
		const unsigned char *unit = bytes + i;

		little += unit[0] < 0x80 && !is_control(unit[0]) &&
			  !memcmp(unit + 1, "\0\0", width - 1);
		big += !is_control(unit[width - 1]) && !memcmp(unit, "\0\0", width - 1);
	}
	return 2 * (little > big ? little : big) > length / width;
}

static bool is_binary(const unsigned char *bytes, size_t length)
{
	size_t controls = 0;

	if (length >= 2 && (!memcmp(bytes, "\xff\xfe", 2) || !memcmp(bytes, "\xfe\xff", 2)))
		return false;
	for (size_t i = 0; i < length; i++) /* ^A and the ASCII separators may be delimiters */
		controls += is_control(bytes[i]) && bytes[i] != 1 && bytes[i] < 0x1c;
	return controls > 2 && 50 * controls > length && !is_wide_text(bytes, length, 2) &&
	       !is_wide_text(bytes, length, 4);
}

const struct signature *signature_of(const void *head, size_t length)
{
	static const struct signature text = { FILE_TEXT, "text", NULL, true };
	static const struct signature binary = { FILE_BINARY, "in an unknown binary format",
						 "`dstrain list data` shows the supported formats",
						 false };
	static const struct signature arff = {
		FILE_ARFF, "a Weka ARFF file",
		"convert it to CSV, for example with the packages liac-arff and pandas: "
		"d = arff.load(open(FILE)); pandas.DataFrame(d['data'], "
		"columns=dict(d['attributes'])).to_csv(OUT, index=False)",
		true
	};
	char bytes[SIGNATURE_BYTES + 1];

	if (is_arff(head, length))
		return &arff;
	length = length < SIGNATURE_BYTES ? length : SIGNATURE_BYTES;
	memcpy(bytes, length ? head : "", length);
	bytes[length] = '\0';
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (row_matches(&rows[i], bytes, length))
			return &rows[i].signature;
	return is_binary((const unsigned char *)bytes, length) ? &binary : &text;
}

int signature_refuse(const struct signature *signature, const char *path, struct error *err)
{
	return error_file(err, path, "is %s%s%s", signature->name, signature->remedy ? "; " : "",
			  signature->remedy ? signature->remedy : "");
}

int signature_check(const void *head, size_t length, bool markup, const char *path,
		    struct error *err)
{
	const struct signature *found = signature_of(head, length);

	if (found->kind == FILE_TEXT || found->kind == FILE_BINARY || (markup && found->text))
		return 0;
	return signature_refuse(found, path, err);
}
