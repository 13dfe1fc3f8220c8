/* Precision, recall and F1, against scikit-learn, of samples that ranks share unevenly. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/slice.h"
#include "lib/base/wire.h"
#include "lib/protocol/class_scores.h"

enum { SAMPLES = 12, CLASSES = 6 };

static const uint8_t actual[SAMPLES] = { 0, 0, 0, 1, 1, 2, 2, 2, 2, 4, 0, 2 };
static const uint8_t predicted[SAMPLES] = { 0, 1, 0, 1, 2, 2, 2, 0, 2, 3, 0, 1 };

/* Scores of a rank's slice, as they arrive at the orchestrator. */
static struct class_scores part_of(size_t world, size_t rank)
{
	struct class_scores own, got;
	struct buf message = { 0 };
	struct wire wire;
	size_t count, first = slice_start(SAMPLES, world, rank, &count);

	class_scores_new(&own, CLASSES, false);
	for (size_t i = first; i < first + count; i++)
		class_scores_note(&own, actual[i], predicted[i]);
	class_scores_put(&message, &own);
	wire = wire_reader(message.data, message.length);
	got = class_scores_get(&wire);
	assert_false(wire.failed);
	assert_int_equal(wire.left, 0);
	class_scores_release(&own);
	buf_release(&message);
	return got;
}

static void near(const struct json *json, const char *key, double expected)
{
	assert_true(fabs(json_get_real(json, key, NAN) - expected) < 1e-12);
}

static void any_number_of_ranks_gives_the_figures_of_scikit_learn(void **state)
{
	static const size_t worlds[] = { 1, 2, 5, 8, 16 };
	/* precision_recall_fscore_support(actual, predicted, zero_division=0) */
	static const double known[][3] = { { 0.75, 0.75, 0.75 },
					   { 1 / 3.0, 0.5, 0.4 },
					   { 0.75, 0.6, 2 / 3.0 },
					   { 0, 0, 0 },
					   { 0, 0, 0 } };
	struct error err;

	(void)state;
	for (size_t w = 0; w < sizeof(worlds) / sizeof(*worlds); w++) {
		struct class_scores sum = { 0 };
		struct json *means = json_object_new(), *list;

		for (size_t rank = 0; rank < worlds[w]; rank++) {
			struct class_scores part = part_of(worlds[w], rank);

			assert_int_equal(class_scores_add(&sum, &part, &err), 0);
			class_scores_release(&part);
		}
		list = class_scores_json(&sum, NULL);
		for (size_t i = 0; i < sizeof(known) / sizeof(*known); i++) {
			near(json_at(list, i), "precision", known[i][0]);
			near(json_at(list, i), "recall", known[i][1]);
			near(json_at(list, i), "f1", known[i][2]);
		}
		class_scores_add_means(means, &sum); /* average='macro': without class 5 */
		near(means, "precision", 0.36666666666666664);
		near(means, "recall", 0.37);
		near(means, "f1", 0.3633333333333333);
		json_free(means);
		json_free(list);
		class_scores_release(&sum);
	}
}

static void samples_are_mistaken_for_the_class_that_most_of_them_get(void **state)
{
	static const char text[] = "[\"a\", \"b\", \"c\", \"d\", \"e\", 7.5]";
	struct class_scores scores;
	struct error err;
	struct json *names = json_parse(text, sizeof(text) - 1, &err), *list;
	char *name = class_name(names, 5);

	(void)state;
	class_scores_new(&scores, CLASSES, true);
	for (size_t i = 0; i < SAMPLES; i++)
		class_scores_note(&scores, actual[i], predicted[i]);
	list = class_scores_json(&scores, names);
	assert_string_equal(json_get_text(json_at(list, 0), "mistaken_for"), "b");
	assert_string_equal(json_get_text(json_at(list, 4), "mistaken_for"), "d");
	assert_null(json_get(json_at(list, 3), "mistaken_for"));
	assert_string_equal(name, "7.5");
	class_scores_release(&scores);
	json_free(names);
	json_free(list);
	free(name);
}

static void names_are_shown_without_control_characters(void **state)
{
	char text[CLASS_TEXT];

	(void)state;
	assert_string_equal(class_show(text, "T-shirt, gr\xc3\xbcn"), "T-shirt, gr\xc3\xbcn");
	assert_string_equal(class_show(text, "a\x1b[2J\nb\xff"), "a?[2J?b?");
	assert_string_equal(class_show(text, "abcdefghijklmnopqrstuvwxyz"),
			    "abcdefghijklmnopqrstuvwx...");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_number_of_ranks_gives_the_figures_of_scikit_learn),
		cmocka_unit_test(samples_are_mistaken_for_the_class_that_most_of_them_get),
		cmocka_unit_test(names_are_shown_without_control_characters),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
