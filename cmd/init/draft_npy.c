/* The `data` section for NumPy arrays. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"
#include "runtime/data/core/npy_file.h"
#include "runtime/data/core/npz_file.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/schema/npy_labels.h"
#include "runtime/data/text/signature.h"

enum {
	FEW_CLASSES = 20,
	MANY_CLASSES = 1000,
	LARGEST_CLASS = 1 << 19,
	REPEATS = 10, /* samples per class, on average */
	MOST_CHANNELS = 4,
	RESIDENT = 1 << 20, /* labels to read before dropping their pages */
};

static const struct swap label_swaps[] = {
	{ "x", "y" },
	{ "X", "y" },
	{ "X", "Y" },
	{ "images", "labels" },
	{ "data", "labels" },
	{ "data", "target" },
	{ "features", "labels" },
	{ "inputs", "labels" },
	{ "inputs", "targets" },
};

/* The training samples or labels. */
struct array {
	char *path;
	struct npz_query query;
};

bool draft_is_npy(const struct head *head)
{
	SCOPED(npz_file_release) struct npz_file archive = { 0 };

	if (head->signature->kind != FILE_ZIP)
		return head->signature->kind == FILE_NPY;
	/* draft_write_npy reports a damaged archive. */
	return npz_file_open(&archive, head->path, IGNORE_ERROR) < 0
		       ? strstr(head->signature->name, ".npz") != NULL
		       : archive.count > 0;
}

struct integers {
	size_t distinct; /* counted up to MANY_CLASSES + 1 */
	double least, most;
};

/* Returns false if a label is not an integer. */
static bool read_integers(const struct npy_file *y, struct integers *out)
{
	SCOPED(vocabulary_release) struct vocabulary seen = { 0 };
	size_t i;

	*out = (struct integers){ .least = INFINITY };
	for (i = 0; i < y->count && seen.count <= MANY_CLASSES; i++) {
		double label = npy_file_element(y, i) + 0.0; /* not -0 */

		if (label != floor(label) || isinf(label))
			break;
		vocabulary_add(&seen, (const char *)&label, sizeof(label));
		out->least = fmin(out->least, label);
		out->most = fmax(out->most, label);
		if ((i + 1) % RESIDENT == 0)
			mapped_forget(&y->file);
	}
	out->distinct = seen.count;
	return i == y->count || out->distinct > MANY_CLASSES;
}

/* Class labels are integers that repeat. Unless there are few, they are also small and nearly
 * consecutive from 0 or 1. */
static void add_task(struct draft *draft, const struct npy_file *y)
{
	const char *task = draft_given(draft, "data.task");
	struct integers labels;
	bool continuous;

	if (npy_file_has_text(y) || y->count > y->dim[0])
		return;
	continuous = !read_integers(y, &labels);
	if (!continuous && labels.distinct <= FEW_CLASSES && labels.distinct > 1 &&
	    y->count >= REPEATS * labels.distinct) {
		if (labels.least >= 0 && npy_labels_are_sparse(labels.distinct, labels.most) &&
		    !(task && strcmp(task, "regress") == 0))
			draft_add(&draft->data, "each distinct label is a class", "  classes: %zu",
				  labels.distinct);
		return;
	}
	if (labels.distinct > FEW_CLASSES)
		continuous = continuous || labels.distinct > MANY_CLASSES ||
			     fabs(labels.least) > 1 || labels.most > 2 * (double)labels.distinct;
	if (continuous || fmax(labels.most, -labels.least) >= LARGEST_CLASS ||
	    ((y->kind == 'f' || labels.most > FEW_CLASSES) &&
	     label_classes_many((size_t)labels.most + 1, y->count)))
		draft_add(&draft->data, "the labels look continuous; or 'classify'",
			  "  task: regress");
}

static void add_channels(struct draft *draft, const struct npy_file *x)
{
	if (x->rank < 4 || x->dim[x->rank - 1] > MOST_CHANNELS || x->dim[1] <= MOST_CHANNELS ||
	    draft_given(draft, "data.channels"))
		return;
	draft_add(&draft->data, "N x H x W x C; or 'first' for N x C x H x W", "  channels: last");
	buf_addf(&draft->notes,
		 "reading the last axis (size %zu) as image channels; if it is not, set "
		 "data.channels: first\n",
		 x->dim[x->rank - 1]);
}

static void add_array(struct draft *draft, char axis, const char *name)
{
	SCOPED_BUF struct buf value = { 0 };

	if (!name)
		return;
	setting_print_value(&value, name);
	draft_add(&draft->data, NULL, "    %c_array: %s", axis, value.data);
}

/* The arrays of one split; both NULL if either is missing. */
struct pair {
	const struct npz_array *samples, *labels;
};

static struct pair find_pair(const struct npz_file *archive, enum npz_split split,
			     const struct array *x, const struct array *y)
{
	const struct npz_query queries[] = {
		{ .split = split, .train_name = x->query.name },
		{ .split = split, .labels = true, .train_name = y->query.name },
	};
	struct pair pair = { npz_file_find(archive, &queries[0], IGNORE_ERROR),
			     npz_file_find(archive, &queries[1], IGNORE_ERROR) };

	return pair.samples && pair.labels ? pair : (struct pair){ 0 };
}

/* Training selects a checkpoint on data.test, so that gets the validation arrays, if there are any.
 */
static struct pair choose_test(struct draft *draft, const struct npz_file *archive,
			       const struct array *x, const struct array *y)
{
	struct pair validation = find_pair(archive, NPZ_VALIDATION, x, y);
	struct pair test = find_pair(archive, NPZ_TEST, x, y);

	if (validation.samples && test.samples && !settings_has(&draft->given, "data.test"))
		buf_addf(&draft->notes,
			 "not using the arrays '%s' and '%s': the validation data is used during "
			 "training; for the test score, run `dstrain eval RUN --set "
			 "data.test.x_array=%s --set data.test.y_array=%s`\n",
			 test.samples->name, test.labels->name, test.samples->name,
			 test.labels->name);
	return validation.samples ? validation : test;
}

