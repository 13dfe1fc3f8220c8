/* Writes a recipe that fine-tunes a pretrained language model with LoRA. */
#include <string.h>
#include <strings.h>

#include "cmd/cli/job_flags.h"
#include "cmd/init/draft.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/text_stream.h"

enum {
	TEXT_CONTEXT = 512,
	SHORTEST_CONTEXT = 16,
	BATCH = 16,
	FEWEST_STEPS = 100,
	MOST_EPOCHS = 10
};
enum { BYTES_PER_CONTEXT = 200 }; /* leaves a few sequences in the held-out twentieth of a text */
enum { FEWEST_HELD_OUT = 40 };	  /* with fewer chats than this, all are trained on */

enum content { PLAIN_TEXT, DOCUMENTS, CHATS, TABLE };

/* Classifies a file whose first line is not a JSON object. The chat format explains what is wrong
 * with other JSON. */
static enum content detect_structure(const char *path, const char *text)
{
	static const char blanks[] = " \t\r\n";
	static const char header[] = "abcdefghijklmnopqrstuvwxyz0123456789_\",;\t";
	const char *name = path_base(path);
	const char *ending = name + draft_stem(name), *start = text + strspn(text, blanks);
	const char *second = *start ? start + 1 + strspn(start + 1, blanks) : start;
	size_t length = strcspn(start, "\r\n"), separator = strcspn(start, ",;\t");

	if (strncasecmp(ending, ".json", 5) == 0 || (*start == '{' && *second == '"') ||
	    (*start == '[' && *second == '{'))
		return CHATS;
	if (strncasecmp(ending, ".csv", 4) == 0 || strncasecmp(ending, ".tsv", 4) == 0 ||
	    (strspn(start, header) == length && separator + 1 < length))
		return TABLE;
	return PLAIN_TEXT;
}

/* Examines the first record. *records counts those at the start of the file, up to FEWEST_HELD_OUT.
 * Errors are left to the data format. */
static enum content detect_content(const char *path, size_t *records)
{
	enum content content = arrow_file_is(path) ? DOCUMENTS : PLAIN_TEXT;
	struct json_lines lines = { 0 };
	SCOPED(text_stream_release) struct text_stream stream = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	struct json *record;

	if (text_stream_open(&stream, path, IGNORE_ERROR) == 0) {
		stream.markup = true;
		if (text_stream_read(&stream, &text, IGNORE_ERROR) > 0 && text.length)
			lines = (struct json_lines){ text.data, text.data + text.length, 0 };
	}
	for (*records = 0;
	     *records < FEWEST_HELD_OUT && json_lines_next(&lines, &record, IGNORE_ERROR) > 0;
	     ++*records) {
		bool chat = json_line_refuse_chat(record, path, IGNORE_ERROR) < 0 ||
			    (json_get(record, "prompt") && json_get(record, "completion")) ||
			    (json_get(record, "instruction") && json_get(record, "output"));

		if (*records == 0)
			content = chat ? CHATS : DOCUMENTS;
		json_free(record);
	}
	if (content == PLAIN_TEXT)
		content = detect_structure(path, buf_text(&text));
	return content;
}

static int add_data(struct draft *draft, struct error *err)
{
	const char *given = draft_given(draft, "data.format");
	size_t records;
	enum content content = detect_content(draft->path, &records);
	bool chat = given ? strcmp(given, "chat") == 0 : content == CHATS;

	if (content == TABLE && !given)
		return error_set(err,
				 "'%s' is a table, but --model needs JSON Lines or plain text; to "
				 "convert it, see \"Other layouts\" in `man dstrain-data`, or pass "
				 "--set data.format=text to train on it as it is",
				 draft->path);
	draft->format = chat ? "chat" : "text";
	draft_add(&draft->data, chat ? "only the answers are trained" : NULL, "  format: %s",
		  draft->format);
	draft_add_files(draft, chat && records < FEWEST_HELD_OUT ? "0" : "0.05");
	if (!chat && content == DOCUMENTS)
		draft_jsonl_fields(draft);
	return 0;
}

