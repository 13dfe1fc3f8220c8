/* The table reader: layouts, irregular rows, slices, encodings, samples and limits. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/memory.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/text/text_stream.h"
#include "tests/support/format.h"

static const struct table_params latest = { .quote = true, .version = TABLE_VERSION };
static const struct table_params third = { .quote = true, .version = 3 };

static void add_row(struct buf *out, char *const *fields, size_t count, const char *end)
{
	for (size_t i = 0; i < count; i++)
		buf_addf(out, "%s%s", fields[i], i + 1 < count ? "|" : end);
}

/* Appends "a|b: 1|2;3|4;" and then the error, if any. */
static void describe_file(const struct table_params *params, struct buf *out, struct buf *notes)
{
	const struct table_layout *layout;
	struct table_reader *reader;
	struct record record;
	struct error err;
	int got = table_reader_open(&reader, "t.csv", params, NULL, notes, &err);

	if (got == 0) {
		layout = table_reader_layout(reader);
		if (layout->names)
			add_row(out, layout->names, layout->width, ": ");
		while ((got = table_reader_record(reader, &record, &err)) > 0)
			add_row(out, record.fields, record.count, ";");
		table_reader_notes(reader, notes);
	}
	if (got < 0)
		buf_addf(out, "%s", err.text);
	table_reader_close(reader);
}

/* `start` is the start of the description. `note` NULL: there are no notes. */
static void assert_read_with(const struct table_params *params, const char *text, const char *start,
			     const char *note)
{
	struct buf out = { 0 }, notes = { 0 };

	write_text("t.csv", text);
	describe_file(params, &out, &notes);
	if (strncmp(buf_text(&out), start, strlen(start)) != 0)
		fail_msg("read \"%s\", not \"%s\"", buf_text(&out), start);
	if (note ? !strstr(buf_text(&notes), note) : notes.length > 0)
		fail_msg("the notes for \"%s\" are \"%s\"", text, buf_text(&notes));
	buf_release(&out);
	buf_release(&notes);
}

static void assert_read(const char *text, const char *start, const char *note)
{
	assert_read_with(&latest, text, start, note);
}

static void assert_ends(const struct buf *bytes, const char *end)
{
	struct buf out = { 0 }, notes = { 0 };

	scratch_write("t.csv", bytes->data, bytes->length);
	describe_file(&latest, &out, &notes);
	assert_true(out.length >= strlen(end));
	assert_string_equal(out.data + out.length - strlen(end), end);
	buf_release(&out);
	buf_release(&notes);
}

#define SPECTRA "0.2,0.9,0.4,no\n0.1,0.7,0.3,no\n0.8,0.2,0.3,yes\n0.9,0.2,0.1,yes\n0.6,0.4,0.6,no\n"
#define COUNTS	"2,9,4,0\n1,7,3,0\n8,2,3,1\n9,2,1,1\n6,4,6,0\n"

static void numbers_can_be_column_names(void **state)
{
	(void)state;
	assert_read("400,410,420,label\n" SPECTRA, "400|410|420|label: 0.2|", "in order");
	assert_read("900.5,800,410,y\n" COUNTS, "900.5|800|410|y: 2|", "in order");
	assert_read("0,1,2,y\n" COUNTS, "0|1|2|y: 2|", "in order");
	assert_read("400,410,420,430\n" COUNTS, "400|410|420|430: 2|", "in order");
	assert_read_with(&third, "400,410,420,label\n" SPECTRA, "400|410|420|label;", NULL);
	assert_read("400nm,410nm\n1,2\n3,4\n", "400nm|410nm: 1|2;", NULL);
	assert_read("price,mass\n$5,2 kg\n$6,3 kg\n", "price|mass: $5|2 kg;", NULL);
	assert_read("$4,1 kg\n$5,2 kg\n$6,3 kg\n", "$4|1 kg;$5|2 kg;", "no header");
	/* data: a rare class, a usual class, and the largest row of a sorted table */
	assert_read("0.1,0.2,0.3,rare\n" SPECTRA, "0.1|0.2|0.3|rare;", "no header");
	assert_read("400,410,420,no\n" SPECTRA, "400|410|420|no;", "no header");
	assert_read("Asia,400,410,430\nb,9,8,9\nc,7,8,6\nd,5,4,4\ne,2,3,2\n", "Asia|400|410|430;",
		    "no header");
}

