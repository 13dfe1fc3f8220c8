/*
 * Conversations for fine-tuning, of which only the answers are trained on. The starting machine
 * renders and tokenises each file once. Workers read only the result, which is stored with the run,
 * because a template may give another text tomorrow.
 */
#include "runtime/data/chat.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "runtime/data/conversation/chat_encoder.h"
#include "runtime/data/conversation/conversation.h"
#include "runtime/data/core/chat_record.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/core/sequence.h"
#include "runtime/data/text/tokenizer.h"

struct chat_params {
	struct opt_texts paths[2]; /* indexed by enum data_part */
	double test_share;
	char *tokenizer, *template;
	struct conversation_roles roles;
	size_t vocabulary;
	struct sequence_params sequence;
	struct stored_schema stored;
	char store[PATH_MAX]; /* see data_format.use_store; "": none */
};

static const struct opt chat_options[] = {
	{ "train", OPT_PATHS, offsetof(struct chat_params, paths[DATA_TRAIN]), NULL,
	  "conversations in JSON Lines, a JSON array, CSV or Parquet" },
	{ "test", OPT_PATHS, offsetof(struct chat_params, paths[DATA_TEST]), "",
	  "conversations held out for evaluation" },
	HOLDOUT_OPTION(chat_params, test_share),
	{ "user", OPT_TEXTS, offsetof(struct chat_params, roles.user), "",
	  "fields that form the user's message; by default, found by their names" },
	{ "assistant", OPT_TEXTS, offsetof(struct chat_params, roles.assistant), "",
	  "fields that form the answer; by default, found by their names" },
	{ "context", OPT_COUNT, offsetof(struct chat_params, sequence.length), "1024",
	  "context length, in tokens; longer samples are truncated", .min = 1, .max = 1 << 20 },
	{ "template", OPT_PATH, offsetof(struct chat_params, template), "",
	  "Jinja file to use in place of the model's chat template" },
	{ "tokenizer", OPT_PATH, offsetof(struct chat_params, tokenizer), NULL,
	  "path to the model's tokenizer.json; model.pretrained sets it" },
	{ "vocabulary", OPT_COUNT, offsetof(struct chat_params, vocabulary), "0",
	  "vocabulary size, if it exceeds the tokenizer's", .min = 0, .max = MOST_TOKENS },
	{ 0 }
};

extern const struct data_format format_chat;

/* Samples that have something in common, and where the first of them is. */
struct occurrences {
	size_t count;
	const char *path;
	struct chat_record first;
};

enum { MOST_ENDS = 16, MOST_NOTES = 16, NOTES_SHOWN = 600 /* bytes, in an error */ };

struct statistics {
	struct occurrences kept, truncated, unanswered, beyond_context, unterminated, empty;
	struct occurrences notes[MOST_NOTES]; /* each of one text, except the last */
	size_t targets, conversations;
	uint32_t ends[MOST_ENDS]; /* the special tokens with which answers end */
	size_t end_count;
};

static struct chat_encoder encoder_for(const struct chat_params *params)
{
	return (struct chat_encoder){ .tokenizer_path = params->tokenizer,
				      .template_path = params->template,
				      .roles = &params->roles };
}

/* A stored file is named after the recorded inputs that it comes from. The model's own template is
 * not among them, so a change to it does not affect the run. Returns NULL on error. */
static char *stored_path(const struct chat_params *params, const char *directory, const char *path,
			 struct error *err)
{
	const char *const sources[] = { path, params->tokenizer, params->template };
	char digests[ARRAY_SIZE(sources)][DIGEST_HEX] = { "" }, name[DIGEST_HEX];
	SCOPED_BUF struct buf key = { 0 };
	struct file_stamp stamp;

	for (size_t i = 0; i < ARRAY_SIZE(sources); i++)
		if (sources[i] && digest_cached(digests[i], &stamp, sources[i], err) < 0)
			return NULL;
	buf_add(&key, digests, sizeof(digests));
	conversation_roles_describe(&params->roles, &key);
	digest_bytes(name, key.data, key.length);
	return path_join(directory, name);
}

static bool is_tokenised(const char *path)
{
	char head[CHAT_MAGIC_BYTES];
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd >= 0 && read(fd, head, sizeof(head)) == sizeof(head) &&
	       memcmp(head, CHAT_MAGIC, sizeof(head)) == 0;
}

