/* Detection of the data format, from a file's first bytes, and its section of the recipe. */
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/config/registry.h"
#include "lib/system/file.h"
#include "lib/system/gzip.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/npy_file.h"
#include "runtime/data/table/label.h"
#include "runtime/data/table/profile.h"
#include "runtime/data/text/text_file.h"

enum { HEAD = 1 << 16 };

/* The start of a file, unpacked. */
struct head {
	const char *path;
	uint8_t bytes[HEAD + 1];
	size_t length;
};

/* Replacement of a part of a file's name that gives the name of another file. */
struct swap {
	const char *from, *to; /* from "": the name without its ending */
};

/* The last occurrence in the name; NULL: none. */
static const char *find_last(const char *name, const char *part)
{
	const char *found = NULL;

	for (const char *at = name; (at = strstr(at, part)); at++)
		found = at;
	return found;
}

/* The first file of these names that exists; NULL: none. Caller frees. */
static char *find_beside(const char *path, const struct swap *swaps, size_t count)
{
	const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
	size_t stem = draft_stem(name);

	for (size_t i = 0; i < count; i++) {
		const char *from = swaps[i].from[0] ? find_last(name, swaps[i].from) : name + stem;
		char *other;

		if (!from)
			continue;
		other = xasprintf("%.*s%s%s", (int)(from - path), path, swaps[i].to,
				  from + strlen(swaps[i].from));
		if (strcmp(other, path) != 0 && file_exists(other))
			return other;
		free(other);
	}
	return NULL;
}

/* Returns the test file that belongs to the training file `path`, or NULL. Caller frees. */
static char *find_test(const struct draft *draft, const char *path)
{
	static const struct swap swaps[] = {
		{ "train", "test" }, { "train", "t10k" },
		{ "Train", "Test" }, { "TRAIN", "TEST" },
		{ "", "-test" },     { "", "_test" },
		{ "", ".test" },     { ".data", ".test" },
		{ ".trn", ".tst" },  { "data_batch_1", "test_batch" }
	};
	char *found = draft->alone ? NULL : find_beside(path, swaps, ARRAY_SIZE(swaps));

	if (!found && !draft->alone) { /* as LIBSVM's collection names them */
		found = xasprintf("%s.t", path);
		if (!file_exists(found)) {
			free(found);
			found = NULL;
		}
	}
	return found;
}

static bool format_has(const char *format, const char *key)
{
	const struct entry *entry = registry_find(&data_formats, format);

	for (const struct opt *row = entry->options; row && row->key; row++)
		if (strcmp(row->key, key) == 0)
			return true;
	return false;
}

static void add_test_share(struct draft *draft, const char *share)
{
	if (format_has(draft->format, "test_share"))
		draft_add(&draft->data, "fraction held out for evaluation", "  test_share: %s",
			  share);
}

/* The test file, or else a part of the training samples. */
static void add_test(struct draft *draft, const char *share)
{
	draft->test = find_test(draft, draft->path);
	if (draft->test)
		draft_add_path(draft, "test", draft->test, "evaluation data");
	else
		add_test_share(draft, share);
}

/* The keys `train` and `test` of one file each. */
static void add_files(struct draft *draft, const char *share)
{
	draft_add_path(draft, "train", draft->path, NULL);
	add_test(draft, share);
}

/* Returns the file given with --label, or else the one named after the samples' file, or NULL.
 * Caller frees. */
static char *find_labels(const struct draft *draft, const struct swap *swaps, size_t count)
{
	return draft->label ? xstrdup(draft->label) : find_beside(draft->path, swaps, count);
}

/* Writes `train` and `test` for formats that keep samples and labels in separate files. */
static int add_pairs(struct draft *draft, const struct swap *swaps, size_t count,
		     const char *const key[2], struct error *err)
{
	char *labels = find_labels(draft, swaps, count), *test_labels = NULL;

	if (!labels)
		return error_set(err,
				 "no label file found for '%s'; specify one with --label FILE "
				 "(data.train.%s in a recipe)",
				 draft->path, key[1] + strspn(key[1], " "));
	if (!file_exists(labels)) {
		error_set(err,
			  "label file '%s' does not exist; for %s data, --label takes a file, not "
			  "a column",
			  labels, draft->format);
		free(labels);
		return -1;
	}
	draft_add(&draft->data, NULL, "  train:");
	draft_add_path(draft, key[0], draft->path, NULL);
	draft_add_path(draft, key[1], labels, NULL);
	draft->test = find_test(draft, draft->path);
	if (draft->test)
		test_labels = draft->label ? find_test(draft, labels)
					   : find_beside(draft->test, swaps, count);
	if (test_labels) {
		draft_add(&draft->data, "evaluation data", "  test:");
		draft_add_path(draft, key[0], draft->test, NULL);
		draft_add_path(draft, key[1], test_labels, NULL);
	} else {
		add_test_share(draft, "0.2");
	}
	free(labels);
	free(test_labels);
	return 0;
}

