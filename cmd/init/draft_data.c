/* Detection of the data format, from a file's first bytes, and its section of the recipe. */
#include <ctype.h>
#include <math.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/stream/decode.h"
#include "lib/stream/decompress.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/text_stream.h"

static bool is_idx(const struct head *head)
{
	return head->signature->kind == FILE_IDX;
}

static int write_idx(struct draft *draft, struct error *err)
{
	static const struct swap swaps[] = { { "images-idx3", "labels-idx1" },
					     { "images.idx3", "labels.idx1" },
					     { "images-idx4", "labels-idx1" },
					     { "images", "labels" } };
	static const char *const keys[] = { "  images", "  labels" };

	if (draft_add_pairs(draft, swaps, ARRAY_SIZE(swaps), keys, err) < 0)
		return -1;
	draft_add(&draft->data, "normalise pixels to mean 0, variance 1", "  standardise: yes");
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
static void add_batches(struct draft *draft)
{
	static const char *const parts[] = { "data_batch_2", "data_batch_3", "data_batch_4",
					     "data_batch_5" };
	SCOPED_FREE char *first = draft_path(draft, draft->path);
	SCOPED_BUF struct buf files = { 0 };

	buf_addf(&files, "%s", first);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		const struct swap swap = { "data_batch_1", parts[i] };
		SCOPED_FREE char *found = draft_find_sibling(draft->path, &swap, 1);
		SCOPED_FREE char *path = found ? draft_path(draft, found) : NULL;

		if (path)
			buf_addf(&files, ", %s", path);
	}
	draft_add(&draft->data, NULL, "  train: [%s]", buf_text(&files));
	draft_add_test(draft, "0.1");
}

static int write_cifar(struct draft *draft, struct error *err)
{
	(void)err;
	if (draft->shards.count)
		draft_add_files(draft, "0.1");
	else
		add_batches(draft);
	draft_add(&draft->data, "normalise pixels to mean 0, variance 1", "  standardise: yes");
	return 0;
}

/* Summarises the lines of files that may be in the LIBSVM format. */
struct libsvm_survey {
	size_t samples, others; /* lines with INDEX:VALUE pairs, and lines of any other form */
	bool zero_based, queries, fractions;
};

/* Checks only the form, such as "+1 3:0.5 7:1", so that the reader reports invalid values. */
static void survey_line(struct libsvm_survey *survey, char *line)
{
	size_t words = 0, pairs = 0;
	char *rest, *label;
	double value = 0;
	bool numeric;

	line[strcspn(line, "#")] = '\0';
	label = strtok_r(line, " \t\r", &rest);
	if (!label)
		return;
	for (const char *word; (word = strtok_r(NULL, " \t\r", &rest)); words++) {
		size_t digits = strspn(word, "0123456789");
		bool query = strncmp(word, "qid:", 4) == 0;

		pairs += query || (digits && word[digits] == ':');
		survey->queries |= query;
		survey->zero_based |= strncmp(word, "0:", 2) == 0;
	}
	numeric = units_real(&value, label, IGNORE_ERROR) == 0 ||
		  !label[strspn(label, "0123456789,")];
	survey->fractions |= value != floor(value);
	if (pairs < words || (!numeric && strpbrk(label, ",;")))
		survey->others++;
	else if (pairs > (numeric ? 0 : 1)) /* "Monday 9:30" is not a sample */
		survey->samples++;
}

/* Reads at least *bytes, and subtracts what it has read. Errors are left to the reader. */
static void survey_file(struct libsvm_survey *survey, const char *path, size_t *bytes)
{
	SCOPED(text_stream_release) struct text_stream stream = { 0 };
	SCOPED_BUF struct buf text = { 0 };

	if (!*bytes || text_stream_open(&stream, path, IGNORE_ERROR) < 0)
		return;
	for (char *rest; *bytes && text_stream_read(&stream, &text, IGNORE_ERROR) > 0;
	     text.length = 0) {
		*bytes -= numbers_min(*bytes, text.length);
		decode_lines(&text);
		for (char *line = strtok_r(text.data, "\n", &rest); line;
		     line = strtok_r(NULL, "\n", &rest))
			survey_line(survey, line);
	}
}

/* Surveys the shards or, if there are none, `path`, which may be NULL. */
static void survey_split(struct libsvm_survey *survey, const char *path,
			 const struct opt_texts *shards)
{
	size_t bytes = 32 << 20; /* if index 0 comes later, `run` names the setting */

	for (size_t i = 0; i < shards->count; i++)
		survey_file(survey, shards->values[i], &bytes);
	if (path && !shards->count)
		survey_file(survey, path, &bytes);
}

static bool is_libsvm(const struct head *head)
{
	struct libsvm_survey survey = { 0 };

	if (head->signature->kind == FILE_TEXT)
		survey_file(&survey, head->path, &(size_t){ HEAD_BYTES });
	return survey.samples > survey.others;
}

/* As in scikit-learn's load_svmlight_files, index 0 in any file makes all of them zero-based. */
static int write_libsvm(struct draft *draft, struct error *err)
{
	struct opt_texts given = draft_given_list(draft, "data.test");
	struct libsvm_survey train = { 0 }, test = { 0 };

	(void)err;
	draft->lines = true;
	draft_add_files(draft, "0.2");
	survey_split(&train, draft->path, &draft->shards);
	survey_split(&test, draft->test, given.count ? &given : &draft->test_shards);
	if (train.zero_based || test.zero_based)
		draft_add(&draft->data, "the data has a feature 0", "  first_index: 0");
	if (train.fractions)
		draft_add(&draft->data, "the labels have fractions", "  task: regress");
	if (train.queries)
		buf_addf(&draft->notes,
			 "'%s': ignoring qid; samples are not ranked or split by query\n",
			 draft->path);
	return 0;
}

