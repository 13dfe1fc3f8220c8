/* NumPy's files: what is read, and one clear line for everything that is wrong with them. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "tests/support/format.h"

#define PLAIN "train.x=x train.y=y "

static char root[4096];

static int make_files(void **state)
{
	static const float x[] = { 1, -2, 3.5f, 4, 5, 6 };
	static const uint8_t y[] = { 0, 2, 1 };

	if (!getcwd(root, sizeof(root)) || scratch_make(state) < 0)
		return -1;
	npy_write("x", "<f4", "3, 2", x, sizeof(x));
	npy_write("y", "|u1", "3,", y, sizeof(y));
	return 0;
}

static void floats_of_four_bytes_stay_in_the_file(void **state)
{
	struct dataset train = format_read("npy", PLAIN, DATA_TRAIN);

	(void)state;
	assert_int_equal(train.count, 3);
	assert_int_equal(train.shape.rank, 1);
	assert_int_equal(train.shape.dim[0], 2);
	assert_int_equal(train.classes, 3);
	assert_int_equal(train.file_count, 1);
	assert_true(train.floats[1] == -2 && train.floats[5] == 6);
	assert_true(train.targets[1] == 2);
	dataset_release(&train);
	scratch_pack("x", "packed");
	train = format_read("npy", "train.x=packed train.y=y", DATA_TRAIN);
	assert_true(train.floats[1] == -2 && train.floats[5] == 6);
	dataset_release(&train);
}

/* Each of the two columns has the mean 0 and the variance 1. */
static void assert_standard(const struct dataset *train)
{
	float x[6], targets[3];
	struct batch batch = { .count = 3, .x = x, .targets = targets };

	dataset_gather(train, (uint32_t[]){ 0, 1, 2 }, &batch);
	for (size_t c = 0; c < 2; c++) {
		assert_true(fabs(x[c] + x[2 + c] + x[4 + c]) < 1e-5);
		assert_true(fabs(x[c] * x[c] + x[2 + c] * x[2 + c] + x[4 + c] * x[4 + c] - 3) <
			    1e-5);
	}
}

static void bytes_are_scaled_planes(void **state)
{
	static const uint8_t x[] = { 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11 };
	struct dataset train;

	(void)state;
	npy_write("bytes", "|u1", "3, 2, 2", x, sizeof(x));
	train = format_read("npy", "train.x=bytes train.y=y scale=2 shift=1", DATA_TRAIN);
	assert_int_equal(train.shape.rank, 3);
	assert_memory_equal(train.shape.dim, ((size_t[]){ 1, 2, 2 }), 3 * sizeof(size_t));
	assert_true(train.scale[0] == 2 && train.shift[0] == 1);
	assert_int_equal(dataset_sample(&train, 2)[3], 11);
	dataset_release(&train);
	train = format_read("npy", "train.x=bytes train.y=y standardise=yes", DATA_TRAIN);
	assert_true(fabs(train.shift[0] / train.scale[0] + 5.5) < 1e-5);
	dataset_release(&train);
	train = format_read("npy", PLAIN "standardise=yes", DATA_TRAIN);
	assert_standard(&train);
	dataset_release(&train);
	train = format_read("npy", "train.x=[x,x] train.y=[y,y]", DATA_TRAIN);
	assert_int_equal(train.count, 6);
	assert_memory_equal(dataset_floats(&train, 4), train.floats + 2, 2 * sizeof(float));
	dataset_release(&train);
	format_refuses("npy", "train.x=[bytes,x] train.y=[y,y]", DATA_TRAIN,
		       "'x' has a different sample shape or dtype than the previous file");
	format_refuses("npy", "train.x=bytes train.y=y test.x=x test.y=y", DATA_TEST,
		       "'x' has a different sample shape or dtype than 'bytes'");
}

