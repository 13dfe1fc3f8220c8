/* Reads a file of conversations for `init --model`, to find its layout or to convert it. */
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "runtime/data/conversation/conversation.h"

/* The result borrows from the draft. */
static struct conversation_roles given_roles(const struct draft *draft)
{
	return (struct conversation_roles){ .user = draft_given_list(draft, "data.user"),
					    .assistant = draft_given_list(draft, "data.assistant"),
					    .pairs = !draft_given(draft, "data.format") };
}

/* True if a prompt has the markup of one of the usual chat templates. */
static bool is_rendered(const char *prompt)
{
	return strstr(prompt, "<|") || strstr(prompt, "[INST]") ||
	       strstr(prompt, "<start_of_turn>");
}

int draft_chats_layout(const struct draft *draft, enum chat_layout *out, struct error *err)
{
	struct conversation_roles roles = given_roles(draft);
	SCOPED(conversations_release) struct conversations reader = { 0 };
	SCOPED_JSON struct json *first = NULL;
	int status = conversations_open(&reader, draft->path, &roles, err);
	const char *prompt;

	if (status == 0)
		status = conversations_next(&reader, &first, err);
	prompt = json_get_text(reader.source.record, "prompt");
	if (status < 0 && prompt && json_get_text(reader.source.record, "completion"))
		status = 0; /* it may be valid once the roles are assigned */
	if (status < 0 && err->kind == ERROR_ROLES && !reader.source.table)
		error_append(err, ", or name the text of plain documents with data.fields");
	*out = json_get(first, "pair") ? LAYOUT_PAIRS : LAYOUT_MESSAGES;
	if (json_get(first, "prompt"))
		*out = is_rendered(prompt) ? LAYOUT_RENDERED : LAYOUT_COMPLETIONS;
	return status < 0 ? -1 : 0;
}

static void keep_record(const struct json *next, struct buf *lines, struct json *notes)
{
	const char *line = json_get_text_or(next, "chat", json_get_text(next, "pair"));
	const struct json *found = json_get(next, "notes");

	for (size_t i = 0; i < json_size(found); i++) {
		const char *note = json_text(json_at(found, i));

		json_add_count(notes, note, json_get_count(notes, note, 0) + 1);
	}
	if (line) {
		buf_addf(lines, "%s\n", line);
	} else if (json_get(next, "prompt")) {
		buf_addf(lines, "{\"prompt\": ");
		json_print_text(json_get_text(next, "prompt"), lines);
		buf_addf(lines, ", \"completion\": ");
		json_print_text(json_get_text(next, "completion"), lines);
		buf_addf(lines, "}\n");
	}
}

static void list_unused(struct draft *draft, const struct json *unused)
{
	draft->unused.length = 0;
	for (size_t i = 0; i < json_size(unused); i++)
		buf_addf(&draft->unused, "%s%.40s", i ? ", " : "", json_text(json_at(unused, i)));
	if (draft->unused.length)
		utf8_mask_controls(draft->unused.data);
}

/* Returns the reader's summary, or NULL. `lines` may be NULL. */
static struct json *read_all(struct draft *draft, const char *path,
			     const struct conversation_roles *roles, struct buf *lines,
			     struct error *err)
{
	SCOPED(conversations_release) struct conversations reader = { 0 };
	SCOPED_JSON struct json *notes = json_object_new();
	struct json *next, *summary;
	int status = conversations_open(&reader, path, roles, err);

	while (status >= 0 && (status = conversations_next(&reader, &next, err)) > 0) {
		if (lines)
			keep_record(next, lines, notes);
		json_free(next);
	}
	if (status < 0 || !(summary = conversations_summary(&reader, err)))
		return NULL;
	list_unused(draft, json_get(summary, "unused"));
	for (const char *note = NULL; (note = json_next_key(notes, note));)
		buf_addf(&draft->notes, "%s (%llu of the records in '%s')\n", note,
			 json_get_count(notes, note, 0), path);
	buf_addf(&draft->notes, "%s", lines ? buf_text(&reader.source.notes) : "");
	return summary;
}

static void add_role(struct draft *draft, const char *key, const struct json *fields,
		     const char *comment)
{
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < json_size(fields); i++) {
		buf_addf(&list, "%s", i ? ", " : "");
		setting_print_value(&list, json_text(json_at(fields, i)));
	}
	if (list.length)
		draft_add(&draft->data, comment, json_size(fields) > 1 ? "  %s: [%s]" : "  %s: %s",
			  key, list.data);
}

int draft_chats_roles(struct draft *draft, struct error *err)
{
	struct conversation_roles roles = given_roles(draft);
	SCOPED_JSON struct json *summary = NULL;

	roles.guess = true;
	roles.pairs = false;
	summary = read_all(draft, draft->path, &roles, NULL, err);
	add_role(draft, "user", json_get(summary, "user"), "fields of the user's message");
	add_role(draft, "assistant", json_get(summary, "assistant"), "fields of the answer");
	return summary ? 0 : -1;
}

int draft_chats_convert(struct draft *draft, const char *path, struct buf *lines, struct error *err)
{
	struct conversation_roles roles = given_roles(draft);
	SCOPED_JSON struct json *summary = read_all(draft, path, &roles, lines, err);

	return summary ? 0 : -1;
}
