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
#include "lib/config/recipe.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/chat.h"
#include "runtime/data/conversation/source.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/chat_template.h"
#include "runtime/data/text/text_stream.h"

enum {
	TEXT_CONTEXT = 512,
	SHORTEST_CONTEXT = 16,
	BATCH = 16,
	SMALL_BATCH = 4, /* limits the number of ranks */
	FEWEST_STEPS = 100,
	MOST_EPOCHS = 10
};
enum { BYTES_PER_CONTEXT = 200 }; /* leaves a few sequences in the held-out twentieth of a text */
enum { EVALUATIONS = 5 };

/* True for JSON, a delimited table, and Parquet and Arrow files. */
static bool has_records(const char *path)
{
	static const char blanks[] = " \t\r\n";
	static const char header[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				     "0123456789_\",;\t";
	SCOPED(text_stream_release) struct text_stream stream = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	const char *name = path_base(path), *ending = name + draft_stem(name), *start, *second;
	size_t length;

	if (arrow_file_is(path) || strncasecmp(ending, ".json", 5) == 0 ||
	    strncasecmp(ending, ".csv", 4) == 0 || strncasecmp(ending, ".tsv", 4) == 0)
		return true;
	if (text_stream_open(&stream, path, IGNORE_ERROR) < 0)
		return false; /* the data format reports it */
	stream.markup = true;
	text_stream_read(&stream, &text, IGNORE_ERROR);
	start = buf_text(&text) + strspn(buf_text(&text), blanks);
	second = *start ? start + 1 + strspn(start + 1, blanks) : start;
	length = strcspn(start, "\r\n");
	return (*start == '{' && *second == '"') || (*start == '[' && *second == '{') ||
	       (strspn(start, header) == length && strcspn(start, ",;\t") + 1 < length);
}

static bool has_few_records(const struct draft *draft)
{
	SCOPED(source_release) struct source source = { 0 };
	size_t count = 0;

	if (source_open(&source, draft->path, IGNORE_ERROR) == 0)
		while (count < FEWEST_HELD_OUT && source_next(&source, IGNORE_ERROR) > 0)
			count++;
	return count * (draft->shards.count ? draft->shards.count : 1) < FEWEST_HELD_OUT;
}

static bool is_chat(const struct draft *draft)
{
	const char *given = draft_given(draft, "data.format");

	if (given)
		return strcmp(given, "chat") == 0;
	if (draft_given(draft, "data.user") || draft_given(draft, "data.assistant"))
		return true;
	return !draft_given(draft, "data.fields") && has_records(draft->path) &&
	       !draft_jsonl_has_documents(draft->path);
}

static int add_data(struct draft *draft, enum chat_layout *layout, struct error *err)
{
	bool chat = is_chat(draft), few = chat && has_few_records(draft);

	draft->format = chat ? "chat" : "text";
	draft_add(&draft->data, chat ? "only the answers are trained" : NULL, "  format: %s",
		  draft->format);
	draft_add_files(draft, few ? "0" : "0.05");
	draft->untested = few && !draft->test && !draft->alone;
	if (draft->untested)
		buf_addf(&draft->notes,
			 "there are too few records to hold any out, so the run cannot "
			 "show whether it helped; give it a file with data.test\n");
	if (!chat)
		draft_jsonl_fields(draft, "assign the roles with data.user and data.assistant");
	return chat ? draft_chats_layout(draft, layout, err) : 0;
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

/* Chat programs apply a model's template, so prompts and completions are trained with it. */
static int add_roles(struct draft *draft, const struct job_load *load, enum chat_layout layout,
		     struct error *err)
{
	struct chat_template *template =
		chat_template_open(recipe_value(&load->resolved, "data.tokenizer", ""),
				   chat_template_path(&load->job.data), err);
	bool exists = template && json_size(chat_template_sources(template));

	if (!template)
		return -1;
	chat_template_close(template);
	if (layout == LAYOUT_RENDERED || (layout == LAYOUT_COMPLETIONS && !exists))
		return 0;
	return draft_chats_roles(draft, err);
}

static int add_context(struct draft *draft, const struct job_load *load, struct error *err)
{
	bool chat = strcmp(draft->format, "chat") == 0;
	uint64_t bytes, context;

	if (units_count(&context, settings_find(&load->resolved, "data.context")->values[0], err) <
	    0)
		return -1;
	if (!chat && !draft->shards.count && file_size(&bytes, draft->path, IGNORE_ERROR) == 0)
		while (context > SHORTEST_CONTEXT && context * BYTES_PER_CONTEXT > bytes)
			context /= 2;
	draft_add(&draft->data, chat ? "tokens; longer chats are truncated" : "tokens per sequence",
		  "  context: %zu", chat ? (size_t)context : numbers_min(context, TEXT_CONTEXT));
	return 0;
}

/*
 * A small dataset gets smaller batches, so that the adapters take enough steps. More epochs and a
 * higher rate raise the test loss, so they are only for a handful of answers, which can do no more
 * than be memorised.
 */
struct draft_schedule draft_schedule(size_t samples, bool tested)
{
	bool memorise = samples < (tested ? FEWEST_HELD_OUT / 2 : FEWEST_HELD_OUT);
	size_t batch = BATCH, epochs = memorise ? MOST_EPOCHS : 2;

	while (batch > samples || (batch > SMALL_BATCH && epochs * samples < FEWEST_STEPS * batch))
		batch /= 2;
	return (struct draft_schedule){ batch, epochs, batch ? epochs * samples / batch : 0,
					memorise ? "1e-3" : "2e-4" };
}

static void add_training(struct draft *draft, size_t samples)
{
	struct draft_schedule plan = draft_schedule(samples, !draft->untested);
	struct buf *out = &draft->rest;

	draft_add(out, NULL, "train:");
	draft_add(out, "more memorise the answers, but generalise less", "  epochs: %zu",
		  plan.epochs);
	draft_add(out, "global batch size, split across ranks", "  batch: %zu", plan.batch);
	draft_add(out, "samples per pass; limits the memory use", "  micro_batch: 1");
	draft_add(out, "steps between evaluations", "  eval_steps: %zu",
		  plan.steps / EVALUATIONS + 1);
	draft_add(out, NULL, "  clip: 1");
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: %s}", plan.rate);
	draft_add(out, NULL, "  schedule: {name: cosine, warmup: %zu}", plan.steps / 20);
}

int draft_pretrained(struct draft *draft, const char *model, struct dataset *train,
		     struct error *err)
{
	SCOPED(job_load_release) struct job_load first = { 0 }, load = { 0 };
	enum chat_layout layout = LAYOUT_MESSAGES;

	if (!draft->path || draft->label)
		return error_set(err, "--model needs a file of chats or text, and cannot be "
				      "combined with --label");
	if (draft_shards(draft, err) < 0 || add_data(draft, &layout, err) < 0)
		return -1;
	add_model(draft, model);
	if (layout == LAYOUT_PAIRS) {
		draft->script_reason = xstrdup("the records are preference pairs");
	} else if (load_draft(draft, &first, err) < 0) {
		if (!first.unsupported || first.problems.count > 1)
			return -1;
		draft->script_reason = TAKE(first.unsupported);
	}
	if (draft->script_reason)
		return draft_script(draft, model, layout == LAYOUT_PAIRS, train, err);
	if ((chat_is_format(&first.job.data) && add_roles(draft, &first, layout, err) < 0) ||
	    add_context(draft, &first, err) < 0 || load_draft(draft, &load, err) < 0 ||
	    dataset_describe(&load.job.data, load.job.params.seed, train, err) < 0)
		return -1;
	buf_addf(&draft->notes, "%s", train->notes ? train->notes : "");
	add_training(draft, train->count);
	return 0;
}