static void assert_converted(const char *type, const void *elements, size_t length)
{
	struct dataset train;

	npy_write("other", type, "3, 1", elements, length);
	train = format_read("npy", "train.x=other train.y=y", DATA_TRAIN);
	assert_true(train.floats[0] == 1 && train.floats[1] == 100 && train.floats[2] == -3);
	assert_true(dataset_bytes(&train) == 3 * 2 * sizeof(float)); /* with the labels */
	dataset_release(&train);
}

static void other_numbers_become_floats(void **state)
{
	(void)state;
	assert_converted("<f8", (double[]){ 1, 100, -3 }, 24);
	assert_converted("|i1", (int8_t[]){ 1, 100, -3 }, 3);
	assert_converted("<i2", (int16_t[]){ 1, 100, -3 }, 6);
	assert_converted("<i4", (int32_t[]){ 1, 100, -3 }, 12);
	assert_converted("<i8", (int64_t[]){ 1, 100, -3 }, 24);
	npy_write("large", "<f8", "3, 1", (double[]){ 1, 1e39, 1 }, 24);
	format_refuses("npy", "train.x=large train.y=y", DATA_TRAIN,
		       "'large': sample 2: feature 1 is infinite or too large for float32");
	npy_write("nan", "<f4", "3, 2", (float[]){ 1, 1, 1, 1, 1, NAN }, 24);
	format_refuses("npy", "train.x=nan train.y=y", DATA_TRAIN,
		       "'nan': sample 3: feature 2 is NaN");
}

static void labels_are_classes_or_values(void **state)
{
	struct dataset train;

	(void)state;
	npy_write("whole", "<i8", "3, 1", (int64_t[]){ 4, 0, 1 }, 24);
	train = format_read("npy", "train.x=x train.y=whole", DATA_TRAIN);
	assert_int_equal(train.classes, 5);
	assert_true(train.targets[0] == 4);
	dataset_release(&train);
	format_refuses("npy", "train.x=x train.y=whole classes=3", DATA_TRAIN,
		       "'whole': sample 1: label 4 is out of range 0..2");
	npy_write("negative", "<i4", "3,", (int32_t[]){ 1, 0, -1 }, 12);
	format_refuses("npy", PLAIN "test.x=x test.y=negative", DATA_TEST,
		       "'negative': sample 3: label -1 is out of range 0..2");
	train = format_read("npy", "train.x=x train.y=negative", DATA_TRAIN);
	assert_non_null(strstr(train.notes, "label -1 is treated as a class"));
	dataset_release(&train);
	npy_write("real", "<f4", "3,", (float[]){ 1, 0.5, -1 }, 12);
	format_refuses("npy", "train.x=x train.y=real", DATA_TRAIN,
		       "'real': sample 2: label 0.5 is not an integer; for regression set "
		       "data.task: regress");
	train = format_read("npy", "train.x=x train.y=real task=regress", DATA_TRAIN);
	assert_int_equal(train.classes, 0);
	assert_true(train.targets[1] == 0.5f);
	dataset_release(&train);
	npy_write("pairs", "<f4", "3, 2", (float[]){ 1, 2, 3, 4, 5, 6 }, 24);
	format_refuses("npy", "train.x=x train.y=pairs task=regress", DATA_TRAIN,
		       "'pairs' has 2 labels per sample; save one, such as y[:, 0]");
	format_refuses(
		"npy", "train.x=x train.y=pairs", DATA_TRAIN,
		"'pairs': sample 1: its 2 labels are not one-hot (a single 1, otherwise 0); save "
		"one label per sample, such as y.argmax(1)");
	train = format_read("npy", "train.x=x train.y=real task=regress standardise=yes",
			    DATA_TRAIN);
	assert_true(fabs(train.targets[0] * train.target_scale + train.target_shift - 1) < 1e-6);
	assert_true(fabs(train.targets[0] + train.targets[1] + train.targets[2]) < 1e-6);
	dataset_release(&train);
	npy_write("few", "|u1", "2,", "\0\1", 2);
	format_refuses("npy", "train.x=x train.y=few", DATA_TRAIN,
		       "'few' has 2 labels, but 'x' has 3 samples");
	format_refuses("npy", PLAIN "test.x=x", DATA_TEST,
		       "'x' has only the samples; set data.test.y to the label file");
	format_refuses("npy", PLAIN "test.y=y", DATA_TEST,
		       "the test labels have no samples; set data.test.x");
	format_refuses("npy", PLAIN "test.x_array=x_test test.y=y", DATA_TEST,
		       "'x' has only the training samples; set data.test.x to the test file");
}