static void a_header_may_lack_the_first_or_last_name(void **state)
{
	struct table_params told = latest;

	(void)state;
	assert_read("a,b\n1,2,\n3,4,\n", "a|b|: 1|2|;3|4|;", NULL);
	assert_read("a,b\nx,1,2\ny,3,4\n", "|a|b: x|1|2;y|3|4;", NULL);
	assert_read("a,b,\n1,2\n3,4\n", "a|b: 1|2;3|4;", NULL);
	told.header = HEADER_YES;
	assert_read_with(&told, "a,b\n1,2,\n3,4,\n", "a|b|: 1|2|;3|4|;", NULL);
}

static void comments_are_skipped_and_reported(void **state)
{
	(void)state;
	assert_read("# Station; 12\n# units: m, s, none\n#\n#more\na,b,y\n1,2,0\n3,4,1\n",
		    "a|b|y: 1|2|0;3|4|1;", "skipped 4 lines of comments");
	assert_read("a,b\n1,2\n# a \"pause, or two\n#again\n# 7,8\n3,4\n", "a|b: 1|2;3|4;",
		    "skipped 3 comment lines (first on line 3)");
	assert_read("name,b\nx,2\n# the end\n", "name|b: x|2;", "skipped 1 comment line (line 3)");
	assert_read("# one two three four\n1,2\n3,4\n", "1|2;3|4;", "skipped 1 line of");
	assert_read_with(&third, "a,b\n1,2\n# x\n3,4\n", "a|b: 1|2;t.csv:3: found 1 field", NULL);
}

static void the_last_comment_may_be_the_header(void **state)
{
	struct table_params told = latest;

	(void)state;
	assert_read("# a b y\n1 2 0\n3 4 1\n", "a|b|y: 1|2|0;3|4|1;", "comment on line 1");
	assert_read("# run 3\n# a,b,y\n1,2,0\n3,4,1\n", "a|b|y: 1|2|0;", "skipped 1 line of");
	assert_read("# a,b,y\n1 2 0\n3 4 1\n", "a|b|y: 1|2|0;", "comment on line 1");
	assert_read("# of rooms,y\n1,2\n3,4\n", "# of rooms|y: 1|2;", "comment on line 1");
	assert_read("# 5,6\n1,2\n3,4\n", "1|2;3|4;", "skipped 1 line of");
	told.header = HEADER_YES;
	assert_read_with(&told, "# a,b\n1,2\n3,4\n", "a|b: 1|2;3|4;", NULL);
	assert_read_with(&told, "# c,d\na,b\n1,2\n", "a|b: 1|2;", "skipped 1 line of");
	told.header = HEADER_NO;
	assert_read_with(&told, "# a,b\n1,2\n3,4\n", "1|2;3|4;", "skipped 1 line of");
}

static void data_that_start_with_a_hash_are_kept(void **state)
{
	(void)state;
	assert_read("t,y\n#tag wow!,1\nplain,0\n# 1 fan,1\n", "t|y: #tag wow!|1;plain|0;# 1 fan|1;",
		    NULL);
	assert_read("#ff0000,1\n#00ff00,0\n#123456,1\n", "#ff0000|1;#00ff00|0;#123456|1;",
		    "no header");
	assert_read("#ff0000,1\nred,0\nblue,1\n", "#ff0000|1;red|0;blue|1;", "no header");
	assert_read("# colours\n#ff0000,1\n#00ff00,0\n", "#ff0000|1;#00ff00|0;", "skipped 1 line");
	assert_read("#,b\n1,2\n3,4\n", "#|b: 1|2;3|4;", NULL);
	assert_read("#\tb\n1\t2\n3\t4\n", "#|b: 1|2;3|4;", "detected tab");
	assert_read("a,b\n1,2\n#N/A,3\n####,4\n5,6\n7,8\n", "a|b: 1|2;#N/A|3;####|4;5|6;", NULL);
	assert_read("t,y\n\"a\n# b\",1\nc,0\n", "t|y: a\n# b|1;c|0;", NULL);
	assert_read("t,u,y\nc,d,0\n# a,\"b\nc\",1\ne,f,1\n", "t|u|y: c|d|0;# a|b\nc|1;", NULL);
	assert_read("t,y\nc,0\n#tag\nd,1\n", "t|y: c|0;#tag|;d|1;", "1 row with too few");
}

