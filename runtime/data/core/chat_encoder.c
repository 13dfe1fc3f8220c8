/* Renders and tokenises conversations, and marks the tokens of their answers. */
#include "runtime/data/core/chat_encoder.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest_cache.h"
#include "lib/system/program.h"
#include "lib/system/spool.h"
#include "runtime/data/core/chat_record.h"
#include "runtime/data/text/chat_template.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/text_stream.h"
#include "runtime/data/text/tokenizer.h"

#define CONVERT "; to convert it, see \"Other layouts\" in `man dstrain-data`"

struct conversion {
	struct chat_encoder *encoder;
	const char *path;
	struct json_lines lines;
	struct buf text;	  /* of the current sample */
	struct token_list tokens; /* likewise */
	struct buf records;	  /* not written yet */
};

/* Appends the tokens to `out`, and returns the flags. A token is trained on if it overlaps an
 * answer; `parts` alternates between context and answers. */
static uint32_t mark_answers(const struct conversion *c, const struct json *parts, struct buf *out)
{
	const struct token *token = c->tokens.items;
	size_t end = 0, next = 0;
	uint32_t flags = 0;

	for (size_t i = 0; i < json_size(parts); i++) {
		size_t length = strlen(json_text(json_at(parts, i)));
		bool is_answer = i % 2, terminated = false;
		size_t first = next;

		end += length;
		if (length == 0)
			continue;
		for (; next < c->tokens.count && token[next].start < end; next++) {
			if (!is_answer && token[next].end > end)
				break;
			terminated |= tokenizer_is_special(c->encoder->tokenizer, token[next].id);
			chat_record_put_token(out, token[next].id, is_answer);
		}
		if (is_answer && !terminated)
			flags |= CHAT_UNTERMINATED;
		else if (is_answer && next - first == 1)
			flags |= CHAT_EMPTY;
	}
	for (; next < c->tokens.count; next++)
		chat_record_put_token(out, token[next].id, false);
	return flags;
}

/* `add_bos`: the text does not come from a template, which would have added the token. */
static int add_sample(struct conversion *c, const struct json *parts, bool add_bos,
		      struct error *err)
{
	const struct tokenizer *tokenizer = c->encoder->tokenizer;
	struct chat_record record = { .line = (uint32_t)c->lines.line };
	SCOPED_BUF struct buf words = { 0 };
	size_t prefix_count;
	const uint32_t *prefix = tokenizer_prefix(tokenizer, &prefix_count);

	c->text.length = c->tokens.count = 0;
	for (size_t i = 0; i < json_size(parts); i++)
		buf_addf(&c->text, "%s", json_text(json_at(parts, i)));
	if (tokenizer_tokenize(tokenizer, buf_text(&c->text), c->text.length, &c->tokens, err) < 0)
		return -1;
	if (!add_bos || (prefix_count && c->tokens.count && c->tokens.items[0].id == prefix[0]))
		prefix_count = 0;
	for (size_t i = 0; i < prefix_count; i++)
		chat_record_put_token(&words, prefix[i], false);
	record.flags = mark_answers(c, parts, &words);
	record.count = (uint32_t)(prefix_count + c->tokens.count);
	chat_record_put_header(&c->records, &record);
	buf_add(&c->records, buf_text(&words), words.length);
	return 0;
}

static int add_completion(struct conversion *c, const char *prompt, const char *completion,
			  struct error *err)
{
	const char *eos = chat_template_token(c->encoder->template, "eos_token");
	size_t length = strlen(completion);
	SCOPED_JSON struct json *parts = json_array_new();
	SCOPED_FREE char *answer = NULL;

	if (!eos)
		return error_set(
			err,
			"cannot end the completion, because no end token is known for '%s'; "
			"set eos_token in tokenizer_config.json in the same folder",
			c->encoder->tokenizer_path);
	if (length >= strlen(eos) && strcmp(completion + length - strlen(eos), eos) == 0)
		eos = "";
	answer = xasprintf("%s%s", completion, eos);
	json_add_text(parts, NULL, prompt);
	json_add_text(parts, NULL, answer);
	return add_sample(c, parts, true, err);
}

/* The record is parsed from the line that ends at c->lines.next, and starts at or after `start`. */
static int add_conversation(struct conversion *c, const char *start, struct error *err)
{
	const char *end = c->lines.next - (c->lines.next[-1] == '\n'), *line = end;
	SCOPED_JSON struct json *samples = NULL;

	while (line > start && line[-1] != '\n')
		line--;
	samples = chat_template_samples(c->encoder->template, line, (size_t)(end - line), err);
	if (!samples)
		return -1;
	for (size_t i = 0; i < json_size(samples); i++)
		if (add_sample(c, json_at(samples, i), false, err) < 0)
			return -1;
	return 0;
}

/* True if the record has a system prompt that is not among its messages. */
static bool has_stray_system(const struct json *record)
{
	const struct json *messages = json_get(record, "messages");
	const struct json *first = json_at(messages ? messages : json_get(record, "prompt"), 0);
	const char *system = json_get_text(record, "system"), *role = json_get_text(first, "role");

	return system && system[0] && !(role && strcmp(role, "system") == 0);
}

static int refuse_layout(const struct json *record, struct error *err)
{
	if (json_get(record, "instruction") && json_get(record, "output"))
		return error_set(err, "the Alpaca layout (instruction, input, output) is not "
				      "supported" CONVERT);
	if (json_get(json_at(json_get(record, "conversations"), 0), "from"))
		return error_set(err, "the ShareGPT layout (conversations, from, value) is not "
				      "supported" CONVERT);
	return error_set(err, "expected the list 'messages', or 'prompt' and 'completion' as two "
			      "strings or two lists of messages");
}

