/* Samples held out of the training data, for every format. */
#include "tests/support/unit.h"

#include <png.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "runtime/data/core/holdout.h"
#include "runtime/model/batch.h"
#include "tests/support/format.h"

enum { SAMPLES = 20, BITS = 5, CONTEXT = 8 };

/* Settings without a test part. */
static const struct {
	const char *format, *settings;
} examples[] = {
	{ "idx", "train.images=images train.labels=labels standardise=yes" },
	{ "csv", "train=[rows.csv,more.csv] categorical=town standardise=no" },
	{ "jsonl", "train=rows.jsonl label=kind standardise=no" },
	{ "images", "train=photos size=1 channels=1" },
	{ "libsvm", "train=[rows.svm,more.svm]" },
	{ "cifar10", "train=batch standardise=yes" },
	{ "cifar100", "train=batch100" },
	{ "npy", "train.x=x.npy train.y=labels.npy" },
	{ "tokens", "train=[tokens,tokens] layout=uint16 context=2" },
	{ "text", "train=[letters,letters] context=2" },
	{ "chat", "train=chats tokenizer=tokenizer.json context=8" },
	{ "synthetic", "samples=20" },
};

static void write_pictures(const char *name, size_t labels)
{
	struct buf bytes = { 0 };

	for (size_t i = 0; i < SAMPLES; i++) {
		for (size_t k = 0; k < labels; k++)
			buf_add(&bytes, (unsigned char[]){ (unsigned char)(i % 2) }, 1);
		for (size_t k = 0; k < 3072; k++)
			buf_add(&bytes, (unsigned char[]){ (unsigned char)(i * 9 + k) }, 1);
	}
	scratch_write(name, bytes.data, bytes.length);
	buf_release(&bytes);
}

static void write_photo(size_t i)
{
	png_image image = { .version = PNG_IMAGE_VERSION, .width = 1, .height = 1 };
	char *folder = xasprintf("photos/%zu", 2 * i / SAMPLES);
	char *path = xasprintf("%s/%02zu.png", folder, i);
	struct error err;

	assert_int_equal(dir_make(folder, &err), 0);
	assert_true(png_image_write_to_file(&image, path, 0, (uint8_t[]){ (uint8_t)i }, 0, NULL));
	free(folder);
	free(path);
}

/* The prompt of each conversation is its index in binary. */
static void write_chats(void)
{
	char *cache = path_absolute("cache");
	struct buf chats = { 0 };

	setenv("XDG_CACHE_HOME", cache, 1);
	free(cache);
	for (size_t i = 0; i < SAMPLES; i++) {
		buf_addf(&chats, "{\"completion\": \"1\", \"prompt\": \"");
		for (size_t bit = BITS; bit-- > 0;)
			buf_addf(&chats, "%zu", i >> bit & 1);
		buf_addf(&chats, "\"}\n");
	}
	scratch_write("chats", chats.data, chats.length);
	buf_release(&chats);
	write_text(
		"tokenizer.json",
		"{\"pre_tokenizer\": {\"type\": \"ByteLevel\", \"add_prefix_space\": false}, "
		"\"model\": {\"vocab\": {\"0\": 0, \"1\": 1}, \"merges\": []}, \"added_tokens\": "
		"[{\"id\": 2, \"content\": \"<|endoftext|>\", \"special\": true}]}");
}

