/* Writes the `data` section for a folder of images, from the headers of a sample of them. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "cmd/recipe/shard_files.h"
#include "cmd/recipe/split_names.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/config/recipe.h"
#include "lib/config/words.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/image/image_folder.h"
#include "runtime/data/image/picture_read.h"
#include "runtime/data/image/tally.h"

enum { SAMPLED = 500, LARGEST_SIZE = 64, SHOWN_CLASSES = 5 };

struct image_sample {
	size_t files;	       /* number that were examined */
	size_t images;	       /* of any type */
	size_t usable, colour; /* valid JPEG and PNG files */
	double sides[SAMPLED]; /* [usable] shorter side of each */
	struct tally left_out;
	char *invalid; /* the first invalid image, with the reason; NULL: none */
};

/* Examines evenly spaced files, from number `first` on. */
static void sample_images(struct image_sample *out, const struct image_folder *folder, size_t first)
{
	size_t count = folder->files.count - first;

	out->files = count < SAMPLED ? count : SAMPLED;
	for (size_t i = 0; i < out->files; i++) {
		size_t file = first + i * count / out->files;
		struct picture picture = { folder->files.paths[file] };

		picture_read(&picture);
		out->images += picture.type != NULL;
		if (picture.status == PICTURE_UNSUPPORTED)
			tally_add_picture(&out->left_out, &picture, picture.path);
		if (picture.status == PICTURE_INVALID && !out->invalid)
			out->invalid = xasprintf("'%s': %s", picture.path, picture.err.text);
		if (picture.status != PICTURE_READ)
			continue;
		out->colour += !picture.grey;
		out->sides[out->usable++] =
			(double)(picture.width < picture.height ? picture.width : picture.height);
	}
}

/* The folders among which one has the training images. Zeroed: there are no splits. */
struct split_folders {
	struct folder folders;
	enum shard_split *splits; /* [folders.count] */
	size_t train;		  /* index */
	bool inside;		  /* they are in the user's folder, not next to it */
};

static void split_folders_release(struct split_folders *found)
{
	folder_release(&found->folders);
	free(found->splits);
	*found = (struct split_folders){ 0 };
}

/* Looks in `parent` for the training folder `wanted`, or for any if that is NULL. A lone "train"
 * without subfolders is a class, like "car". */
static bool find_splits_in(struct split_folders *out, const char *parent, const char *wanted)
{
	struct folder all = folder_subfolders(parent);
	bool others = false;
	bool nested = false; /* if not, "bullet_train" and "test_tube" are classes */

	for (size_t i = 0; i < all.count && !nested; i++)
		nested = shard_files_subfolders(all.paths[i]) > 0;
	*out = (struct split_folders){ .folders = all, .inside = !wanted };
	out->splits = nested ? split_names_guess(all.paths, all.count, all.root_length)
			     : split_names_find(all.paths, all.count, all.root_length);
	for (size_t i = 0; i < all.count; i++)
		others = others || out->splits[i] > SPLIT_TRAIN;
	for (; out->train < all.count; out->train++) {
		const char *path = all.paths[out->train];

		if (out->splits[out->train] == SPLIT_TRAIN &&
		    (wanted ? strcmp(path, wanted) == 0
			    : others || shard_files_subfolders(path) > 0))
			return true;
	}
	split_folders_release(out);
	return false;
}

/* Returns the folder that has the classes of the training images. Caller frees. */
static char *find_root(struct split_folders *splits, const char *given)
{
	char *root = shard_files_unwrap(given, NULL), *path = xstrdup(given);

	if (find_splits_in(splits, root, NULL)) {
		free(root);
		root = shard_files_unwrap(splits->folders.paths[splits->train], NULL);
	}
	/* The user may have named the training folder, or the folder that it wraps. */
	while (!splits->splits && path[0]) {
		char *slash = strrchr(path, '/');
		char *parent = xstrndup(path, slash ? (size_t)(slash - path) : 0);

		if (!find_splits_in(splits, parent, path) && shard_files_subfolders(parent) != 1)
			parent[0] = '\0';
		if (splits->folders.count == 1)
			split_folders_release(splits);
		free(path);
		path = parent;
	}
	free(path);
	return root;
}