static int add_record(struct conversion *c, const struct json *record, const char *start,
		      struct error *err)
{
	const struct json *prompt = json_get(record, "prompt");
	const struct json *completion = json_get(record, "completion");
	bool has_messages = json_list(json_get(record, "messages")) ||
			    (json_list(prompt) && json_list(completion));

	if (!has_messages && !(json_text(prompt) && json_text(completion)))
		return refuse_layout(record, err);
	if (has_stray_system(record))
		return error_set(err, "the field 'system' would be ignored; move its text to a "
				      "first message with the role 'system', or to the prompt");
	if (has_messages)
		return add_conversation(c, start, err);
	return add_completion(c, json_text(prompt), json_text(completion), err);
}

/* Extends the error about the invalid JSON at `start`. Examines only the text read so far. */
static void explain_syntax(struct json_lines rest, const char *start, struct error *err)
{
	struct error first = *err, ignored;
	struct json *record;
	size_t more = 0;

	for (int status; (status = json_lines_next(&rest, &record, &ignored)); json_free(record))
		more += status < 0;
	if (start[strspn(start, " \t\r\n")] == '[')
		error_set(err, "expected one JSON object on each line, but found an array; convert "
			       "the file with `jq -c '.[]' FILE >chats.jsonl`");
	else if (more)
		error_set(err, "%s (and at least %zu more invalid line%s)", first.text, more,
			  more == 1 ? "" : "s");
}

static int add_lines(struct conversion *c, const struct buf *text, struct error *err)
{
	int status = 0;

	c->lines.next = buf_text(text);
	c->lines.end = c->lines.next + text->length;
	while (status == 0 && c->lines.next < c->lines.end) {
		const char *start = c->lines.next;
		SCOPED_JSON struct json *record = NULL;

		status = json_lines_next(&c->lines, &record, err);
		if (status > 0)
			status = add_record(c, record, start, err);
		else if (status < 0)
			explain_syntax(c->lines, start, err);
	}
	return status < 0 ? error_prefix(err, "%s:%zu", c->path, c->lines.line) : 0;
}

static int flush_records(struct conversion *c, struct cache_writer *writer, struct error *err)
{
	size_t length = c->records.length;

	c->records.length = 0;
	return spool_append(cache_output(writer), c->records.data, length, err);
}

static int convert_stream(struct conversion *c, struct text_stream *stream,
			  struct cache_writer *writer, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	double done, total;
	int status;

	buf_add(&c->records, CHAT_MAGIC, CHAT_MAGIC_BYTES);
	while ((status = text_stream_read(stream, &text, err)) > 0) {
		input_progress(stream->input, &done, &total);
		if (add_lines(c, &text, err) < 0 || flush_records(c, writer, err) < 0 ||
		    cache_progress(writer, (uint64_t)done, err) < 0)
			return -1;
		text.length = 0;
	}
	chat_record_put_header(&c->records, &(struct chat_record){ 0 });
	return status < 0 ? -1 : flush_records(c, writer, err);
}

static int write_records(void *arg, struct cache_writer *writer, struct error *err)
{
	struct conversion *c = arg;
	struct chat_encoder *encoder = c->encoder;
	SCOPED(text_stream_release) struct text_stream stream = { 0 };

	if (!encoder->tokenizer &&
	    !(encoder->tokenizer = tokenizer_read(encoder->tokenizer_path, err)))
		return -1;
	chat_template_default_token(encoder->template, "eos_token",
				    tokenizer_end_of_text(encoder->tokenizer));
	c->lines.line = c->records.length = 0;
	if (text_stream_open(&stream, c->path, err) < 0)
		return -1;
	stream.markup = true;
	return convert_stream(c, &stream, writer, err);
}

static int open_encoder(struct chat_encoder *encoder, struct error *err)
{
	char build[DIGEST_HEX], digest[DIGEST_HEX];
	SCOPED_BUF struct buf text = { 0 };
	struct file_stamp stamp;

	if (digest_cached(digest, &stamp, encoder->tokenizer_path, err) < 0)
		return -1;
	encoder->template =
		chat_template_open(encoder->tokenizer_path, encoder->template_path, err);
	if (!encoder->template)
		return -1;
	program_build_id(build);
	buf_addf(&text, "%s %s ", build, digest);
	chat_template_describe(encoder->template, &text);
	digest_bytes(digest, text.data, text.length);
	encoder->key = xasprintf("chat %s", digest);
	return 0;
}

int chat_encoder_convert(struct chat_encoder *encoder, const char *path, struct cache_file **out,
			 struct error *err)
{
	struct conversion c = { .encoder = encoder, .path = path };
	struct cache_request request = {
		.sources = &path, .source_count = 1, .keep = true, .write = write_records, .arg = &c
	};
	int status;

	if (!encoder->key && open_encoder(encoder, err) < 0)
		return -1;
	request.key = encoder->key;
	status = cache_file_open(out, &request, err);
	buf_release(&c.text);
	buf_release(&c.records);
	token_list_release(&c.tokens);
	return status;
}

void chat_encoder_release(struct chat_encoder *encoder)
{
	chat_template_close(encoder->template);
	tokenizer_free(encoder->tokenizer);
	free(encoder->key);
	*encoder = (struct chat_encoder){ 0 };
}