static void text_labels_are_checked(void **state)
{
	(void)state;
	npy_write("words", "|S2", "3,", "a\0bba\0", 6);
	npy_write("new", "|S1", "3,", "ccc", 3);
	npy_write("empty", "|S1", "3,", "a\0c", 3);
	npy_write("latin", "|S1", "3,", "aa\xe9", 3);
	format_refuses("npy", "train.x=x train.y=words test.x=x test.y=new", DATA_TEST,
		       "'new': sample 3: label 'c' does not occur in the training data");
	format_refuses("npy", "train.x=x train.y=words test.x=x test.y=y", DATA_TEST,
		       "'y': sample 1: the label is a number, but the classes are text");
	format_refuses("npy", "train.x=[x,x] train.y=[words,y]", DATA_TRAIN,
		       "some label files have text and others have numbers; use one kind");
	format_refuses("npy", "train.x=x train.y=empty", DATA_TRAIN,
		       "'empty': sample 2: the label is missing (''); remove the sample");
	format_refuses("npy", "train.x=x train.y=latin", DATA_TRAIN,
		       "'latin': sample 3: the label is not valid UTF-8 text");
	format_refuses("npy", "train.x=words train.y=y", DATA_TRAIN,
		       "'words' has text, but samples must be numbers; for text, save a CSV file");
}

/* Compares the shape, classes, samples and targets of the test split with the file `name`. */
static void assert_case(const char *name, const char *settings)
{
	struct dataset data = format_read("npy", settings, DATA_TEST);
	size_t features = shape_count(&data.shape);
	float *row = xcalloc(features + 1, sizeof(*row));
	struct batch one = { .count = 1, .x = row, .targets = row + features };
	struct buf found = { 0 }, expected = { 0 };
	struct error err;

	json_print(json_get(data.schema, "shape"), 0, &found);
	for (size_t i = 0; i < data.classes; i++) {
		const struct json *class =
			json_at(json_get(json_get(data.schema, "label"), "classes"), i);

		if (json_text(class))
			buf_addf(&found, "'%s'", json_text(class));
		else
			buf_addf(&found, "%g ", json_number(class, NAN));
	}
	for (uint32_t i = 0; i < data.count; i++) {
		dataset_gather(&data, &i, &one);
		buf_add(&found, row, (features + 1) * sizeof(*row));
	}
	assert_int_equal(file_read(&expected, name, SIZE_MAX / 2, &err), 0);
	if (found.length != expected.length || memcmp(found.data, expected.data, found.length) != 0)
		fail_msg("%s differs from numpy.load: %s", name, settings);
	buf_release(&found);
	buf_release(&expected);
	free(row);
	dataset_release(&data);
}

static void random_arrays_have_the_values_of_numpy_load(void **state)
{
	char *command = xasprintf("/usr/bin/python3 '%s/tests/fixtures/arrays.py'", root);
	char name[32], settings[512];
	size_t cases = 0;
	FILE *list;

	(void)state;
	assert_int_equal(system(command), 0);
	list = fopen("cases", "r");
	assert_non_null(list);
	for (; fscanf(list, "%31s %511[^\n]", name, settings) == 2; cases++)
		assert_case(name, settings);
	assert_true(cases > 300);
	fclose(list);
	free(command);
}