/* A folder of competition entries, for example, has no classes. */
static bool has_known_classes(struct draft *draft, const char *path,
			      const struct image_folder *train)
{
	SCOPED(image_folder_release) struct image_folder test = { 0 };
	struct error err;
	int status = image_folder_list(&test, path, &err);

	if (status == 0 && test.class_count == 0)
		status = error_set(&err, "it has no class subfolders");
	for (size_t i = 0; status == 0 && i < test.class_count; i++)
		if (!bsearch(&test.classes[i], train->classes, train->class_count,
			     sizeof(*train->classes), words_compare))
			status = error_set(&err, "the training folder lacks its class '%s'",
					   test.classes[i]);
	if (status < 0)
		buf_addf(&draft->notes, "not using '%s' for evaluation: %s\n", path, err.text);
	return status == 0;
}

/* Validation data is preferred, so that the test data remains unseen. */
static void choose_test_folder(struct draft *draft, const struct split_folders *found,
			       const struct image_folder *train)
{
	static const enum shard_split order[] = { SPLIT_VALIDATION, SPLIT_TEST, SPLIT_TRAIN,
						  SPLIT_NONE };

	for (size_t k = 0; k < ARRAY_SIZE(order) && !draft->alone; k++)
		for (size_t i = 0; i < found->folders.count; i++) {
			bool held = order[k] > SPLIT_TRAIN;
			const char *why = "the recipe takes one folder for each split";
			SCOPED_FREE char *path = NULL;

			if (found->splits[i] != order[k] || i == found->train ||
			    (!held && !found->inside))
				continue;
			path = shard_files_unwrap(found->folders.paths[i], NULL);
			if (order[k] == SPLIT_NONE)
				why = DRAFT_NO_SPLIT;
			else if (order[k] == SPLIT_TEST && draft->test &&
				 strcmp(draft->test_reason, DRAFT_VALIDATION) == 0)
				why = DRAFT_TEST_UNUSED;
			if (!held || draft->test) {
				buf_addf(&draft->notes, "not using '%s': %s\n", path, why);
			} else if (has_known_classes(draft, path, train)) {
				draft->test = xstrdup(path);
				draft->test_reason =
					order[k] == SPLIT_TEST ? DRAFT_TEST : DRAFT_VALIDATION;
			}
		}
}

static void list_classes(struct buf *out, const struct image_folder *folder)
{
	for (size_t i = 0; i < folder->class_count && i < SHOWN_CLASSES; i++) {
		SCOPED_FREE char *name = xstrdup(folder->classes[i]);
		const char *quote = strchr(name, ',') ? "'" : "";

		utf8_mask_controls(name);
		buf_addf(out, "%s%s%s%s", i ? ", " : "", quote, name, quote);
	}
	if (folder->class_count > SHOWN_CLASSES)
		buf_addf(out, " and %zu more", folder->class_count - SHOWN_CLASSES);
}

static int check_sample(struct draft *draft, const char *root, const struct image_folder *folder,
			const struct image_sample *sample, struct error *err)
{
	SCOPED_BUF struct buf lines = { 0 };

	if (draft->operand_count > 1)
		return error_set(err,
				 "expected one folder of images, with one subfolder per class");
	if (draft->label)
		return error_set(err, "--label does not apply to images; the names of the "
				      "subfolders are the labels");
	if (folder->class_count < 2)
		return error_set(err,
				 "'%s' has images, but not one subfolder for each of at least two "
				 "classes; arrange them as in '%s/cat/1.jpg' and '%s/dog/1.jpg'",
				 root, root, root);
	if (folder_is_current(root))
		return error_set(err,
				 "the folder of images is the working directory, where 'runs' "
				 "would become a class; run `dstrain init FOLDER` from its parent");
	tally_print(&sample->left_out, &lines);
	if (sample->invalid)
		buf_addf(&lines, "cannot read %s; remove the file, or set data.skip_bad: yes\n",
			 sample->invalid);
	buf_addf(&draft->notes, "%s", buf_text(&lines));
	if (sample->usable == 0)
		error_set(err, "'%s' has no readable JPEG or PNG images: %.*s", root,
			  (int)strcspn(buf_text(&lines), "\n"), buf_text(&lines));
	return sample->usable ? 0 : -1;
}

