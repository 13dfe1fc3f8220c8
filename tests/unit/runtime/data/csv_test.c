/* CSV files: what is read, and the line and column of everything that is wrong with them. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/system/cache_file.h"
#include "tests/support/format.h"

/* Numbers stay as they are, unless `more` says otherwise. */
static struct dataset read_text(const char *text, const char *more)
{
	char *settings = xasprintf("standardise=no %s", more);
	struct dataset dataset = format_read_text("csv", "rows.csv", text, settings);

	free(settings);
	return dataset;
}

static void refuses_text(const char *text, const char *more, const char *message)
{
	format_refuses_text("csv", "rows.csv", text, more, message);
}

static void assert_floats(const float *x, const float *expected, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (x[i] != expected[i])
			fail_msg("number %zu is %g, not %g", i, x[i], expected[i]);
}

/* Two samples, (1, 2) of class 1 and (-3.5, 400) of class 0, however they are written. */
static void assert_usual(struct dataset dataset)
{
	assert_int_equal(dataset.count, 2);
	assert_int_equal(dataset.shape.rank, 1);
	assert_int_equal(dataset.shape.dim[0], 2);
	assert_int_equal(dataset.classes, 2);
	assert_floats(dataset.floats, (float[]){ 1, 2, -3.5f, 400 }, 4);
	assert_floats(dataset.targets, (float[]){ 1, 0 }, 2);
	dataset_release(&dataset);
}

static void many_ways_of_writing_are_read(void **state)
{
	(void)state;
	assert_usual(read_text("1,2,1\n-3.5,4e2,0\n", ""));
	assert_usual(read_text("1,2,1\n-3.5,4e2,0", ""));
	assert_usual(read_text("1,2,1\r\n-3.5,4e2,0\r\n", ""));
	assert_usual(read_text("1,2,1\r\n-3.5,4e2,0\r", ""));
	assert_usual(read_text("\n\r\n1,2,1\n  \n\n-3.5,4e2,0\n\n", ""));
	assert_usual(read_text(" 1 ,\t2, 1\n-3.5 , +400.0,0 \n", ""));
	assert_usual(read_text("\"1\",\"2\" , 1\n\"-3.5\",4e2,\"0\"\n", ""));
	assert_usual(read_text("\357\273\2771,2,1\n-3.5,4e2,0\n", ""));
	assert_usual(read_text("1;2;1\n-3.5;4e2;0\n", "delimiter=semicolon"));
	assert_usual(read_text("1\t2\t1\n-3.5\t4e2\t0\n", "delimiter=tab"));
	assert_usual(read_text("1|2|1\n-3.5|4e2|0\n", "delimiter=pipe"));
	write_text("rows.csv", "1,2,1\n-3.5,4e2,0\n");
	scratch_pack("rows.csv", "packed");
	assert_usual(format_read("csv", "train=packed standardise=no", DATA_TRAIN));
}

static void the_label_is_found_by_name_or_number(void **state)
{
	(void)state;
	assert_usual(read_text("a,b,c\n1,2,1\n-3.5,4e2,0\n", ""));
	assert_usual(read_text("a,b,c\n1,1,2\n-3.5,0,4e2\n", "label=b"));
	assert_usual(read_text("a,b,c\n1,1,2\n-3.5,0,4e2\n", "label=1 label=2"));
	assert_usual(read_text("1,1,2\n0,-3.5,4e2\n", "label=1"));
	assert_usual(read_text("3,2,1\n1,2,1\n-3.5,4e2,0\n", "header=yes"));
	assert_usual(read_text("3,2,1\n1,1,2\n-3.5,0,4e2\n", "header=yes label=2"));
	assert_usual(read_text("\"a, or\n\"\"b\"\"\",b,c\n1,2,1\n-3.5,4e2,0\n", ""));
	refuses_text("width,kind\n1,2\n", "label=knid",
		     "'rows.csv' has no column 'knid'; did you mean 'kind'?");
	refuses_text("width,kind\n1,2\n", "label=3", "'rows.csv' has no column '3' (2 columns)");
	refuses_text("1,2\n1,2\n", "label=kind",
		     "'rows.csv' has no column 'kind' (2 columns, no header found; use a column "
		     "number)");
}

