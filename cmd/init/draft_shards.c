/* Folders, patterns and lists of data files: their splits, and their values in the recipe. */
#define _DEFAULT_SOURCE /* realpath */
#include <stdlib.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "cmd/recipe/file_pattern.h"
#include "cmd/recipe/shard_files.h"
#include "cmd/recipe/split_names.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"

static const struct file_pattern_rules rules = { .folders = true, .natural = true };

static size_t common_prefix(const char *const *paths, size_t count)
{
	size_t length = strlen(paths[0]);

	for (size_t i = 1; i < count; i++)
		while (strncmp(paths[0], paths[i], length) != 0)
			length--;
	return length;
}

/* Returns the length of the folder that contains all paths, with its slash. */
static size_t common_folder(const struct opt_texts *files)
{
	size_t length = common_prefix((const char *const *)files->values, files->count);

	while (length && files->values[0][length - 1] != '/')
		length--;
	return length;
}

/* Returns a pattern such as "data/part-*.csv". Caller frees. */
static char *common_pattern(const struct opt_texts *files)
{
	const char *first = files->values[0], *name = path_base(first);
	size_t length = common_prefix((const char *const *)files->values, files->count);

	while (length && strchr("0123456789", first[length - 1]))
		length--;
	return xasprintf("%.*s*%s", (int)length, first, name + draft_stem(name));
}

/* True if `name` stands for exactly these files. The working directory will also contain runs. */
static bool selects(const char *name, const struct opt_texts *files)
{
	SCOPED(opt_texts_release) struct opt_texts found = { 0 };

	opt_texts_add(&found, name);
	return !folder_is_current(name) && file_pattern_expand(&found, &rules, IGNORE_ERROR) == 0 &&
	       words_equal(found.values, found.count, files->values, files->count);
}

/* Returns one name that stands for the files, or NULL. Caller frees. */
static char *single_name(const struct draft *draft, const struct opt_texts *files)
{
	const char *given = draft->operand_count ? draft->operands[0] : "";
	size_t folder = folder_is(given) ? common_folder(files) : 0;
	char *names[] = { xstrdup(given), xstrndup(files->values[0], folder),
			  xstrdup(files->values[0]), common_pattern(files) };
	char *found = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (!found && names[i][0] && selects(names[i], files))
			found = names[i];
		else
			free(names[i]);
	return found;
}

static char *shards_value(const struct draft *draft, const struct opt_texts *files)
{
	SCOPED_FREE char *name = single_name(draft, files);
	struct buf list = { 0 };

	if (name)
		return draft_path(draft, name);
	for (size_t i = 0; i < files->count; i++) {
		SCOPED_FREE char *value = draft_path(draft, files->values[i]);

		buf_addf(&list, "%s%s", i ? ", " : "[", value);
	}
	buf_addf(&list, "]");
	return buf_take(&list);
}

static char *shards_name(const struct draft *draft, const struct opt_texts *files)
{
	char *name = single_name(draft, files);

	return name ? name : xasprintf("%s and %zu more", files->values[0], files->count - 1);
}

/* Unlike a recipe's folder, that of an operand may have several splits. */
static int add_operand(struct opt_texts *files, const char *operand, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts found = { 0 };

	opt_texts_add(&found, operand);
	if (!file_exists(operand))
		file_pattern_expand(&found, &(struct file_pattern_rules){ .natural = true }, err);
	for (size_t i = 0; i < found.count; i++) {
		const char *path = found.values[i];
		SCOPED(folder_release) struct folder folder = { 0 };

		if (!file_exists(path))
			return error_set(err, "no file matches '%s'", path);
		if (folder_is(path) && shard_files_list(&folder, path, err) < 0)
			return -1;
		if (!folder_is(path) && (file_pattern_is(operand) || !shard_files_skips(path)))
			opt_texts_add(files, path);
		for (size_t k = 0; k < folder.count; k++)
			opt_texts_add(files, folder.paths[k]);
	}
	return 0;
}

static void note_unused(struct draft *draft, const struct opt_texts *files, const char *why)
{
	SCOPED_FREE char *name = files->count ? shards_name(draft, files) : NULL;

	if (name)
		buf_addf(&draft->notes, "not using '%s': %s\n", name, why);
}