static void repeated_headers_are_skipped(void **state)
{
	(void)state;
	assert_read("a,y\n1,no\na,y\n2,yes\n\xef\xbb\xbf\"a\",y\n3,no\n4,no\n",
		    "a|y: 1|no;2|yes;3|no;", "skipped 2 repeated header lines (first on line 3)");
	assert_read("0,1,2\n5,5,1\n0,1,2\n", "0|1|2: 5|5|1;0|1|2;", "pandas");
	assert_read("red,a\nblue,b\nred,a\n", "red|a;blue|b;red|a;", "no header");
}

static void short_rows_are_padded_and_long_ones_refused(void **state)
{
	struct table_params spaces = latest;

	(void)state;
	spaces.delimiter = (int)strlen(dialect_delimiters);
	assert_read("a,b,c\n1,2,x\n3,4\n5,6\n7,8\n", "a|b|c: 1|2|x;3|4|;5|6|;7|8|;",
		    "found 3 rows with too few fields (first on line 3)");
	assert_read("a,b,c,d\n1,2\n3,4\n", "a|b|c|d: 1|2||;3|4||;", "found 2 rows");
	assert_read_with(&spaces, "Results of the first run\n1 2\n3 4\n", "1|2;3|4;",
			 "skipped 1 line of");
	assert_read("a,b\n1,2\n,\nNA,NA\n3,4\n", "a|b: 1|2;3|4;", "skipped 2 rows without values");
	assert_read("a,b\n1,2\n3,4,5\n", "a|b: 1|2;t.csv:3: found 3 fields, expected 2", NULL);
	assert_read_with(&third, "a,b\n1,2\n3\n", "a|b: 1|2;t.csv:3: found 1 field", NULL);
}

/* Row i has the fields i, a text and i again. With `breaks`, texts have lines that look like rows.
 */
static void write_rows(size_t count, bool breaks)
{
	static const char *const texts[] = { "plain", "5\" disk", "\"a, \"\"b\"\"\"",
					     "\"x\n7,8,9\n# \"\"y\"\"\n1,2\"" };
	struct buf text = { 0 };

	buf_addf(&text, "i,text,k\r\n");
	for (size_t i = 0; i < count; i++) {
		buf_addf(&text, "%zu,%s,%zu\r\n", i, texts[breaks ? i % 4 : i % 2 * 2], i);
		if (breaks && i % 4 == 3)
			buf_addf(&text, "# a,\"comment\n");
	}
	scratch_write("t.csv", text.data, text.length);
	buf_release(&text);
}

static size_t row_of(const char *field)
{
	double value = 0;

	assert_non_null(numeral_short(field, &value));
	return (size_t)value;
}

static void slices_hold_whole_records_with_their_lines(void **state)
{
	enum { ROWS = 120000, ROOM = 3 };
	struct table_slice slices[ROOM] = { 0 };
	struct table_reader *reader;
	size_t rows = 0, total = 0;
	struct record record;
	struct error err;
	int count;

	(void)state;
	write_rows(ROWS, true);
	assert_int_equal(table_reader_open(&reader, "t.csv", &latest, NULL, NULL, &err), 0);
	while ((count = table_reader_next(reader, slices, ROOM, &err)) > 0)
		for (int i = 0; i < count; i++, total++) {
			assert_true(slices[i].text.length <= TABLE_SLICE);
			for (; table_slice_next(&slices[i], &record, &err) > 0; rows++) {
				assert_int_equal(row_of(record.fields[2]), rows);
				assert_int_equal(record.line, 2 + rows + rows / 4 * 4);
			}
			table_reader_count(reader, &slices[i]);
		}
	assert_int_equal(count, 0);
	assert_int_equal(rows, ROWS);
	assert_true(total > ROOM);
	assert_true(table_reader_progress(reader).rows == ROWS);
	assert_true(table_reader_progress(reader).done == table_reader_progress(reader).total);
	for (size_t i = 0; i < ROOM; i++)
		table_slice_release(&slices[i]);
	table_reader_close(reader);
}