static void refuses_header(const char *header, const char *message)
{
	struct buf bytes = { 0 };

	buf_add(&bytes, "\x93NUMPY\2\0", 8);
	wire_put_u32(&bytes, (uint32_t)strlen(header));
	buf_addf(&bytes, "%s", header);
	buf_add(&bytes, (float[]){ 1, 2 }, 8);
	scratch_write("broken", bytes.data, bytes.length);
	format_refuses("npy", "train.x=broken train.y=y", DATA_TRAIN, message);
	buf_release(&bytes);
}

static void what_a_header_says_is_checked(void **state)
{
	(void)state;
	refuses_header("{'descr': '<c8', 'fortran_order': False, 'shape': (1,), }",
		       "'broken' has unsupported dtype '<c8'; save it after astype('float32')");
	refuses_header("{'descr': '|O', 'fortran_order': False, 'shape': (2,), }",
		       "'broken' is an array of pickled Python objects; save it after "
		       "astype('float32'), or astype(str) for text labels");
	refuses_header("{'descr': [('a', '<f4')], 'fortran_order': False, 'shape': (2,), }",
		       "'broken' is a structured array; save a plain one, such as the result of "
		       "numpy.lib.recfunctions.structured_to_unstructured()");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (), }",
		       "'broken' contains a scalar or has a corrupt header; expected an array");
	refuses_header("{'descr': '<f4'}", "'broken' has a corrupt .npy header");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (2, 0), }",
		       "'broken' is empty: dimension 1 is 0");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (1, 1, 1, 1, 1, 2)}",
		       "'broken' has more than 5 dimensions");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (3,)}",
		       "'broken' is truncated: it has 2 of 3 elements");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (1,)}",
		       "'broken' has extra bytes after its 1 elements");
	refuses_header("{'descr': '<f4', 'fortran_order': False, 'shape': (4000000000, "
		       "4000000000)}",
		       "'broken' has an invalid header: the array is too large");
}

static void refuses_bytes(const void *bytes, size_t length, const char *message)
{
	scratch_write("broken", bytes, length);
	format_refuses("npy", "train.x=broken train.y=y", DATA_TRAIN, message);
}

static void broken_files_are_refused(void **state)
{
	struct buf good = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(file_read(&good, "x", 10000, &err), 0);
	refuses_bytes("", 0, "'broken' is not a .npy file");
	refuses_bytes("1,2,3\n4,5,6\n", 12, "'broken' is not a .npy file");
	refuses_bytes("PK\3\4 and more", 13,
		      "'broken' is a truncated or damaged zip archive; copy or save it again");
	refuses_bytes("\x93NUMPY\4\0\0\0", 10, "'broken' has unsupported .npy version 4");
	for (size_t length = 10; length < 128; length += 7)
		refuses_bytes(good.data, length, "'broken' is truncated: its header is incomplete");
	refuses_bytes(good.data, good.length - 1, "'broken' is truncated: it has 5 of 6 elements");
	buf_release(&good);
	format_refuses("npy", "train.x=. train.y=y", DATA_TRAIN,
		       "'.' is a directory; name a file inside it");
}

static void damaged_headers_are_refused(void **state)
{
	(void)state;
	refuses_bytes("\x93NUMPY\1\0", 8, "'broken' is truncated: its header is incomplete");
	refuses_header("{'descr': 'f4', 'fortran_order': False, 'shape': (2,)}",
		       "'broken' has a corrupt .npy header");
	refuses_bytes("\x93NUMPY\2\0\xff\xff\xff\x7f", 12,
		      "'broken' has a header of more than 65536 bytes");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(floats_of_four_bytes_stay_in_the_file),
		cmocka_unit_test(bytes_are_scaled_planes),
		cmocka_unit_test(other_numbers_become_floats),
		cmocka_unit_test(labels_are_classes_or_values),
		cmocka_unit_test(text_labels_are_checked),
		cmocka_unit_test(random_arrays_have_the_values_of_numpy_load),
		cmocka_unit_test(what_a_header_says_is_checked),
		cmocka_unit_test(broken_files_are_refused),
		cmocka_unit_test(damaged_headers_are_refused),
	};

	return cmocka_run_group_tests(tests, make_files, scratch_remove);
}
