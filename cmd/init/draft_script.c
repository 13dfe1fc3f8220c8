/* Writes a TRL script, its requirements, its data and a recipe that runs it, for a model or a kind
 * of data that the runtime does not support. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/core/corpus.h"
#include "runtime/data/core/data.h"
#include "runtime/data/text/text_stream.h"

extern const char finetune_script[];
__asm__(".section .rodata\n.globl finetune_script\nfinetune_script:\n"
	".incbin \"cmd/init/finetune.py\"\n.byte 0\n.previous\n");

#define REQUIREMENTS "torch\ntransformers>=5\ntrl>=1.20\npeft\ndatasets>=5\n"

enum { HELD_OUT_EVERY = 20, PIECE_BYTES = 2000 };

static const char *const files[] = { "finetune.py", "requirements.txt", "train.jsonl", "test.jsonl",
				     "chat_template.jinja" };

/* Cuts a text into records at line ends, because TRL truncates long ones. */
static int add_pieces(void *lines, const struct corpus_chunk *chunk, struct error *err)
{
	SCOPED_FREE char *text = xstrndup((const char *)chunk->text, chunk->length);

	(void)err;
	for (const char *at = text, *end; *at; at = end) {
		SCOPED_FREE char *piece = NULL;

		end = at + strnlen(at, PIECE_BYTES);
		end += strcspn(end, "\n");
		end += *end == '\n';
		piece = xstrndup(at, (size_t)(end - at));
		buf_addf(lines, "{\"text\": ");
		json_print_text(piece, lines);
		buf_addf(lines, "}\n");
	}
	return 0;
}

/* Converts the shards, or `path` if there are none. That may be NULL. */
static int convert(struct draft *draft, const struct opt_texts *shards, const char *path,
		   struct buf *lines, struct error *err)
{
	struct corpus_params params = { .fields = draft->fields, .separator = "" };

	for (size_t i = 0; i < (shards->count ? shards->count : path != NULL); i++) {
		const char *file = shards->count ? shards->values[i] : path;

		if (strcmp(draft->format, "chat") == 0
			    ? draft_chats_convert(draft, file, lines, err)
			    : corpus_read(file, &params, add_pieces, lines, &draft->notes, err))
			return -1;
	}
	return 0;
}

static void hold_out(struct buf *train, struct buf *test)
{
	SCOPED_FREE char *all = buf_take(train);
	size_t number = 0;

	for (const char *at = all, *end; (end = strchr(at, '\n')); at = end + 1)
		buf_add(++number % HELD_OUT_EVERY ? train : test, at, (size_t)(end + 1 - at));
}

static size_t count_lines(const struct buf *lines)
{
	return text_stream_count_lines(buf_text(lines), lines->length);
}

/* The script would use an earlier template. It is kept, because the user may have written it. */
static int rename_template(struct draft *draft, struct error *err)
{
	SCOPED_FREE char *path = path_join(draft->script, "chat_template.jinja");
	SCOPED_FREE char *old = xasprintf("%s.old", path);

	if (!file_exists(path))
		return 0;
	if (rename(path, old) < 0)
		return error_set(err, "cannot rename '%s': %s", path, strerror(errno));
	buf_addf(&draft->notes,
		 "moved the earlier chat template to '%s'; to use it, set data.template\n", old);
	return 0;
}

static int save_files(struct draft *draft, const struct buf *train, const struct buf *test,
		      struct error *err)
{
	const char *template = draft_given(draft, "data.template");
	SCOPED_BUF struct buf jinja = { 0 };
	int status = template ? text_stream_read_all(&jinja, template, err) : 0;
	const char *const texts[] = { finetune_script, REQUIREMENTS, buf_text(train),
				      buf_text(test), jinja.data };

	if (status < 0 || dir_make(draft->script, err) < 0)
		return -1;
	for (size_t i = 0; i < ARRAY_SIZE(files) && texts[i]; i++) {
		SCOPED_FREE char *path = path_join(draft->script, files[i]);

		if (file_save(path, texts[i], strlen(texts[i]), err) < 0)
			return -1;
	}
	return template ? 0 : rename_template(draft, err);
}

static void add_command(struct draft *draft, const char *model, size_t samples, bool pairs)
{
	SCOPED_FREE char *folder = folder_is(model) ? path_absolute(model) : NULL;
	SCOPED_FREE char *directory = draft_path(draft, draft->script);
	SCOPED_BUF struct buf name = { 0 };
	struct draft_schedule plan = draft_schedule(samples, !draft->untested);
	const char *context = draft_given(draft, "data.context");
	struct buf *out = &draft->rest;

	setting_print_value(&name, folder ? folder : model);
	buf_release(&draft->data);
	buf_release(out);
	draft_add(out, NULL, "model:");
	draft_add(out, "the script, its requirements and the data", "  directory: %s", directory);
	draft_add(out, pairs ? "any option of TRL's DPOConfig" : "any option of TRL's SFTConfig",
		  "  command: [python, finetune.py,");
	draft_add(out, NULL, "    --model, %s,", name.data);
	draft_add(out, NULL, "    --rank, 16, --batch, %zu, --num_train_epochs, %zu,", plan.batch,
		  pairs ? 1 : plan.epochs);
	draft_add(out, NULL, "    --learning_rate, %s, --lr_scheduler_type, cosine,",
		  pairs ? "2e-5" : plan.rate);
	draft_add(out, NULL, "    --max_length, %s, --save_steps, 0.1, --save_total_limit, 2]",
		  context ? context : "1024");
	draft_add(out, NULL, "inputs: [train.jsonl, test.jsonl%s%s]", folder ? ", " : "",
		  folder ? name.data : "");
}

int draft_script(struct draft *draft, const char *model, bool pairs, struct dataset *samples,
		 struct error *err)
{
	static const char *const keys[] = { "data.train",    "data.test",      "data.format",
					    "data.user",     "data.assistant", "data.fields",
					    "data.template", "data.context" };
	struct opt_texts train_files = draft_given_list(draft, "data.train");
	struct opt_texts test_files = draft_given_list(draft, "data.test");
	SCOPED_BUF struct buf train = { 0 }, test = { 0 };
	SCOPED_FREE char *stem =
		xstrndup(draft->recipe, (size_t)(path_base(draft->recipe) - draft->recipe) +
						draft_stem(path_base(draft->recipe)));

	if (strcmp(draft->recipe, "-") == 0)
		return error_set(err,
				 "this needs a script, which cannot be written with --output -");
	draft->script = xasprintf("%s-script", stem);
	draft->script_is_new = !file_exists(draft->script);
	if (!draft->force && !draft->script_is_new)
		return error_set(err, "'%s' already exists; use --force to overwrite its files",
				 draft->script);
	if (train_files.count < 2) /* a single value may be a folder or a pattern */
		train_files = draft->shards;
	if (test_files.count == 0)
		test_files = draft->test_shards;
	if (convert(draft, &test_files, draft->test, &test, err) < 0 ||
	    convert(draft, &train_files, draft->path, &train, err) < 0)
		return -1;
	if (!test.length && count_lines(&train) >= FEWEST_HELD_OUT)
		hold_out(&train, &test);
	samples->count = count_lines(&train);
	if (!samples->count)
		return error_set(err, "'%s' has no records to train on", draft->path);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		draft_take(draft, keys[i]);
	add_command(draft, model, samples->count, pairs);
	return save_files(draft, &train, &test, err);
}

void draft_script_remove(const struct draft *draft)
{
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		SCOPED_FREE char *path = path_join(draft->script, files[i]);

		unlink(path);
	}
	rmdir(draft->script);
}