/* For "data/train" or "train-*.csv", finds the files of the corresponding name with "test". */
static void find_test_nearby(struct draft *draft)
{
	static const char *const words[] = { "validation", "valid", "val", "dev", "test" };
	SCOPED_FREE char *name = single_name(draft, &draft->shards);
	const char *train = NULL;

	for (const char *at = name; at && (at = strstr(at, "train")); at++)
		train = at;
	for (size_t i = 0; train && i < ARRAY_SIZE(words) && !draft->test_shards.count; i++) {
		SCOPED_FREE char *other = xasprintf("%.*s%s%s", (int)(train - name), name, words[i],
						    train + strlen("train"));

		if (add_operand(&draft->test_shards, other, IGNORE_ERROR) < 0)
			opt_texts_release(&draft->test_shards);
	}
}

/* Training selects a checkpoint on data.test, so that gets the validation files, if there are any.
 */
static void choose_splits(struct draft *draft)
{
	struct opt_texts splits[SPLIT_COUNT] = { 0 }, *all = &draft->shards;
	SCOPED_FREE enum shard_split *found =
		split_names_guess(all->values, all->count, common_folder(all));
	enum shard_split tested;

	for (size_t i = 0; i < all->count; i++)
		opt_texts_add(&splits[found[i]], all->values[i]);
	tested = splits[SPLIT_VALIDATION].count ? SPLIT_VALIDATION : SPLIT_TEST;
	if (splits[SPLIT_TRAIN].count == 0) { /* as in "data_batch_1" and "test_batch" */
		splits[SPLIT_TRAIN] = splits[SPLIT_NONE];
		splits[SPLIT_NONE] = (struct opt_texts){ 0 };
	}
	if (splits[SPLIT_TRAIN].count && splits[tested].count) {
		opt_texts_release(all);
		*all = splits[SPLIT_TRAIN];
		draft->test_shards = splits[tested];
		draft->test_reason = tested == SPLIT_TEST ? DRAFT_TEST : DRAFT_VALIDATION;
		splits[SPLIT_TRAIN] = splits[tested] = (struct opt_texts){ 0 };
		note_unused(draft, &splits[SPLIT_NONE], DRAFT_NO_SPLIT);
		note_unused(draft, &splits[SPLIT_TEST], DRAFT_TEST_UNUSED);
	} else {
		find_test_nearby(draft);
	}
	for (size_t i = 0; i < SPLIT_COUNT; i++)
		opt_texts_release(&splits[i]);
}

static void note_test_names(struct draft *draft)
{
	const struct opt_texts *files = &draft->shards;
	size_t root = common_folder(files);

	for (size_t i = 0; i < files->count; i++)
		if (split_names_suggests_test(files->values[i] + root)) {
			buf_addf(&draft->notes,
				 "training on '%s', whose name suggests test data; to hold it out, "
				 "pass only the training files, and --set data.test=FILE\n",
				 files->values[i]);
			return;
		}
}

int draft_shards(struct draft *draft, struct error *err)
{
	struct opt_texts *files = &draft->shards;

	if (draft->operand_count < 2 && !folder_is(draft->path) &&
	    (file_exists(draft->path) || !file_pattern_is(draft->path)))
		return 0;
	for (size_t i = 0; i == 0 || i < draft->operand_count; i++)
		if (add_operand(files, i ? draft->operands[i] : draft->path, err) < 0)
			return -1;
	if (files->count == 0)
		return error_set(err, "'%s' and the other files have no data", draft->path);
	folder_sort(files->values, files->count);
	if (shard_files_check_table(files->values[0], err) < 0 ||
	    shard_files_check_types(files->values, files->count, err) < 0)
		return -1;
	choose_splits(draft);
	if (!draft->test_shards.count)
		note_test_names(draft);
	if (draft->alone)
		opt_texts_release(&draft->test_shards);
	draft->path = files->values[0];
	return 0;
}

int draft_refuse_text_classes(const struct draft *draft, struct error *err)
{
	enum { CLASS_FILES = 10, SAMPLE_TEXT_BYTES = 16 << 10 };
	const struct opt_texts *files = &draft->shards;
	size_t root = files->count ? common_folder(files) : 0, folders = 0;
	uint64_t total = 0, bytes;

	for (size_t i = 0; i < files->count; i++) {
		const char *path = files->values[i], *slash = strchr(path + root, '/');

		if (strcmp(path + draft_stem(path), ".txt") != 0)
			return 0;
		if (file_size(&bytes, path, err) < 0)
			return -1;
		total += bytes;
		folders += slash && (i == 0 || strncmp(path, files->values[i - 1],
						       (size_t)(slash + 1 - path)) != 0);
	}
	if (folders < 2 || (!draft->label && (files->count < CLASS_FILES * folders ||
					      total > SAMPLE_TEXT_BYTES * files->count)))
		return 0;
	return error_set(err,
			 "'%.*s' seems to have one subfolder of texts per class, which is not "
			 "supported; write a CSV file with one row per text and the columns text "
			 "and label (see `man dstrain-init`); for a language model, use --set "
			 "data.format=text",
			 root ? (int)root : 1, root ? files->values[0] : ".");
}