/* Lines of a log may split evenly too: at their blanks, or at the comma before milliseconds. */
static bool splits_by_chance(const struct head *head, const struct profile *profile)
{
	size_t letters = 0;

	for (size_t i = 0; i < head->length; i++)
		letters += isalpha(head->bytes[i]) != 0;
	return head->signature->remedy && 5 * letters > head->length &&
	       (profile->delimiter == ' ' || (profile->delimiter == ',' && profile->width == 2));
}

/* Nearly all records of a table have the same number of fields. */
static bool is_csv(const struct head *head)
{
	static const char *const extensions[] = { ".csv",     ".tsv",	  ".csv.gz", ".tsv.gz",
						  ".csv.zst", ".tsv.zst", NULL };
	static const struct table_params params = { .quote = true, .version = TABLE_VERSION };
	SCOPED(profile_release) struct profile profile = { 0 };

	if (head->signature->kind != FILE_TEXT && head->signature->kind != FILE_BINARY)
		return arrow_file_is(head->path);
	if (path_has_extension(head->path, extensions))
		return true;
	return profile_read(&profile, head->path, &params, 4 * HEAD_BYTES, IGNORE_ERROR) == 0 &&
	       profile.width > 1 && profile.count > 1 && 10 * profile.uneven <= profile.count &&
	       !splits_by_chance(head, &profile);
}

static bool is_jsonl(const struct head *head)
{
	return head->signature->kind == FILE_JSON_LINES;
}

static int write_csv(struct draft *draft, struct error *err)
{
	draft_add_files(draft, "0.2");
	return draft_table(draft, err);
}

/* The first row that recognises the file applies. */
static const struct {
	const char *format;
	bool (*knows)(const struct head *head);
	int (*write)(struct draft *draft, struct error *err);
} formats[] = {
	/* binary */
	{ "npy", draft_is_npy, draft_write_npy },
	{ "tokens", draft_is_tokens, draft_write_tokens },
	{ "cifar10", is_cifar10, write_cifar },
	{ "cifar100", is_cifar100, write_cifar },
	{ "idx", is_idx, write_idx },
	/* text */
	{ "jsonl", is_jsonl, write_csv },
	{ "libsvm", is_libsvm, write_libsvm },
	{ "csv", is_csv, write_csv },
	{ "text", draft_is_text, draft_write_text },
};

int draft_read_head(struct head *head, const char *path, struct error *err)
{
	struct decompress *file;
	int status;

	*head = (struct head){ .path = path };
	if (decompress_open(&file, path, err) < 0)
		return -1;
	status = decompress_read(file, head->bytes, HEAD_BYTES, &head->length, err);
	decompress_close(file);
	head->signature = signature_of(head->bytes, head->length);
	return status < 0 || head->length ? status : error_set(err, "'%s' is empty", path);
}

static int refuse_format(const struct head *head, struct error *err)
{
	if (head->signature->kind == FILE_TEXT && !head->signature->remedy)
		error_set(err,
			  "'%s' does not look like a table, prose or code; for a table, use --set "
			  "data.format=csv and data.delimiter",
			  head->path);
	else
		signature_refuse(head->signature, head->path, err);
	if (head->signature->kind == FILE_TEXT)
		error_append(err, "; for a language model, use --set data.format=text");
	return -1;
}

static void note_test_file(struct draft *draft)
{
	static const struct swap swaps[] = { { "train", "test" },
					     { "Train", "Test" },
					     { "TRAIN", "TEST" } };
	SCOPED_FREE char *test = draft_find_sibling(draft->path, swaps, ARRAY_SIZE(swaps));

	if (test && draft->test && !draft->shards.count && strcmp(test, draft->test) != 0)
		buf_addf(&draft->notes,
			 "not using '%s': other data is used for evaluation during training; for "
			 "the test score, pass it to `dstrain eval RUN --data`\n",
			 test);
}

int draft_data(struct draft *draft, struct error *err)
{
	const char *wanted = draft_given(draft, "data.format");
	SCOPED_FREE struct head *head = xmalloc(sizeof(*head));
	int images = draft_images(draft, err);
	size_t i = 0;

	if (images != 0)
		return images < 0 ? -1 : 0;
	if (draft_shards(draft, err) < 0 || draft_read_head(head, draft->path, err) < 0)
		return -1;
	if (!wanted && (is_jsonl(head) || arrow_file_is(draft->path)) &&
	    draft_jsonl_format(draft, &wanted, err) < 0)
		return -1;
	while (i < ARRAY_SIZE(formats) &&
	       !(wanted ? strcmp(wanted, formats[i].format) == 0 : formats[i].knows(head)))
		i++;
	if (!wanted && (i == ARRAY_SIZE(formats) || formats[i].write == draft_write_text) &&
	    draft_refuse_text_classes(draft, err) < 0)
		return -1;
	if (i == ARRAY_SIZE(formats) && wanted)
		return error_set(err,
				 "--set data.format: '%s' is not a format of files; see `dstrain "
				 "list data`",
				 wanted);
	if (i == ARRAY_SIZE(formats))
		return refuse_format(head, err);
	draft->format = formats[i].format;
	draft_add(&draft->data, NULL, "  format: %s", draft->format);
	if (formats[i].write(draft, err) < 0)
		return -1;
	note_test_file(draft);
	return 0;
}