/* Opens the tokens of `path`: the file itself on a remote host, else the run's copy, else a new
 * conversion. */
static int open_tokens(const struct chat_params *params, struct chat_encoder *encoder,
		       const char *path, size_t vocabulary, struct cache_file **out,
		       struct error *err)
{
	SCOPED_FREE char *copy = NULL;
	int status;

	if (is_tokenised(path))
		copy = xstrdup(path);
	else if (params->store[0] && !(copy = stored_path(params, params->store, path, err)))
		return -1;
	if (copy && file_exists(copy)) {
		path = copy;
		status = cache_file_adopt(out, open(copy, O_RDONLY | O_CLOEXEC), err);
	} else {
		status = chat_encoder_convert(encoder, path, out, err);
	}
	if (status < 0)
		return -1;
	if (chat_record_check((*out)->bytes, (*out)->length, vocabulary, path, err) == 0)
		return 0;
	cache_file_close(*out);
	return -1;
}

static int open_files(const struct chat_params *params, const struct opt_texts *paths,
		      struct dataset *out, struct error *err)
{
	SCOPED(chat_encoder_release) struct chat_encoder encoder = encoder_for(params);

	out->files = xcalloc(paths->count, sizeof(*out->files));
	for (size_t i = 0; i < paths->count; i++) {
		struct cache_file *file;

		if (open_tokens(params, &encoder, paths->values[i], out->vocabulary, &file, err) <
		    0)
			return -1;
		file_close(&file->fd); /* there may be many shards; the mapping remains */
		out->files[out->file_count++] = mapped_cached(file);
	}
	return 0;
}

static void occur(struct occurrences *occurrences, const char *path,
		  const struct chat_record *record)
{
	if (occurrences->count++ > 0)
		return;
	occurrences->path = path;
	occurrences->first = *record;
}

static const char *note_text(const struct chat_record *note)
{
	return (const char *)note->tokens;
}

static void keep_note(const struct chat_record *note, const char *path,
		      struct statistics *statistics)
{
	struct occurrences *found = statistics->notes;

	while (found < statistics->notes + MOST_NOTES - 1 && found->count &&
	       strcmp(note_text(&found->first), note_text(note)) != 0)
		found++;
	occur(found, path, note);
}

static void note_ends(const struct dataset *out, const struct chat_record *record,
		      struct statistics *statistics)
{
	for (size_t i = 1; i < record->count && i <= out->labels; i++) {
		uint32_t token = chat_record_token(record, i);
		size_t k = 0;

		if (!chat_record_is_trained(record, i) || chat_record_is_trained(record, i + 1) ||
		    !tokenizer_is_special(out->tokenizer, token))
			continue;
		while (k < statistics->end_count && statistics->ends[k] != token)
			k++;
		if (k == statistics->end_count && k < MOST_ENDS)
			statistics->ends[statistics->end_count++] = token;
	}
}

static struct json *schema_of(const struct dataset *train, const struct statistics *statistics)
{
	struct json *schema = sequence_schema(train),
		    *ends = json_add_array(schema, CHAT_END_TOKENS);

	for (size_t i = 0; i < statistics->end_count; i++)
		json_add_count(ends, NULL, statistics->ends[i]);
	return schema;
}

static void keep_sample(struct dataset *out, const uint8_t *start, const char *path,
			struct statistics *statistics)
{
	struct chat_record record = chat_record_at(start);
	size_t targets = chat_record_targets(&record, out->labels);

	if (targets == 0) {
		occur(chat_record_targets(&record, SIZE_MAX) ? &statistics->beyond_context
							     : &statistics->unanswered,
		      path, &record);
		return;
	}
	if (targets < chat_record_targets(&record, SIZE_MAX))
		occur(&statistics->truncated, path, &record);
	if (record.flags & CHAT_UNTERMINATED)
		occur(&statistics->unterminated, path, &record);
	if (record.flags & CHAT_EMPTY)
		occur(&statistics->empty, path, &record);
	occur(&statistics->kept, path, &record);
	note_ends(out, &record, statistics);
	statistics->targets += targets;
	ARRAY_APPEND(out->pieces, out->piece_count, (struct piece){ start, out->count++ });
}

static size_t count_conversations(const struct dataset *dataset)
{
	size_t count = 0;

	for (size_t i = 0; i < dataset->file_count; i++) {
		const uint8_t *at = dataset->files[i].bytes + CHAT_MAGIC_BYTES;

		for (uint32_t last = 0, line; (line = chat_record_at(at).line); last = line) {
			count += line != last;
			at = chat_record_next(at);
		}
	}
	return count;
}