static void add_key(struct draft *draft, const char *key, const struct opt_texts *files)
{
	SCOPED_FREE char *value = shards_value(draft, files);

	draft_add(&draft->data, NULL, "  %s: %s", key, value);
}

char *draft_shards_value(const struct draft *draft, const char *path)
{
	if (draft->test_shards.count && path == draft->test)
		return shards_value(draft, &draft->test_shards);
	if (draft->shards.count && strcmp(path, draft->path) == 0)
		return shards_value(draft, &draft->shards);
	return draft_path(draft, path);
}

char *draft_shards_test(const struct draft *draft)
{
	return draft->test_shards.count ? shards_name(draft, &draft->test_shards) : NULL;
}

char *draft_shards_first(const char *name)
{
	SCOPED(opt_texts_release) struct opt_texts files = { 0 };

	add_operand(&files, name, IGNORE_ERROR);
	return xstrdup(files.count ? files.values[0] : name);
}

/* Moves the label files out of `files`. Each other file must have one. */
static int find_pairs(struct opt_texts *files, struct opt_texts *labels, const struct swap *swaps,
		      size_t count, struct error *err)
{
	struct opt_texts samples = { 0 };
	int status = 0;

	for (size_t i = 0; i < files->count; i++) {
		SCOPED_FREE char *found = draft_find_sibling(files->values[i], swaps, count);

		if (found) {
			opt_texts_add(&samples, files->values[i]);
			opt_texts_add(labels, found);
		}
	}
	for (size_t i = 0; i < files->count && status == 0; i++)
		if (!opt_texts_contain(&samples, files->values[i]) &&
		    !opt_texts_contain(labels, files->values[i]))
			status = error_set(err,
					   "no label file found for '%s'; specify the label files "
					   "with --label PATTERN",
					   files->values[i]);
	opt_texts_release(status == 0 ? files : &samples);
	if (status == 0)
		*files = samples;
	return status;
}

int draft_shards_add_pairs(struct draft *draft, const struct swap *swaps, size_t count,
			   const char *const key[2], struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts labels = { 0 }, test_labels = { 0 };
	struct opt_texts *test = &draft->test_shards;
	int status = draft->label ? add_operand(&labels, draft->label, err)
				  : find_pairs(&draft->shards, &labels, swaps, count, err);

	draft->path = draft->shards.values[0];
	if (status < 0)
		return -1;
	if (labels.count != draft->shards.count)
		return error_set(err, "found %zu files of samples, but %zu of labels in '%s'",
				 draft->shards.count, labels.count, draft->label);
	draft_add(&draft->data, NULL, "  train:");
	add_key(draft, key[0], &draft->shards);
	add_key(draft, key[1], &labels);
	if (test->count && find_pairs(test, &test_labels, swaps, count, err) == 0) {
		draft->test = shards_name(draft, test);
		draft_add(&draft->data, "evaluation data", "  test:");
		add_key(draft, key[0], test);
		add_key(draft, key[1], &test_labels);
	} else {
		note_unused(draft, test, "its label files were not found");
		draft_add_test_share(draft, "0.2");
	}
	return 0;
}

char *draft_shards_stem(const char *const *operands, size_t count)
{
	size_t length = common_prefix(operands, count);
	SCOPED_FREE char *prefix = NULL;
	char *resolved;

	if (count == 1 &&
	    (file_exists(operands[0]) ? !folder_is(operands[0]) : !file_pattern_is(operands[0])))
		return xstrdup(operands[0]);
	prefix = xstrndup(operands[0], length);
	if (!folder_is(prefix) || (count > 1 && prefix[length - 1] != '/')) {
		length = strcspn(prefix, "*?[");
		while (length && strchr("0123456789-_.=", prefix[length - 1]))
			length--;
		prefix[length] = '\0';
	}
	resolved = realpath(length ? prefix : ".", NULL);
	return resolved ? resolved : TAKE(prefix);
}