static int make_files(void **state)
{
	struct buf csv[2] = { 0 }, svm[2] = { 0 }, json = { 0 };
	unsigned char images[16 + SAMPLES] = "\0\0\10\3\0\0\0\24\0\0\0\1\0\0\0\1";
	unsigned char labels[8 + SAMPLES] = "\0\0\10\1\0\0\0\24";
	unsigned char tokens[4 * SAMPLES] = { 0 };
	float x[SAMPLES];

	if (scratch_make(state) < 0)
		return -1;
	buf_addf(&csv[0], "width,town,kind\n");
	buf_addf(&csv[1], "kind,width,town\n");
	for (size_t i = 0; i < SAMPLES; i++) {
		const char *town = i % 3 ? "Rome" : "Oslo";
		unsigned number = (unsigned)i;

		if (i < SAMPLES / 2)
			buf_addf(&csv[0], "%u.5,%s,%u\n", number, town, number % 2);
		else
			buf_addf(&csv[1], "%u,%u.5,%s\n", number % 2, number, town);
		buf_addf(&svm[i < SAMPLES / 2 ? 0 : 1], "%u 1:%u 3:1\n", number % 2, number + 1);
		buf_addf(&json, "{\"width\": %u.5, \"kind\": %u}\n", number, number % 2);
		write_photo(i);
		images[16 + i] = (unsigned char)i;
		labels[8 + i] = i % 2;
		tokens[2 * i] = (unsigned char)i;
		x[i] = (float)i;
	}
	scratch_write("rows.csv", csv[0].data, csv[0].length);
	scratch_write("more.csv", csv[1].data, csv[1].length);
	scratch_write("rows.jsonl", json.data, json.length);
	buf_release(&json);
	scratch_write("rows.svm", svm[0].data, svm[0].length);
	scratch_write("more.svm", svm[1].data, svm[1].length);
	scratch_write("images", images, sizeof(images));
	scratch_write("labels", labels, sizeof(labels));
	scratch_write("tokens", tokens, 2 * SAMPLES);
	write_text("letters", "the end of a long text");
	npy_write("x.npy", "<f4", "20, 1", x, sizeof(x));
	npy_write("labels.npy", "|u1", "20,", labels + 8, SAMPLES);
	write_chats();
	write_pictures("batch", 1);
	write_pictures("batch100", 2);
	for (size_t i = 0; i < 2; i++) {
		buf_release(&csv[i]);
		buf_release(&svm[i]);
	}
	return 0;
}

static struct dataset load_example(const struct entry *entry, double share, enum data_part part)
{
	for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
		if (strcmp(examples[i].format, entry->name) == 0) {
			char *all = xasprintf("%s test_share=%g", examples[i].settings, share);
			struct dataset dataset = format_read(entry->name, all, part);

			free(all);
			return dataset;
		}
	fail_msg("no example of %s", entry->name);
	return (struct dataset){ 0 };
}

static float chat_index(const struct dataset *dataset, size_t i)
{
	float x[CONTEXT], targets[CONTEXT], index = 0;
	struct batch batch = { .x = x, .targets = targets, .count = 1 };

	dataset_gather(dataset, (uint32_t[]){ (uint32_t)i }, &batch);
	for (size_t bit = 0; bit < BITS; bit++)
		index = 2 * index + x[bit];
	return index;
}

/* A number that is larger in each sample than in the one before. */
static float first_of(const struct dataset *dataset, size_t i)
{
	if (dataset->masked)
		return chat_index(dataset, i);
	if (dataset->sparse.start)
		return dataset->sparse.value[dataset->sparse.start[i]];
	return dataset->floats ? dataset_floats(dataset, i)[0] : dataset_sample(dataset, i)[0];
}

/* Each sample is in one part, in the order of the files, and has its own label. */
static void assert_split(const struct dataset *all, const struct dataset *train,
			 const struct dataset *test)
{
	const struct dataset *parts[] = { train, test };
	size_t next[2] = { 0 };

	assert_int_equal(train->count + test->count, all->count);
	assert_true(test->count >= 4 && test->count <= 5);
	for (size_t i = 0; i < all->count; i++) {
		size_t part = next[0] == train->count ||
			      (next[1] < test->count &&
			       first_of(test, next[1]) < first_of(train, next[0]));

		if (all->masked)
			assert_true(chat_index(parts[part], next[part]) == (float)i);
		else
			assert_true(parts[part]->targets[next[part]] == all->targets[i]);
		next[part]++;
	}
}

static void every_format_holds_samples_out(void **state)
{
	(void)state;
	for (size_t f = 0; data_formats.entries[f]; f++) {
		const struct entry *entry = data_formats.entries[f];
		struct dataset all = load_example(entry, 0, DATA_TRAIN);
		struct dataset train = load_example(entry, 0.25, DATA_TRAIN);
		struct dataset test = load_example(entry, 0.25, DATA_TEST);

		assert_memory_equal(&train.shape, &test.shape, sizeof(train.shape));
		assert_int_equal(train.classes, test.classes);
		if (train.token_width && !train.masked) { /* the end */
			assert_true(all.count - train.count - test.count <= 1);
			assert_true(test.count >= 4);
			assert_memory_equal(dataset_sample(&train, 1), dataset_sample(&all, 1),
					    train.token_width);
		} else if (strcmp(entry->name, "synthetic") == 0) {
			assert_int_equal(test.count, 5);
			assert_true(test.floats[0] == all.floats[15 * shape_count(&all.shape)]);
		} else {
			assert_split(&all, &train, &test);
		}
		dataset_release(&all);
		dataset_release(&train);
		dataset_release(&test);
	}
}