/* Keeps the conversations for which held[] equals `wanted`. The samples of one conversation stay
 * together, because the later ones contain the answers of the earlier ones. */
static void keep_samples(struct dataset *out, const struct opt_texts *paths, const bool *held,
			 bool wanted, struct statistics *statistics)
{
	size_t count = 0;

	for (size_t i = 0; i < out->file_count; i++) {
		const uint8_t *at = out->files[i].bytes + CHAT_MAGIC_BYTES;
		struct chat_record record;

		for (uint32_t last = 0; (record = chat_record_at(at)).line; last = record.line) {
			bool kept;

			count += record.line != last;
			kept = held[count - 1] == wanted;
			statistics->conversations += kept && record.line != last;
			if (record.flags & CHAT_WHOLE_FILE ? !wanted
							   : kept && record.flags & CHAT_NOTE)
				keep_note(&record, paths->values[i], statistics);
			else if (kept && !(record.flags & CHAT_NOTE))
				keep_sample(out, at, paths->values[i], statistics);
			at = chat_record_next(at);
		}
	}
}

/* `total` is such as "12 training samples". */
static void add_note(struct buf *notes, const struct occurrences *found, const char *total,
		     const char *text)
{
	if (found->first.flags & CHAT_WHOLE_FILE)
		buf_addf(notes, "%s\n", text);
	else if (found->count)
		buf_addf(notes, "%s (%zu of %s, first at %s:%s%u)\n", text, found->count, total,
			 found->path, found->first.flags & CHAT_NUMBERED ? " record " : "",
			 found->first.line);
}

static void add_reader_notes(struct buf *notes, const struct statistics *statistics,
			     const char *split)
{
	SCOPED_FREE char *total = xasprintf("%zu %s records", statistics->conversations, split);

	for (size_t i = 0; i < MOST_NOTES && statistics->notes[i].count; i++)
		add_note(notes, &statistics->notes[i], total,
			 i + 1 < MOST_NOTES ? note_text(&statistics->notes[i].first)
					    : "other parts of the data are not trained on");
}

static int add_notes(struct dataset *out, const struct statistics *statistics, enum data_part part,
		     const char *path, struct error *err)
{
	const char *split = part == DATA_TRAIN ? "training" : "test";
	size_t total = out->count + statistics->unanswered.count + statistics->beyond_context.count;
	SCOPED_FREE char *samples =
		xasprintf("%zu %s sample%s", total, split, total == 1 ? "" : "s");
	SCOPED_BUF struct buf notes = { 0 };

	add_reader_notes(&notes, statistics, split);
	if (total == 0) {
		buf_flatten_tail(&notes, NOTES_SHOWN);
		return error_file(err, path, "has no %s conversations%s%s", split,
				  notes.length ? ": " : "", buf_text(&notes));
	}
	if (statistics->unanswered.count == total)
		return error_set(
			err,
			"no %s conversation in '%s' has an assistant message to train on; "
			"answers must have the role 'assistant' and follow another message",
			split, path);
	if (out->count == 0)
		return error_set(err,
				 "no %s sample in '%s' has an answer within the context of %zu "
				 "tokens; increase data.context",
				 split, path, out->labels);
	add_note(&notes, &statistics->truncated, samples,
		 "truncating answers that exceed data.context");
	add_note(&notes, &statistics->unanswered, samples,
		 "skipping conversations that have no assistant message to train on");
	add_note(&notes, &statistics->empty, samples,
		 "answers are empty, so the model will learn to say nothing");
	add_note(&notes, &statistics->beyond_context, samples,
		 "skipping samples that have no answer within data.context");
	add_note(&notes, &statistics->unterminated, samples,
		 "answers have no end token, so the model will not learn to stop; check the chat "
		 "template");
	out->notes = TAKE(notes.data);
	return 0;
}

static int chat_describe_stored(const void *params_of_format, struct dataset *out,
				struct error *err)
{
	const struct chat_params *params = params_of_format;

	out->vocabulary = params->vocabulary;
	if (sequence_name_tokens(params->tokenizer, params->stored.schema, out, err) < 0)
		return -1;
	sequence_describe(&params->sequence, out);
	out->token_width = sizeof(uint32_t);
	out->masked = true;
	return 0;
}