/* Writes `test` if the archive, or one next to it, has validation or test arrays. */
static void add_archive_test(struct draft *draft, const struct array *x, const struct array *y)
{
	struct pair test = { 0 };
	SCOPED(npz_file_release) struct npz_file archive = { 0 };

	if (npz_file_open(&archive, x->path, IGNORE_ERROR) == 0 && !draft->alone)
		test = choose_test(draft, &archive, x, y);
	draft->test = test.samples ? xstrdup(x->path) : draft_find_test(draft, x->path);
	if (draft->test)
		draft_add(&draft->data, "evaluation data", "  test:");
	else
		draft_add_test_share(draft, "0.2");
	if (test.samples) {
		add_array(draft, 'x', test.samples->name);
		add_array(draft, 'y', test.labels->name);
	} else if (draft->test) {
		draft_add_path(draft, "  x", draft->test, NULL);
	}
}

/* In an archive, --label names an array, unless it names a file. */
static void find_label_array(const struct draft *draft, const struct npy_file *x, struct array *y)
{
	bool inside = x->array && !(draft->label && file_exists(draft->label));
	struct npy_file found;

	y->query.with_samples = inside;
	if (inside && !y->query.name)
		y->query.name = draft->label;
	if (inside && npy_file_peek(&found, x->path, &y->query, IGNORE_ERROR) == 0)
		npy_file_release(&found);
	else if (!inside || !y->query.name)
		y->path = draft_find_labels(draft, label_swaps, ARRAY_SIZE(label_swaps));
	y->query.with_samples = inside && !y->path;
	if (y->query.with_samples)
		y->path = xstrdup(x->path);
}

static int add_files(struct draft *draft, const struct array *x, const struct array *y,
		     const struct npy_file *samples, struct error *err)
{
	static const char *const keys[] = { "  x", "  y" };
	SCOPED(npy_file_release) struct npy_file labels = { 0 };

	if (!y->query.with_samples &&
	    draft_add_pairs(draft, label_swaps, ARRAY_SIZE(label_swaps), keys, err) < 0)
		return -1;
	if (npy_file_open(&labels, y->path, &y->query, err) < 0)
		return -1;
	if (y->query.with_samples) {
		draft_add(&draft->data, NULL, "  train:");
		draft_add_path(draft, keys[0], x->path, NULL);
		add_array(draft, 'x', samples->array);
		add_array(draft, 'y', labels.array);
		add_archive_test(draft, x, y);
	}
	add_task(draft, &labels);
	return 0;
}

/* Returns the only vector of `length` elements or, if that is 0, the only array that is not a
 * vector, whose length it stores. NULL: there is no such array, or there are several. */
static const char *find_by_shape(const struct npz_file *archive, size_t *length)
{
	const char *found = NULL;
	size_t wanted = *length, matches = 0;

	for (size_t i = 0; i < archive->count; i++) {
		const struct npz_query query = { .name = archive->arrays[i].name };
		SCOPED(npy_file_release) struct npy_file array = { 0 };

		if (npy_file_peek(&array, archive->path, &query, IGNORE_ERROR) < 0 ||
		    (wanted ? array.count != wanted || array.dim[0] != wanted
			    : array.count == array.dim[0]))
			continue;
		found = query.name;
		*length = array.dim[0];
		matches++;
	}
	return matches == 1 ? found : NULL;
}

/* Names the arrays that have neither a given nor a customary name, if their shapes are decisive. */
static void name_arrays(struct draft *draft, const struct npz_file *archive, struct array *x,
			struct array *y)
{
	SCOPED_FREE char *label_file =
		draft_find_labels(draft, label_swaps, ARRAY_SIZE(label_swaps));
	size_t length = 0;
	const char *samples = archive->count > 1 ? find_by_shape(archive, &length) : NULL;

	if (!samples)
		return;
	if (!x->query.name && !npz_file_find(archive, &x->query, IGNORE_ERROR))
		x->query.name = samples;
	if (y->query.name || label_file || npz_file_find(archive, &y->query, IGNORE_ERROR))
		return;
	y->query.name = find_by_shape(archive, &length);
	if (y->query.name)
		buf_addf(&draft->notes,
			 "'%s': using the array '%s' as labels, because it has one value per "
			 "sample\n",
			 draft->path, y->query.name);
}

int draft_write_npy(struct draft *draft, struct error *err)
{
	struct array x = { xstrdup(draft->path),
			   { .name = draft_given(draft, "data.train.x_array") } };
	struct array y = { NULL,
			   { .labels = true, .name = draft_given(draft, "data.train.y_array") } };
	SCOPED(npy_file_release) struct npy_file samples = { 0 };
	SCOPED(npz_file_release) struct npz_file archive = { 0 };
	int status;

	if (!draft->label)
		draft->label = draft_given(draft, "data.train.y");
	if (npz_file_open(&archive, x.path, IGNORE_ERROR) == 0)
		name_arrays(draft, &archive, &x, &y);
	status = npy_file_peek(&samples, x.path, &x.query, err);
	if (status == 0) {
		find_label_array(draft, &samples, &y);
		status = add_files(draft, &x, &y, &samples, err);
	}
	if (status == 0) {
		add_channels(draft, &samples);
		draft_add(&draft->data, "normalise features to mean 0, variance 1",
			  "  standardise: yes");
	}
	free(x.path);
	free(y.path);
	return status;
}