static bool is_idx(const struct head *head)
{
	const uint8_t *b = head->bytes;

	return head->length >= 8 && !b[0] && !b[1] && b[2] == 8 && b[3] >= 1 && b[3] <= 4;
}

static int write_idx(struct draft *draft, struct error *err)
{
	static const struct swap swaps[] = { { "images-idx3", "labels-idx1" },
					     { "images.idx3", "labels.idx1" },
					     { "images-idx4", "labels-idx1" },
					     { "images", "labels" } };
	static const char *const keys[] = { "  images", "  labels" };

	if (add_pairs(draft, swaps, ARRAY_SIZE(swaps), keys, err) < 0)
		return -1;
	draft_add(&draft->data, "normalise pixels to mean 0, variance 1", "  standardise: yes");
	return 0;
}

static bool is_npy(const struct head *head)
{
	return memcmp(head->bytes, "\x93NUMPY", 6) == 0;
}

/* True if a label is not an integer, or float labels would give nearly one class per sample. */
static bool is_continuous(const char *path)
{
	struct error ignored;
	struct npy_file y;
	bool found = false;

	if (npy_file_open(&y, path, &ignored) < 0)
		return false;
	for (size_t i = 0; !found && i < y.count; i++) {
		double label = npy_file_element(&y, i);

		found = label != floor(label) ||
			(y.kind == 'f' &&
			 label_classes_many((size_t)fmin(fmax(label, 0), UINT32_MAX) + 1, y.count));
	}
	npy_file_release(&y);
	return found;
}

static int write_npy(struct draft *draft, struct error *err)
{
	static const struct swap swaps[] = { { "x", "y" },
					     { "X", "y" },
					     { "X", "Y" },
					     { "images", "labels" },
					     { "data", "labels" },
					     { "data", "target" },
					     { "features", "labels" },
					     { "inputs", "labels" },
					     { "inputs", "targets" } };
	static const char *const keys[] = { "  x", "  y" };
	char *labels = find_labels(draft, swaps, ARRAY_SIZE(swaps));
	bool continuous = labels && is_continuous(labels);

	free(labels);
	if (add_pairs(draft, swaps, ARRAY_SIZE(swaps), keys, err) < 0)
		return -1;
	if (continuous)
		draft_add(&draft->data, "the labels look continuous; or 'classify'",
			  "  task: regress");
	draft_add(&draft->data, "normalise features to mean 0, variance 1", "  standardise: yes");
	return 0;
}

static bool is_tokens(const struct head *head)
{
	struct wire wire = wire_reader(head->bytes, 4);
	uint32_t magic = wire_get_u32(&wire);

	return head->length >= 1024 && (magic == 20240520 || magic == 20240801);
}

static int write_tokens(struct draft *draft, struct error *err)
{
	(void)err;
	add_files(draft, "0.1");
	draft_add(&draft->data, "context length, in tokens", "  context: 64");
	return 0;
}

/* Records of `labels` bytes and 3 planes of 32 x 32 pixels. */
static bool is_cifar(const struct head *head, size_t labels, unsigned classes)
{
	size_t record = labels + 3072;

	if (head->length < 2 * record || !strstr(head->path, ".bin"))
		return false;
	for (size_t at = labels - 1; at < head->length; at += record)
		if (head->bytes[at] >= classes)
			return false;
	return true;
}

static bool is_cifar10(const struct head *head)
{
	return is_cifar(head, 1, 10);
}

static bool is_cifar100(const struct head *head)
{
	return is_cifar(head, 2, 100);
}

