/* A CSV file, compressed or not; the first byte chooses among some ways to read it. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "runtime/data/table/syntax/boundary.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "tests/fuzz/format.h"

static struct fuzz_ways ways;

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc;
	(void)argv;
	ways = fuzz_ways("csv");
	fuzz_way(&ways, "csv", "");
	fuzz_way(&ways, "csv", "label=2 header=no standardise=yes group=1 test_share=0.5");
	fuzz_way(&ways, "csv",
		 "label=y header=yes classes=3 missing=mean na_values=9 test_share=0.3");
	fuzz_way(&ways, "csv", "task=regress standardise=yes delimiter=semicolon");
	fuzz_way(&ways, "csv", "delimiter=tab classes=2 version=3");
	fuzz_way(&ways, "csv", "missing=mean decimal=comma quote=no standardise=yes");
	fuzz_way(&ways, "csv", "missing=drop categorical=1 text=2 vocabulary=3");
	fuzz_way(&ways, "csv", "version=1 omit=1 task=regress");
	return 0;
}

/* Appends the rows with their line numbers. Returns false after a syntax error. */
static bool add_rows(const struct table_layout *layout, const char *text, size_t start, size_t end,
		     struct buf *rows)
{
	struct table_slice slice = { 0 };
	struct record record;
	struct error err;
	size_t lines = 0;
	int got;

	for (size_t i = 0; i < start; i++)
		lines += text[i] == '\n';
	table_slice_fill(&slice, layout, text + start, end - start, lines);
	while ((got = table_slice_next(&slice, &record, &err)) > 0 || slice.invalid) {
		assert(got < 0 || record.count == layout->width);
		for (size_t i = 0; i < record.count; i++)
			buf_addf(rows, "%zu:%s|", record.line, record.fields[i]);
	}
	table_slice_release(&slice);
	return got == 0;
}

/* Cutting valid text at a record boundary does not change its rows. */
static void check_cut(const struct table_layout *layout, const struct buf *text)
{
	const char *start = text->data;
	size_t cut = (size_t)(boundary_last(layout, start, start + text->length / 2) - start);
	struct buf whole = { 0 }, parts = { 0 };

	if (add_rows(layout, start, 0, text->length, &whole)) {
		assert(add_rows(layout, start, 0, cut, &parts));
		assert(add_rows(layout, start, cut, text->length, &parts));
		assert(strcmp(buf_text(&whole), buf_text(&parts)) == 0);
	}
	buf_release(&whole);
	buf_release(&parts);
}

/* Reads the whole file, or a sample of about `sample` bytes. */
static void read_table(size_t sample)
{
	const struct table_params params = { .quote = true, .version = TABLE_VERSION };
	struct table_slice slice = { 0 };
	struct table_reader *reader;
	struct error err;

	if (table_reader_open(&reader, ways.file.path, &params, NULL, NULL, &err) < 0)
		return;
	if (sample)
		table_reader_sample(reader, sample);
	while (table_reader_next(reader, &slice, 1, &err) > 0)
		check_cut(slice.layout, &slice.text);
	table_slice_release(&slice);
	table_reader_close(reader);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	fuzz_ways_read(&ways, bytes, length);
	read_table(0);
	read_table(32);
	return 0;
}