/* Returns the last row of a sample, which must have only true rows. */
static size_t check_sample(const char *path, size_t rows, size_t bytes)
{
	struct table_reader *reader;
	size_t count = 0, last = 0;
	struct record record;
	struct error err;
	int got;

	assert_int_equal(table_reader_open(&reader, path, &latest, NULL, NULL, &err), 0);
	table_reader_sample(reader, bytes);
	for (; (got = table_reader_record(reader, &record, &err)) > 0; count++) {
		size_t row = row_of(record.fields[0]);

		assert_string_equal(record.fields[0], record.fields[2]);
		assert_true(count == 0 || row > last);
		last = row;
	}
	assert_int_equal(got, 0);
	assert_in_range(count, bytes / 80 < rows ? bytes / 80 : rows, bytes / 8);
	assert_int_equal(table_reader_progress(reader).sampled, count < rows);
	assert_true(fabs(table_reader_progress(reader).rows / (double)rows - 1) < 0.25);
	table_reader_close(reader);
	return last;
}

static void a_sample_spans_the_file(void **state)
{
	enum { ROWS = 120000 };

	(void)state;
	write_rows(ROWS, false);
	assert_int_equal(check_sample("t.csv", ROWS, 1 << 18), ROWS - 1);
	assert_int_equal(check_sample("t.csv", ROWS, 1 << 24), ROWS - 1);
	scratch_pack("t.csv", "t.gz");
	assert_true(check_sample("t.gz", ROWS, 1 << 19) < ROWS / 2);
	write_rows(ROWS, true);
	assert_int_equal(check_sample("t.csv", ROWS, 1 << 18), ROWS - 1);
}

static void add_filler(struct buf *text)
{
	for (size_t i = 0; i < TABLE_SLICE / 50; i++)
		buf_addf(text, "%060d,1\n", 7);
}

static void the_encoding_may_show_late(void **state)
{
	struct buf text = { 0 }, wide = { 0 };

	(void)state;
	add_filler(&text);
	buf_addf(&text, "caf\xe9,2\n");
	assert_ends(&text, ";café|2;");
	buf_add(&wide, "\xff\xfe", 2);
	for (size_t i = 0; i < text.length; i++)
		buf_add(&wide, (char[]){ text.data[i], 0 }, 2);
	assert_ends(&wide, ";café|2;");
	for (size_t i = 0; i < text.length; i++)
		text.data[i] = text.data[i] == '\n' ? '\r' : text.data[i];
	assert_ends(&text, "7|1;café|2;");
	text.length = 0;
	add_filler(&text);
	buf_addf(&text, "cafe\xcc\x81,2\n");
	assert_ends(&text, ";café|2;");
	add_filler(&text);
	buf_addf(&text, "caf\xe9,2\n");
	assert_ends(&text, "mixes UTF-8 with another encoding (line 41944, byte 0xe9); save all of "
			   "it as UTF-8");
	buf_release(&text);
	buf_release(&wide);
}

static void limits_name_the_file(void **state)
{
	struct buf text = { 0 };
	size_t length = TEXT_STREAM_LINE + 2 * TABLE_SLICE;

	(void)state;
	buf_addf(&text, "a,b\n1,\"");
	memset(buf_reserve(&text, length), ',', length);
	text.length += length;
	assert_ends(&text, "t.csv:2: the line is longer than the limit of 64 MiB");
	for (size_t i = 1000; i < length; i += 1000)
		text.data[i] = '\n';
	assert_ends(&text, "t.csv:2: the row is longer than the limit of 64 MiB; check for an "
			   "unterminated quote, or set data.quote: no");
	memset(text.data, ',', text.length = TABLE_COLUMNS);
	assert_ends(&text, "t.csv:1: the row has more than 1048576 columns");
	buf_release(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(numbers_can_be_column_names),
		cmocka_unit_test(a_header_may_lack_the_first_or_last_name),
		cmocka_unit_test(comments_are_skipped_and_reported),
		cmocka_unit_test(the_last_comment_may_be_the_header),
		cmocka_unit_test(data_that_start_with_a_hash_are_kept),
		cmocka_unit_test(repeated_headers_are_skipped),
		cmocka_unit_test(short_rows_are_padded_and_long_ones_refused),
		cmocka_unit_test(slices_hold_whole_records_with_their_lines),
		cmocka_unit_test(a_sample_spans_the_file),
		cmocka_unit_test(the_encoding_may_show_late),
		cmocka_unit_test(limits_name_the_file),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