/* CIFAR-10 has data_batch_1.bin to data_batch_5.bin. */
static int write_cifar(struct draft *draft, struct error *err)
{
	static const char *const parts[] = { "data_batch_2", "data_batch_3", "data_batch_4",
					     "data_batch_5" };
	char *path = draft_path(draft, draft->path);
	struct buf files = { 0 };

	(void)err;
	buf_addf(&files, "%s", path);
	free(path);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		const struct swap swap = { "data_batch_1", parts[i] };
		char *found = find_beside(draft->path, &swap, 1);

		if (!found)
			continue;
		path = draft_path(draft, found);
		buf_addf(&files, ", %s", path);
		free(path);
		free(found);
	}
	draft_add(&draft->data, NULL, "  train: [%s]", buf_text(&files));
	buf_release(&files);
	add_test(draft, "0.1");
	draft_add(&draft->data, "normalise pixels to mean 0, variance 1", "  standardise: yes");
	return 0;
}

/* "+1 3:0.5 7:1": the first line has a label and pairs. */
static bool is_libsvm(const struct head *head)
{
	const char *at = (const char *)head->bytes + strspn((const char *)head->bytes, "\r\n ");
	size_t label = strspn(at, "0123456789+-.eE,"), index;

	if (!label || at[label] != ' ')
		return false;
	at += label + strspn(at + label, " ");
	index = strspn(at, "0123456789");
	return index && at[index] == ':' && strchr("0123456789+-.", at[index + 1]);
}

static int write_libsvm(struct draft *draft, struct error *err)
{
	(void)err;
	add_files(draft, "0.2");
	return 0;
}

static bool ends_as_table(const char *name)
{
	static const char *const endings[] = { ".csv", ".tsv", ".csv.gz", ".tsv.gz" };
	size_t length = strlen(name);

	for (size_t i = 0; i < ARRAY_SIZE(endings); i++)
		if (length > strlen(endings[i]) &&
		    strcasecmp(name + length - strlen(endings[i]), endings[i]) == 0)
			return true;
	return false;
}

/* Nearly all records of a table have the same number of fields. */
static bool is_csv(const struct head *head)
{
	struct profile profile = { 0 };
	struct error ignored;
	bool fits;

	if (ends_as_table(head->path))
		return true;
	fits = profile_read(&profile, head->path, &ignored) == 0 && profile.width > 1 &&
	       profile.count > 1 && 10 * profile.uneven <= profile.count;
	profile_release(&profile);
	return fits;
}

static int write_csv(struct draft *draft, struct error *err)
{
	add_files(draft, "0.2");
	return draft_table(draft, err);
}

static bool is_text(const struct head *head)
{
	return head->length > 0;
}

static int write_text(struct draft *draft, struct error *err)
{
	struct buf text = { 0 };
	int status = text_file_read(&text, draft->path, err); /* refuses workbooks and the like */

	buf_release(&text);
	if (status < 0)
		return -1;
	add_files(draft, "0.1");
	draft_add(&draft->data, "context length, in characters", "  context: 64");
	draft_add(&draft->data, "characters between sequence starts", "  stride: 16");
	return 0;
}

/* In this order: the first that knows the file. */
static const struct {
	const char *format;
	bool (*knows)(const struct head *head);
	int (*write)(struct draft *draft, struct error *err);
} formats[] = {
	{ "npy", is_npy, write_npy },		{ "tokens", is_tokens, write_tokens },
	{ "cifar10", is_cifar10, write_cifar }, { "cifar100", is_cifar100, write_cifar },
	{ "idx", is_idx, write_idx },		{ "libsvm", is_libsvm, write_libsvm },
	{ "csv", is_csv, write_csv },		{ "text", is_text, write_text },
};

static int read_head(struct head *head, const char *path, struct error *err)
{
	struct gzip *file;
	int status;

	*head = (struct head){ .path = path };
	if (gzip_open(&file, path, err) < 0)
		return -1;
	status = gzip_read(file, head->bytes, HEAD, &head->length, err);
	gzip_close(file);
	return status < 0 || head->length ? status : error_set(err, "'%s' is empty", path);
}

int draft_data(struct draft *draft, struct error *err)
{
	struct head *head = xmalloc(sizeof(*head));
	int status = read_head(head, draft->path, err);
	size_t i = 0;

	while (status == 0 && !formats[i].knows(head))
		i++;
	free(head);
	if (status < 0)
		return -1;
	draft->format = formats[i].format;
	draft_add(&draft->data, NULL, "  format: %s", draft->format);
	return formats[i].write(draft, err);
}