static void add_model(struct draft *draft, const char *model)
{
	SCOPED_FREE char *path =
		folder_is(model) && draft->absolute ? path_absolute(model) : xstrdup(model);
	SCOPED_BUF struct buf value = { 0 };

	setting_print_value(&value, path);
	draft_add(&draft->rest, NULL, "model:");
	draft_add(&draft->rest, NULL, "  pretrained: %s", buf_text(&value));
	draft_add(&draft->rest, "remove to train all weights, with a lower lr",
		  "  lora: {rank: 16}");
}

/* Loads the sections so far, with --set. The first call may download the model. */
static int load_draft(const struct draft *draft, struct job_load *load, struct error *err)
{
	SCOPED_FREE char *text = draft_text(draft, "draft", "");
	struct job_flags flags = { .set = *draft->set };

	return job_load_text(load, text, draft->recipe, &flags) < 0 ? draft_problem(load, err) : 0;
}

static int add_context(struct draft *draft, struct error *err)
{
	SCOPED(job_load_release) struct job_load load = { 0 };
	int status = load_draft(draft, &load, err);
	bool chat = strcmp(draft->format, "chat") == 0;
	uint64_t bytes, context = 0;

	if (status == 0)
		status = units_count(&context,
				     settings_find(&load.resolved, "data.context")->values[0], err);
	if (!chat && !draft->shards.count && file_size(&bytes, draft->path, IGNORE_ERROR) == 0)
		while (context > SHORTEST_CONTEXT && context * BYTES_PER_CONTEXT > bytes)
			context /= 2;
	draft_add(&draft->data, chat ? "tokens; longer chats are truncated" : "tokens per sequence",
		  "  context: %zu", chat ? (size_t)context : numbers_min(context, TEXT_CONTEXT));
	return status;
}

/* New adapters start at zero, and need larger steps to learn anything in a short run. */
static const char *learning_rate(size_t steps)
{
	if (steps < FEWEST_STEPS)
		return "1e-3";
	return steps < 2 * FEWEST_STEPS ? "5e-4" : "2e-4";
}

/* A small dataset gets smaller batches and more epochs, so that the adapters take enough steps.
 * The batch size limits the number of ranks, so the smallest one is a last resort. */
static void add_training(struct draft *draft, size_t samples)
{
	struct buf *out = &draft->rest;
	size_t batch = BATCH, epochs = 2, steps;

	if (epochs * samples < FEWEST_STEPS * batch)
		batch /= 2;
	if (MOST_EPOCHS * samples < FEWEST_STEPS * batch)
		batch /= 2;
	while (batch > samples)
		batch /= 2;
	while (epochs < MOST_EPOCHS && epochs * samples < FEWEST_STEPS * batch)
		epochs++;
	steps = batch ? epochs * samples / batch : 0;
	draft_add(out, NULL, "train:");
	draft_add(out, "passes over the training data", "  epochs: %zu", epochs);
	draft_add(out, "global batch size, split across ranks", "  batch: %zu", batch);
	draft_add(out, "samples per pass; limits the memory use", "  micro_batch: 1");
	draft_add(out, NULL, "  clip: 1");
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: %s}", learning_rate(steps));
	draft_add(out, NULL, "  schedule: {name: cosine, warmup: %zu}", steps / 20);
}

int draft_pretrained(struct draft *draft, const char *model, struct dataset *train,
		     struct error *err)
{
	SCOPED(job_load_release) struct job_load load = { 0 };

	if (!draft->path || draft->label)
		return error_set(err, "--model needs a file of chats or text, and cannot be "
				      "combined with --label");
	if (draft_shards(draft, err) < 0 || add_data(draft, err) < 0)
		return -1;
	add_model(draft, model);
	if (add_context(draft, err) < 0 || load_draft(draft, &load, err) < 0 ||
	    dataset_describe(&load.job.data, load.job.params.seed, train, err) < 0)
		return -1;
	add_training(draft, train->count);
	return 0;
}