static void words_are_numbered_in_sorted_order(void **state)
{
	struct dataset train, test;

	(void)state;
	write_text("train.csv", "1,cat\n2,ant\n3,dog\n4,cat\n");
	write_text("test.csv", "5,dog\n6,cat\n");
	train = format_read("csv", "train=train.csv test=test.csv", DATA_TRAIN);
	test = format_read("csv", "train=train.csv test=test.csv", DATA_TEST);
	assert_floats(train.targets, (float[]){ 1, 0, 2, 1 }, 4);
	assert_floats(test.targets, (float[]){ 2, 1 }, 2);
	assert_int_equal(train.classes, 3);
	assert_int_equal(test.classes, 3);
	dataset_release(&train);
	dataset_release(&test);
	write_text("test.csv", "\n\n6,cow\n");
	format_refuses("csv", "train=train.csv test=test.csv", DATA_TEST,
		       "test.csv:3: column 2: label 'cow' does not occur in the training data");
	format_refuses("csv", "train=train.csv classes=2", DATA_TRAIN,
		       "train.csv:3: column 2: too many classes at label 'dog': the data has 3 "
		       "distinct labels, but "
		       "data.classes is 2");
}

/* Whatever they are called: each file has the classes 0, 1, 0, 1. */
static void different_labels_are_the_classes(void **state)
{
	static const char *const labels[][2] = {
		{ "1", "2" }, { "-1", "+1" }, { "0.0", "1.0" }, { "0", "9" }, { "no", "yes" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(labels); i++) {
		char *text = xasprintf("3,%s\n4,%s\n5,%s\n6,%s\n", labels[i][0], labels[i][1],
				       labels[i][0], labels[i][1]);
		struct dataset dataset = read_text(text, "");

		assert_int_equal(dataset.classes, 2);
		assert_floats(dataset.targets, (float[]){ 0, 1, 0, 1 }, 4);
		dataset_release(&dataset);
		free(text);
	}
	write_text("train.csv", "5,1\n7,4\n");
	write_text("test.csv", "\n7,3\n");
	format_refuses("csv", "train=train.csv test=test.csv", DATA_TEST,
		       "test.csv:2: column 2: label '3' does not occur in the training data");
}

static void runs_of_version_1_keep_their_rules(void **state)
{
	struct dataset dataset = read_text("7,1\n5,2\n", "version=1");

	(void)state;
	assert_int_equal(dataset.classes, 3); /* labels are the class numbers */
	assert_floats(dataset.targets, (float[]){ 1, 2 }, 2);
	dataset_release(&dataset);
	dataset = read_text("0,1,2\n.5,.1,0\n.3,.2,1\n", "version=1");
	assert_int_equal(dataset.count, 3); /* names are words */
	dataset_release(&dataset);
	dataset = read_text("ham,go home\nspam,win now\nham,call me\n", "version=1 label=1 text=2");
	assert_int_equal(dataset.count, 2);
	dataset_release(&dataset);
	for (int version = 1; version <= 2; version++) { /* capitals beyond ASCII were letters */
		char *more = xasprintf("header=no label=1 text=2 version=%d", version);

		dataset = read_text("0,\xc3\x84 \xc3\xa4\n1,\xc3\xa4\n", more);
		assert_int_equal(dataset.shape.dim[0], 3 - version);
		dataset_release(&dataset);
		free(more);
	}
	dataset = read_text(",a,y\n0,5,1\n1,6,0\n", "version=1");
	assert_int_equal(dataset.shape.dim[0], 2); /* with the index */
	dataset_release(&dataset);
	write_text("train.csv", "a,b,y\n1,2,0\n3,4,1\n");
	write_text("test.csv", "b,a,y\n1,2,0\n");
	dataset = format_read("csv", "train=train.csv test=test.csv standardise=no version=1",
			      DATA_TEST);
	assert_floats(dataset.floats, (float[]){ 1, 2 }, 2); /* by place */
	dataset_release(&dataset);
}

static void class_numbers_are_checked(void **state)
{
	(void)state;
	refuses_text("1,0\n1,1.5\n", "",
		     "rows.csv:2: column 2: label '1.5' is not an integer; for regression set "
		     "data.task: regress");
	refuses_text("1,cat\n1,0\n", "version=2",
		     "rows.csv:2: column 2: label '0' is a number, but other labels are text");
	refuses_text("a,b\n1,cat\n1,\n", "",
		     "rows.csv:3: column 'b': the label is missing; to skip such rows, set "
		     "data.missing to drop");
	refuses_text("1,n/a\n1,0\n1,1\n", "",
		     "rows.csv:1: column 2: the label is missing ('n/a'); to skip such rows, "
		     "set data.missing to drop");
	refuses_text("1,0\n1,2\n", "classes=2",
		     "rows.csv:2: column 2: label 2 is out of range 0..1");
	refuses_text("1,0\n1,-1\n", "classes=2",
		     "rows.csv:2: column 2: label -1 is out of range 0..1");
}

static void values_to_regress_are_numbers(void **state)
{
	struct dataset dataset = read_text("1,2.5\n2,-1e3\n", "task=regress");

	(void)state;
	assert_int_equal(dataset.classes, 0);
	assert_floats(dataset.targets, (float[]){ 2.5f, -1000 }, 2);
	dataset_release(&dataset);
	refuses_text("1,50%\n2,0.5\n", "task=regress",
		     "rows.csv:2: column 2: '0.5' has no percent sign, unlike other values of this "
		     "column or of the training data");
	refuses_text("1,2\n2,x\n", "task=regress",
		     "rows.csv:2: column 2: 'x' is not a finite number; check data.label and "
		     "data.task, or list missing-value markers in data.na_values");
}

static void broken_files_are_refused_with_line_and_column(void **state)
{
	(void)state;
	refuses_text("", "", "'rows.csv' is empty");
	refuses_text("\n \n", "", "'rows.csv' is empty");
	refuses_text("a,b\n", "", "'rows.csv' has a header but no data rows");
	refuses_text(
		"1\n2\n", "",
		"'rows.csv' has only one column when split at each comma; check data.delimiter");
	refuses_text("1,2,0\n\n1,0\n", "version=3", "rows.csv:3: found 2 fields, expected 3");
	refuses_text("1,2,0\n1,2,3,0\n", "", "rows.csv:2: found 4 fields, expected 3");
	refuses_text("1,2,0\n1,x,0\n", "",
		     "rows.csv:2: column 2: 'x' is not a finite number; list non-numeric columns "
		     "in data.categorical, data.text or data.omit, and missing-value markers in "
		     "data.na_values");
	refuses_text("1,true,0\n1,Yes,0\n", "",
		     "rows.csv:2: column 2: 'Yes' is not a finite number; write true or false, or "
		     "train with the column in data.categorical");
	refuses_text("a,b,c\n1,2,0\n1,x,0\n", "",
		     "rows.csv:3: column 'b': 'x' is not a finite number; list non-numeric columns "
		     "in data.categorical, data.text or data.omit, and missing-value markers in "
		     "data.na_values");
	refuses_text("1,2,0\n2023-05-17,1,0\n", "",
		     "rows.csv:2: column 1: '2023-05-17' is a date or time, not a number; add its "
		     "column to data.omit");
	refuses_text("1,2,0\ninf,1,0\n", "",
		     "'rows.csv': column 1 is missing 1 of 2 values (first on line 2); set "
		     "data.missing to mean or drop");
	refuses_text("1,2,0\n1e39,1,0\n", "",
		     "rows.csv:2: column 1: '1e39' is too large for float32");
	refuses_text("1,2,0\n\"1\n\n\n,2,0\n", "",
		     "rows.csv:2: column 1: unterminated quote; if quotes are ordinary characters "
		     "in this file, set data.quote: no");
	refuses_text("1,2,0\n1,\"2\"x,0\n", "",
		     "rows.csv:2: column 2: unexpected text after the closing quote; if quotes are "
		     "ordinary characters in this file, set data.quote: no");
	refuses_text("a,b,\"c\nd\"\n1,2,0\n1,$,0\n", "",
		     "rows.csv:4: column 'b': '$' is not a finite number; list non-numeric columns "
		     "in data.categorical, data.text or data.omit, and missing-value markers in "
		     "data.na_values");
	scratch_write("rows.csv", "1,2\0,0\n", 7);
	format_refuses("csv", "train=rows.csv", DATA_TRAIN, "'rows.csv' is not a text file");
}

static void files_of_another_kind_are_named(void **state)
{
	static const char *const files[][2] = {
		{ "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n",
		  "'rows.csv' is a Git LFS pointer; fetch the data with `git lfs pull`" },
		{ "<HTML>404 Not Found</HTML>",
		  "'rows.csv' is an HTML page; check that the download succeeded" },
		{ "PK\3\4\x14", "'rows.csv' is a zip archive; extract it with `unzip`" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		refuses_text(files[i][0], "", files[i][1]);
}

/* The ways of spreadsheets, Windows and people. `more`: further settings. */
static void other_ways_of_writing_give_the_same_samples(void **state)
{
	static const struct {
		const char *text, *more;
	} files[] = {
		{ "sep=;\n1;2;1\n-3,5;400;0\n", "" },
		{ "1;2;1\n-3.5;4e2;0\n", "" },
		{ "1\t2\t1\n-3.5\t4e2\t0\n", "" },
		{ " 1   2 1\n -3.5 4e2\t0\n", "" },
		{ "1,2,1\r-3.5,4e2,0\r", "" },
		{ "1;2,0;1\n-3,5;400,0;0\n", "" },
		{ "a,b,y\n1,2,1\n(3.5),\"400.0\",0\n", "" },
		{ "a,b,y\n1,2,1\n\xe2\x88\x92"
		  "3.5,\xef\xbc\x94\xef\xbc\x90\xef\xbc\x90,0\n",
		  "" },
		{ "a,b,y\n1,2,1\n3.5-,400,0\n", "" },
		{ "Report of May,,\n,,\na,b,y\n1,2,1\n-3.5,400,0\n,,\n", "" },
		{ "# exported\n# from here\na,b,y\n1,2,1\n-3.5,400,0\n", "" },
		{ "a,b,y\nkg,cm,-\n1,2,1\n-3.5,400,0\n", "" },
		{ "a,b,y\n-,$,\n1,2,1\n-3.5,400,0\n", "" },
		{ "a,b,y,\n1,2,1,\n-3.5,400,0,\n", "" },
		{ ",a,b,y\n17,1,2,1\n4,-3.5,400,0\n", "" },
		{ "Unnamed: 0,a,b,y\n17,1,2,1\n4,-3.5,400,0\n", "" },
		{ "a,b,y\nr1,1,2,1\nr2,-3.5,400,0\n", "" },
		{ "a,id,no,b,y\n1,x,x,2,1\n-3.5,y,x,400,0\n", "omit=2-3" },
		{ "A,B,Y\n1,1,2\n-3.5,0,400\n", "label=b" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		assert_usual(read_text(files[i].text, files[i].more));
}

/* How many samples `text` has, and a part of the note on it; "": none. */
static void takes(const char *text, const char *more, size_t samples, const char *note)
{
	struct dataset dataset = read_text(text, more);
	const char *notes = dataset.notes ? dataset.notes : "";

	assert_int_equal(dataset.count, samples);
	if (note[0] ? !strstr(notes, note) : notes[0])
		fail_msg("not '%s', but: %s", note, notes);
	dataset_release(&dataset);
}

static void names_are_told_from_samples(void **state)
{
	(void)state;
	takes("a,b\n1,0\n2,1\n", "", 2, "");
	takes("ham,see you\nspam,win a prize\nham,call me\nspam,free call\n", "label=1 text=2", 4,
	      "no header found");
	takes("kind,said\nham,see you\nspam,win a prize\nham,call me\n", "label=kind text=said", 3,
	      "");
	takes("kind,said\nham,see you\nspam,win a prize\nham,call me\n", "label=1 text=2", 3,
	      "treating line 1 as the header because none of its values appears in later rows");
	takes("size,spam\n1,spam\n2,ham\n3,spam\n", "", 3,
	      "some of its values appear in no later row");
	takes("sex,smoker,y\nf,smoker,a\nm,no,b\nf,no,a\nm,smoker,b\n", "categorical=1-2", 4,
	      "treating line 1 as the header");
	takes("rare,no,a\nf,smoker,a\nm,no,b\nf,no,a\nm,smoker,b\n", "categorical=1-2", 5,
	      "no header found");
	takes("0,1,2\n.5,.1,0\n.3,.2,1\n", "", 2, "because it numbers the columns from 0");
	takes(",0,1,2\n0,.5,.1,0\n1,.3,.2,1\n", "", 2, "ignoring unnamed column 1");
	takes("0,1\n5,0\n7,1\n", "", 3, "no header found");
	takes("id,2019,2020,y\n1,5,3,0\n2,5,6,1\n", "", 2, "only text and years");
	takes("n/k,3,0\n1,5,1\n2,5,1\n", "header=yes", 2, "");
	refuses_text("sep=a\n1\n2\n", "",
		     "'rows.csv' has only one column when split at each character from the "
		     "\"sep=\" line; check data.delimiter");
	refuses_text("n/k,3,0\n1,5,1\n2,5,1\n", "",
		     "rows.csv:1: column 1: 'n/k' is not a finite number; list non-numeric columns "
		     "in data.categorical, data.text or data.omit, and missing-value markers in "
		     "data.na_values");
}

static void doubtful_tables_are_named(void **state)
{
	(void)state;
	takes("1;2;1\n5;4;0\n", "", 2, "detected semicolon as the delimiter; set data.delimiter");
	takes("1;2;1\n5;4;0\n", "delimiter=semicolon header=no", 2, "");
	takes("1,14,1065\n2,12,520\n1,13,1050\n3,12,630\n", "", 4,
	      "column 3 has 4 distinct labels in 4 samples, each treated as a class; check "
	      "data.label");
	takes("1,yes\n2,no\n3,Yes\n4,no\n5,yes\n6,no\n", "", 6,
	      "column 2 has both 'Yes' and 'yes', which are treated as different categories; "
	      "to merge them, use one spelling throughout the file");
	takes("1,cat\n2,NA\n3,cat\n4,dog\n5,cat\n6,dog\n7,NA\n", "", 7,
	      "label 'NA' in column 2 is treated as a class");
	takes("Oslo,1\nOSLO,0\nOslo,1\nBern,0\n", "categorical=1", 4, "has both 'Oslo' and 'OSLO'");
	takes("x,test\n1,+ve\n2,-ve\n4,+ve\n5,-ve\n", "", 4, "");
	takes("kind,y\nA,1\nA-,0\nA+,1\n<5,0\n>5,1\nv1.5,0\nv15,1\n", "categorical=kind", 7, "");
	takes("job,y\npart-time,1\npart time,0\npart-time,1\nfull,0\n", "categorical=job", 4,
	      "column 'job' has both 'part");
	takes("x,pay\n1,<=50K\n2,<=50K.\n4,<=50K\n5,<=50K\n", "", 4,
	      "column 'pay' has both '<=50K");
	takes("1,3,a\n2,1,b\n1,3,b\n2,1,a\n1,3,b\n2,1,a\n1,3,b\n2,1,a\n1,3,b\n13,19,Total\n", "", 9,
	      "ignoring line 10, which looks like a row of totals");
	takes("ham\t\"win\nspam\tcall me\nham\tgo\nspam\tnow\"\nham\tyes\nspam\tno\n",
	      "label=1 text=2 header=no", 3,
	      "found 1 quoted field that may span several rows (line 1)");
}

static void quotes_may_be_characters(void **state)
{
	(void)state;
	takes("ham\t\"Happy\" she said\nspam\tWin\nham\tcall \"later\"\nspam\t\"free\n",
	      "quote=no header=no delimiter=tab label=1 text=2", 4, "");
}

static void decimals_and_thousands_are_told_apart(void **state)
{
	struct dataset dataset;

	(void)state;
	dataset = read_text("a,b,y\n22,\"1,207.20\",0\n25,\"2,008\",1\n", "");
	assert_floats(dataset.floats, (float[]){ 22, 1207.2f, 25, 2008 }, 4);
	dataset_release(&dataset);
	dataset = read_text("a;b;y\n22;1.207,20;0\n25;2.008;1\n", "");
	assert_floats(dataset.floats, (float[]){ 22, 1207.2f, 25, 2008 }, 4);
	dataset_release(&dataset);
	dataset = read_text("a;b;y\n950;1\xc2\xa0"
			    "207,5;0\n1.266;2 008;1\n",
			    "decimal=comma");
	assert_floats(dataset.floats, (float[]){ 950, 1207.5f, 1266, 2008 }, 4);
	dataset_release(&dataset);
	refuses_text("a;y\n950;0\n1.266;1\n", "",
		     "rows.csv:3: column 'a': cannot tell whether '1.266' uses '.' as a decimal or "
		     "thousands "
		     "separator; set data.decimal to 'point' or 'comma'");
	refuses_text("a;y\n950;0\n1,266;1\n", "",
		     "rows.csv:3: column 'a': cannot tell whether '1,266' uses ',' as a decimal or "
		     "thousands separator; set data.decimal to 'point' or 'comma'");
	refuses_text("a;y\n9,5;0\n1.5;1\n", "decimal=comma",
		     "rows.csv:3: column 'a': cannot parse '1.5' as a number with a decimal comma; "
		     "check "
		     "data.decimal");
}

static void missing_numbers_are_counted_filled_or_dropped(void **state)
{
	static const char train[] = "age,fare,y\n22,7,0\n,8,1\n31,9,1\n37,?,0\n";
	struct dataset dataset;

	(void)state;
	refuses_text(train, "",
		     "'rows.csv': column 'age' is missing 1 of 4 values (first on line 3), column "
		     "'fare' is missing 1 of 4 values (first on line 5); set data.missing to mean "
		     "or drop");
	dataset = read_text(train, "missing=mean");
	assert_floats(dataset.floats, (float[]){ 22, 7, 30, 8, 31, 9, 37, 8 }, 8);
	dataset_release(&dataset);
	takes(train, "missing=drop", 2, "dropped 2 of 4 rows with a missing value or label");
	write_text("train.csv", train);
	write_text("test.csv", "age,fare,y\nNA,5,0\n");
	dataset = format_read("csv", "train=train.csv test=test.csv missing=mean standardise=no",
			      DATA_TEST);
	assert_floats(dataset.floats, (float[]){ 30, 5 }, 2); /* the mean of the training part */
	dataset_release(&dataset);
	refuses_text("a,b,y\n1,NA,0\n2,NA,1\n", "missing=mean",
		     "'rows.csv': column 'b' has only missing values; add it to data.omit");
}

/* What is said of a test part that is read. */
static void notes_on_test(const char *text, const char *note)
{
	struct dataset dataset;

	write_text("test.csv", text);
	dataset = format_read("csv", "train=train.csv test=test.csv", DATA_TEST);
	assert_string_equal(dataset.notes, note);
	dataset_release(&dataset);
}

static void test_samples_have_the_columns_of_the_training_ones(void **state)
{
	static const char both[] = "train=train.csv test=test.csv standardise=no";
	struct dataset dataset;

	(void)state;
	write_text("train.csv", "1,2,0\n3,4,1\n");
	write_text("test.csv", "1,0\n");
	format_refuses("csv", both, DATA_TEST, "'test.csv' has 2 columns, but 'train.csv' has 3");
	write_text("train.csv", "a,b,y\n1,2,0\n3,4,1\n");
	write_text("test.csv", "Y,b,a\n1,6,5\n0,8,7\n");
	dataset = format_read("csv", both, DATA_TEST);
	assert_floats(dataset.floats, (float[]){ 5, 6, 7, 8 }, 4);
	assert_floats(dataset.targets, (float[]){ 1, 0 }, 2);
	dataset_release(&dataset);
	write_text("test.csv", "a,c,y\n1,6,0\n");
	format_refuses("csv", both, DATA_TEST,
		       "'test.csv' has no column 'b', but 'train.csv' does");
	notes_on_test("a,b,c,y\n1,6,2,0\n",
		      "'test.csv': ignoring columns that are not in 'train.csv': 'c'\n");
	notes_on_test("c,a,b,d,y\nx,1,6,,0\n",
		      "'test.csv': ignoring columns that are not in 'train.csv': 'c', 'd'\n");
	write_text("test.csv", "5,6,1\n");
	dataset = format_read("csv", both, DATA_TEST);
	assert_non_null(strstr(dataset.notes, "columns are matched by position"));
	dataset_release(&dataset);
}

static void numbers_keep_their_digits_until_they_are_standardised(void **state)
{
	struct dataset dataset = read_text("1700000001,0\n1700000003,1\n", "standardise=yes");

	(void)state;
	assert_floats(dataset.floats, (float[]){ -1, 1 }, 2);
	dataset_release(&dataset);
	dataset = read_text("0.1,0\n0.1,1\n0.1,1\n", "standardise=yes");
	for (size_t i = 0; i < 3; i++) /* not the rounding of their mean */
		assert_true(fabsf(dataset.floats[i]) < 1e-9f);
	dataset_release(&dataset);
}

static void values_are_standardised_with_the_numbers(void **state)
{
	struct dataset dataset = read_text("1,10\n3,30\n", "task=regress standardise=yes");

	(void)state;
	assert_floats(dataset.targets, (float[]){ -1, 1 }, 2);
	assert_true(dataset_loss_scale(&dataset) == 100);
	assert_true(dataset_mean_loss(&dataset, &dataset) == 100);
	dataset_release(&dataset);
	dataset = read_text("1,10\n3,30\n", "task=regress standardise=yes version=1");
	assert_floats(dataset.targets, (float[]){ 10, 30 }, 2);
	dataset_release(&dataset);
}

static void the_schema_tells_inputs_and_classes(void **state)
{
	struct dataset dataset =
		read_text("town,area,said,y\nA,20,go,no\nB,40,go on,yes\n",
			  "categorical=town text=said standardise=yes missing=mean");
	struct buf text = { 0 };

	(void)state;
	json_print(dataset.schema, 0, &text);
	assert_string_equal(
		buf_text(&text),
		"{\"label\":{\"column\":\"y\",\"classes\":[\"no\",\"yes\"]},\"inputs\":["
		"{\"column\":\"area\",\"missing\":30.0,\"shift\":30.0,\"scale\":10.0},"
		"{\"column\":\"town\",\"word\":\"A\"},{\"column\":\"town\",\"word\":\"B\"},"
		"{\"word\":\"go\"},{\"word\":\"on\"}],"
		"\"texts\":[\"said\"],\"columns\":[\"town\",\"area\",\"said\",\"y\"]}");
	buf_release(&text);
	dataset_release(&dataset);
}

static void separate_accents_belong_to_their_letters(void **state)
{
	struct dataset dataset = read_text("Mu\xcc\x88nchen,1\nM\xc3\xbcnchen,0\nOslo,1\n",
					   "categorical=1 header=no");

	(void)state;
	assert_int_equal(dataset.shape.dim[0], 2);
	dataset_release(&dataset);
}

static void standardised_features_have_mean_0_and_variance_1(void **state)
{
	struct dataset train, test;

	(void)state;
	write_text("train.csv", "1,7,0\n3,7,1\n");
	write_text("test.csv", "4,8,1\n");
	train = format_read("csv", "train=train.csv test=test.csv", DATA_TRAIN);
	test = format_read("csv", "train=train.csv test=test.csv", DATA_TEST);
	assert_floats(train.floats, (float[]){ -1, 0, 1, 0 }, 4);
	assert_floats(test.floats, (float[]){ 2, 0 }, 2); /* 7 was constant */
	dataset_release(&train);
	dataset_release(&test);
}

/* Cuts and changes a file in every place: refused or read, but never a crash. */
static void damaged_text_never_crashes(void **state)
{
	static const char text[] =
		"a,\"b \"\"q\"\"\",kind\r\n1,\"2\",cat\n\n3.5,-4e2,\"d\nog\"\r\n";
	static const char strange[] = "\"\n\r,x1\0 -";
	struct part part = format_part("csv", "train=rows.csv");

	(void)state;
	for (size_t i = 0; i < sizeof(text); i++) {
		for (size_t s = 0; s < sizeof(strange); s++) {
			char changed[sizeof(text)];
			struct dataset dataset;
			struct error err;

			memcpy(changed, text, sizeof(text));
			changed[i] = strange[s];
			scratch_write("rows.csv", changed, s ? sizeof(text) - 1 : i);
			if (format_load(&part, DATA_TRAIN, &dataset, &err) == 0)
				dataset_release(&dataset);
		}
	}
	part_release(&part);
}

static void large_training_data_loads_despite_an_invalid_test_file(void **state)
{
	struct buf text = { 0 };
	struct dataset data;

	(void)state;
	setenv("XDG_CACHE_HOME", scratch, 1);
	buf_addf(&text, "a,y\n");
	while (text.length < CACHE_SMALL_BYTES)
		buf_addf(&text, "0.1234567890123456,0\n0.6543210987654321,1\n");
	write_text("empty.csv", "");
	data = format_read_text("csv", "large.csv", text.data, "test=empty.csv");
	format_refuses("csv", "train=large.csv test=empty.csv", DATA_TEST, "'empty.csv' is empty");
	dataset_release(&data);
	buf_release(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(large_training_data_loads_despite_an_invalid_test_file),
		cmocka_unit_test(many_ways_of_writing_are_read),
		cmocka_unit_test(the_label_is_found_by_name_or_number),
		cmocka_unit_test(words_are_numbered_in_sorted_order),
		cmocka_unit_test(class_numbers_are_checked),
		cmocka_unit_test(different_labels_are_the_classes),
		cmocka_unit_test(runs_of_version_1_keep_their_rules),
		cmocka_unit_test(values_to_regress_are_numbers),
		cmocka_unit_test(files_of_another_kind_are_named),
		cmocka_unit_test(other_ways_of_writing_give_the_same_samples),
		cmocka_unit_test(names_are_told_from_samples),
		cmocka_unit_test(doubtful_tables_are_named),
		cmocka_unit_test(quotes_may_be_characters),
		cmocka_unit_test(decimals_and_thousands_are_told_apart),
		cmocka_unit_test(missing_numbers_are_counted_filled_or_dropped),
		cmocka_unit_test(numbers_keep_their_digits_until_they_are_standardised),
		cmocka_unit_test(values_are_standardised_with_the_numbers),
		cmocka_unit_test(the_schema_tells_inputs_and_classes),
		cmocka_unit_test(separate_accents_belong_to_their_letters),
		cmocka_unit_test(broken_files_are_refused_with_line_and_column),
		cmocka_unit_test(test_samples_have_the_columns_of_the_training_ones),
		cmocka_unit_test(standardised_features_have_mean_0_and_variance_1),
		cmocka_unit_test(damaged_text_never_crashes),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