static void the_choice_depends_on_the_seed_and_keeps_each_class(void **state)
{
	float labels[SAMPLES] = { 0 };
	bool *one = holdout_choose(SAMPLES, 0.5, 1, NULL, 0);
	bool *other = holdout_choose(SAMPLES, 0.5, 2, NULL, 0);
	bool *longer = holdout_choose(SAMPLES + 1, 0.5, 1, NULL, 0);
	size_t moved = 0, held = 0, only = 0;

	(void)state;
	assert_memory_not_equal(one, other, SAMPLES);
	for (size_t i = 0; i < SAMPLES; i++) {
		held += one[i];
		moved += one[i] != longer[i];
		only = one[i] ? i : only;
	}
	assert_int_equal(held, SAMPLES / 2);
	assert_true(moved <= 1); /* a longer file keeps its parts */
	free(other);
	free(longer);
	labels[only] = 1;
	other = holdout_choose(SAMPLES, 0.5, 1, labels, 2);
	assert_false(other[only]);
	free(one);
	free(other);
	assert_int_equal(holdout_count(1, 0.5), 0);
	assert_int_equal(holdout_count(2, 0.01), 1);
	assert_int_equal(holdout_count(2, 0.9), 1);
}

/* Five samples each of four patients: both parts have whole patients, and no other input. */
static void groups_are_held_out_whole(void **state)
{
	static const char settings[] =
		"train=visits.csv test_share=0.3 group=patient standardise=no";
	struct buf text = { 0 };
	struct dataset train, test;
	size_t first[2][4] = { 0 };

	(void)state;
	buf_addf(&text, "patient,pulse,ill\n");
	for (size_t i = 0; i < SAMPLES; i++)
		buf_addf(&text, "p%zu,%zu,%zu\n", i % 4, i % 4, i % 2);
	write_text("visits.csv", buf_text(&text));
	buf_release(&text);
	train = format_read("csv", settings, DATA_TRAIN);
	test = format_read("csv", settings, DATA_TEST);
	assert_int_equal(train.shape.dim[0], 1);
	assert_int_equal(train.count, SAMPLES / 2);
	assert_int_equal(test.count, SAMPLES / 2);
	for (size_t i = 0; i < SAMPLES / 2; i++) {
		first[0][(size_t)*dataset_floats(&train, i)]++;
		first[1][(size_t)*dataset_floats(&test, i)]++;
	}
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(first[0][i] * first[1][i], 0);
	dataset_release(&train);
	dataset_release(&test);
}

/* The mean comes from the samples that stay, and so does that of a missing number. */
static void held_samples_teach_nothing(void **state)
{
	struct dataset train, test;
	double sum = 0;

	(void)state;
	write_text("few.csv", "1,0\n2,10\n3,20\n,30\n5,40\n6,50\n7,60\n8,70\n");
	train = format_read("csv", "train=few.csv test_share=0.5 task=regress missing=mean",
			    DATA_TRAIN);
	test = format_read("csv", "train=few.csv test_share=0.5 task=regress missing=mean",
			   DATA_TEST);
	assert_int_equal(train.count, 4);
	assert_int_equal(test.count, 4);
	for (size_t i = 0; i < 4; i++)
		sum += train.floats[i];
	assert_float_equal(sum, 0, 1e-5);
	assert_true(train.target_shift == test.target_shift);
	assert_true(train.target_scale == test.target_scale);
	dataset_release(&train);
	dataset_release(&test);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_format_holds_samples_out),
		cmocka_unit_test(the_choice_depends_on_the_seed_and_keeps_each_class),
		cmocka_unit_test(groups_are_held_out_whole),
		cmocka_unit_test(held_samples_teach_nothing),
	};

	return cmocka_run_group_tests(tests, make_files, scratch_remove);
}