static int load_split(const struct chat_params *params, enum data_part part, uint64_t seed,
		      struct dataset *out, struct statistics *statistics, struct error *err)
{
	bool own = part == DATA_TEST && params->paths[DATA_TEST].count;
	const struct opt_texts *paths = &params->paths[own ? DATA_TEST : DATA_TRAIN];
	SCOPED_FREE bool *held = NULL;

	if (part == DATA_TEST && !own && params->test_share == 0)
		return 0;
	if (chat_describe_stored(params, out, err) < 0 || open_files(params, paths, out, err) < 0)
		return -1;
	held = holdout_choose(count_conversations(out), own ? 0 : params->test_share, seed, NULL,
			      0);
	keep_samples(out, paths, held, part == DATA_TEST && !own, statistics);
	dataset_forget(out);
	if (part == DATA_TRAIN)
		out->schema = schema_of(out, statistics);
	return add_notes(out, statistics, part, paths->values[0], err);
}

static int chat_load(const void *params, enum data_part part, uint64_t seed, struct dataset *out,
		     struct error *err)
{
	return load_split(params, part, seed, out, &(struct statistics){ 0 }, err);
}

static int chat_prepare(const void *params_of_format, const char *path, struct cache_file **out,
			struct error *err)
{
	const struct chat_params *params = params_of_format;
	SCOPED(chat_encoder_release) struct chat_encoder encoder = encoder_for(params);

	*out = NULL;
	if (opt_texts_contain(&params->paths[DATA_TRAIN], path) ||
	    opt_texts_contain(&params->paths[DATA_TEST], path))
		return open_tokens(params, &encoder, path, MOST_TOKENS, out, err);
	return 0;
}

static int chat_store(const void *params, const char *path, const struct cache_file *prepared,
		      const char *directory, struct error *err)
{
	SCOPED_FREE char *copy = stored_path(params, directory, path, err);

	if (!copy || dir_make(directory, err) < 0)
		return -1;
	return file_exists(copy) ? 0 : file_write(copy, prepared->bytes, prepared->length, err);
}

static void chat_use_store(void *params_of_format, const char *directory)
{
	struct chat_params *params = params_of_format;

	snprintf(params->store, sizeof(params->store), "%s", directory);
}

static struct json *report_example(const struct dataset *train, const struct occurrences *kept)
{
	struct json *example = json_object_new(), *tokens = json_array_new();
	struct json *trained = json_array_new();
	struct chat_record record = chat_record_at(dataset_sample(train, 0));

	for (size_t i = 0; i < record.count && i <= train->labels; i++) {
		json_add_count(tokens, NULL, chat_record_token(&record, i));
		json_add_count(trained, NULL, chat_record_is_trained(&record, i));
	}
	json_add_text(example, "file", kept->path);
	json_add_count(example, "line", kept->first.line);
	json_add_bool(example, "numbered", kept->first.flags & CHAT_NUMBERED);
	json_add(example, "tokens", tokens);
	json_add(example, "trained", trained);
	return example;
}

bool chat_is_format(const struct part *format)
{
	return format->entry == &format_chat.entry;
}

const char *chat_template_path(const struct part *format)
{
	const struct chat_params *params = format->params;

	return chat_is_format(format) ? params->template : NULL;
}

struct json *chat_report(const struct part *format, uint64_t seed, struct error *err)
{
	struct statistics statistics = { 0 };
	SCOPED(dataset_release) struct dataset train = { 0 };
	struct json *report;

	if (load_split(format->params, DATA_TRAIN, seed, &train, &statistics, err) < 0)
		return NULL;
	report = json_object_new();
	json_add_count(report, "samples", train.count);
	json_add_count(report, "targets", statistics.targets);
	json_add_count(report, "truncated", statistics.truncated.count);
	json_add_count(report, "without_targets",
		       statistics.unanswered.count + statistics.beyond_context.count);
	json_add(report, "example", report_example(&train, &statistics.kept));
	return report;
}

const struct data_format format_chat = {
	.entry = { .name = "chat",
		   .summary = "conversations, or questions and answers, for fine-tuning",
		   .options = chat_options,
		   .params_size = sizeof(struct chat_params) },
	.load = chat_load,
	.prepare = chat_prepare,
	.store = chat_store,
	.use_store = chat_use_store,
	.describe_stored = chat_describe_stored,
	.stored_offset = offsetof(struct chat_params, stored),
};