/* Returns the value that --set gives a key, or `detected`. An invalid value is reported later. */
static double given_or(const struct draft *draft, const char *key, double detected, double least,
		       double most)
{
	double value = recipe_real(&draft->given, key, detected);

	return value >= least && value <= most ? value : detected;
}

static void write_images(struct draft *draft, const char *root, const struct image_folder *folder,
			 struct image_sample *sample)
{
	size_t count = (folder->files.count - folder->loose) * sample->usable / sample->files;
	size_t channels = (size_t)given_or(draft, "data.channels", sample->colour ? 3 : 1, 1, 3),
	       size;
	bool tested = draft->test || draft_given(draft, "data.test");
	double share = given_or(draft, "data.test_share", tested ? 0 : 0.2, 0, 1);
	struct buf *out = &draft->data;

	numbers_sort(sample->sides, sample->usable);
	size = (size_t)given_or(draft, "data.size",
				fmin(sample->sides[sample->usable / 2], LARGEST_SIZE), 1,
				PICTURE_MOST_SIZE);
	draft->format = "images";
	draft->untested = !tested && holdout_count(count, share) == 0;
	draft_add(out, NULL, "  format: images");
	draft_add_path(draft, "train", root, "one subfolder per class");
	if (draft->test)
		draft_add_path(draft, "test", draft->test, "evaluation data");
	else if (!tested)
		draft_add(out, "fraction held out for evaluation", "  test_share: %g", share);
	draft_add(out, "resize and crop to a square of this side", "  size: %zu", size);
	draft_add(out, "1: greyscale; 3: RGB", "  channels: %zu", channels);
	draft_add(out, "normalise pixels to mean 0, variance 1", "  standardise: yes");
	if (sample->files < folder->files.count - folder->loose)
		draft->scale =
			(double)(folder->files.count - folder->loose) / (double)sample->files;
	draft->estimate = xcalloc(1, sizeof(*draft->estimate));
	*draft->estimate =
		(struct dataset){ .count = count - holdout_count(count, share),
				  .shape = { .dim = { channels, size, size }, .rank = 3 },
				  .stride = channels * size * size,
				  .labels = 1,
				  .classes = folder->class_count };
}

int draft_images(struct draft *draft, struct error *err)
{
	SCOPED(split_folders_release) struct split_folders splits = { 0 };
	const char *wanted = draft_given(draft, "data.format");
	struct image_sample sample = { 0 };
	SCOPED(image_folder_release) struct image_folder folder = { 0 };
	size_t length = strlen(draft->path);
	SCOPED_FREE char *given = NULL, *root = NULL;
	int status;

	if (!folder_is(draft->path) || (wanted && strcmp(wanted, "images") != 0))
		return 0;
	while (length > 1 && draft->path[length - 1] == '/')
		length--;
	given = xstrndup(draft->path, length);
	root = find_root(&splits, given);
	status = image_folder_list(&folder, root, err);
	sample_images(&sample, &folder, folder.class_count ? folder.loose : 0);
	/* Each image may have an annotation file or two. */
	if (status == 0 && (wanted || 4 * sample.images > sample.files))
		status = check_sample(draft, root, &folder, &sample, err) < 0 ? -1 : 1;
	if (status > 0) {
		choose_test_folder(draft, &splits, &folder);
		list_classes(&draft->classes, &folder);
		write_images(draft, root, &folder, &sample);
	}
	tally_release(&sample.left_out);
	free(sample.invalid);
	return status;
}
