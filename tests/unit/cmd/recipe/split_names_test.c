/* The splits that the names of files reveal. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/split_names.h"
#include "lib/base/memory.h"

/* `expected` has a letter for each path: train, test (e), validation or none. */
static void assert_found(enum shard_split *(*find)(char *const *, size_t, size_t), const char *line,
			 size_t root, const char *expected)
{
	char *copy = xstrdup(line), *paths[8], *rest, found[9] = "";
	enum shard_split *splits;
	size_t count = 0;

	for (char *path = strtok_r(copy, " ", &rest); path; path = strtok_r(NULL, " ", &rest))
		paths[count++] = path;
	splits = find(paths, count, root);
	for (size_t i = 0; i < count; i++)
		found[i] = "-tev"[splits[i]];
	assert_string_equal(found, expected);
	free(splits);
	free(copy);
}

static void assert_splits(const char *line, size_t root, const char *expected)
{
	assert_found(split_names_find, line, root, expected);
}

static void assert_guess(const char *line, const char *expected)
{
	assert_found(split_names_guess, line, 0, expected);
}

static void irregular_names_are_guessed(void **state)
{
	(void)state;
	assert_guess("train_a81f.csv test_c07e.csv sample_submission.csv", "te-");
	assert_guess("2023_loan_train.csv loans-test-final.csv", "te");
	assert_guess("LoanTrain.csv TestData.csv", "te");
	assert_guess("trainset.csv testdata.csv", "te");
	assert_guess("train.csv eval.csv holdout.csv", "tve");
	assert_guess("train-images-idx3-ubyte t10k-images-idx3-ubyte", "te");
	assert_guess("loans.csv loans_test.csv val_loans.csv", "tev");
	assert_guess("train/a.txt train/the_end.txt test/b.txt", "tte");
}

static void incidental_words_are_not_guessed(void **state)
{
	(void)state;
	assert_guess("night_train.txt turing_test.txt a.txt b.txt c.txt", "-----");
	assert_guess("the_train_robbery.txt the_test_of_time.txt", "--");
	assert_guess("blood_test.csv scans.csv", "--");
	assert_guess("train.csv testimony.csv evaluator.csv", "t--");
}

static void plain_names_are_splits(void **state)
{
	(void)state;
	assert_splits("train-00.csv Test_01.csv val.csv other.csv", 0, "tev-");
	assert_splits("split=train/a.csv split=test/a.csv", 0, "te");
	assert_splits("test_batch.bin data_batch_1.bin", 0, "e-");
}

static void other_names_need_a_twin(void **state)
{
	(void)state;
	assert_splits("seg_train/1.png seg_test/1.png", 0, "te");
	assert_splits("blood_test.csv train_schedule.csv", 0, "--");
	assert_splits("contest.csv latest.csv", 0, "--");
}

static void valid_and_dev_need_a_training_file(void **state)
{
	(void)state;
	assert_splits("valid/1.png invalid/1.png dev.csv", 0, "---");
	assert_splits("train.csv valid.csv dev.csv", 0, "tvv");
}

static void the_root_is_ignored(void **state)
{
	(void)state;
	assert_splits("test/a.csv test/b.csv", strlen("test/"), "--");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(plain_names_are_splits),
		cmocka_unit_test(other_names_need_a_twin),
		cmocka_unit_test(valid_and_dev_need_a_training_file),
		cmocka_unit_test(irregular_names_are_guessed),
		cmocka_unit_test(incidental_words_are_not_guessed),
		cmocka_unit_test(the_root_is_ignored),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
