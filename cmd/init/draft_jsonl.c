/* Decides whether JSON Lines, Parquet or Arrow files hold a table or the documents for a language
 * model. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/typed_table.h"
#include "runtime/data/text/arrow_file.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/text_stream.h"
#include "runtime/data/text/vocabulary.h"

enum { RECORDS = 1000, LONG_TEXT = 40 /* mean bytes */ };

enum role { ROLE_UNUSED, ROLE_COLUMN, ROLE_SHORT_TEXT, ROLE_LONG_TEXT };

struct field_counts {
	size_t values, numbers; /* not empty; numbers include typed times, and arrays of numbers */
	size_t bytes, breaks;	/* breaks: spaces, and bytes of scripts that have none */
	struct vocabulary distinct;
};

struct field_census {
	struct vocabulary names;
	struct field_counts *counts; /* [names.count] */
	struct buf omitted;	     /* notes on the columns that cannot be read */
	struct error chat;	     /* empty: the first record is not a conversation */
};

static void count_value(struct field_census *census, const char *name, const char *text,
			bool number)
{
	uint32_t id = vocabulary_find(&census->names, name, strlen(name));
	struct field_counts *counts;

	if (id == VOCABULARY_NONE) {
		id = (uint32_t)census->names.count;
		vocabulary_add(&census->names, name, strlen(name));
		census->counts = xgrow(census->counts, id, sizeof(*census->counts));
		census->counts[id] = (struct field_counts){ 0 };
	}
	counts = &census->counts[id];
	counts->values++;
	counts->numbers += number;
	counts->bytes += strlen(text);
	for (const char *at = text; *at; at++)
		counts->breaks += *at == ' ' || *at == '\n' || (unsigned char)*at >= 0xe0;
	vocabulary_add(&counts->distinct, text, strlen(text));
}

static void count_fields(struct field_census *census, const struct json *object, const char *prefix)
{
	for (const char *key = NULL; (key = json_next_key(object, key));) {
		const struct json *value = json_get(object, key);
		const char *text = json_line_cell(object, key);
		SCOPED_FREE char *name = xasprintf("%s%s%s", prefix, prefix[0] ? "." : "", key);

		if (text && text[0])
			count_value(census, name, text, json_line_is_number(value));
		else if (json_list(value))
			count_value(census, name, "", json_line_is_number(json_at(value, 0)));
		else
			count_fields(census, value, name);
	}
}

static void count_columns(struct field_census *census, const char *path)
{
	static const struct table_params params = { .version = TABLE_VERSION };
	struct table_reader *reader;
	struct record record;

	if (table_reader_open_sample(&reader, path, &params, PROFILE_SAMPLE_BYTES, NULL,
				     IGNORE_ERROR) < 0)
		return;
	for (size_t i = 0; i < RECORDS && table_reader_record(reader, &record, IGNORE_ERROR) > 0;
	     i++) {
		const struct table_layout *layout = table_reader_layout(reader);

		for (size_t k = 0; k < layout->width; k++)
			if (record.fields[k][0])
				count_value(census, layout->names[k], record.fields[k],
					    !typed_table_is_string(layout, k));
	}
	typed_table_notes(table_reader_layout(reader), &census->omitted);
	table_reader_close(reader);
}

/* Errors are left to the format that is chosen. */
static void take_census(struct field_census *census, const char *path)
{
	SCOPED(text_stream_release) struct text_stream stream = { 0 };
	struct json_lines lines = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	struct json *record;

	if (arrow_file_is(path)) {
		count_columns(census, path);
		return;
	}
	if (text_stream_open(&stream, path, IGNORE_ERROR) == 0) {
		stream.markup = true;
		if (text_stream_read(&stream, &text, IGNORE_ERROR) > 0 && text.length)
			lines = (struct json_lines){ text.data, text.data + text.length, 0 };
	}
	for (size_t i = 0; i < RECORDS && json_lines_next(&lines, &record, IGNORE_ERROR) > 0; i++) {
		if (i == 0)
			json_line_refuse_chat(record, path, &census->chat);
		count_fields(census, record, "");
		json_free(record);
	}
}

static void field_census_release(struct field_census *census)
{
	for (size_t i = 0; i < census->names.count; i++)
		vocabulary_release(&census->counts[i].distinct);
	free(census->counts);
	buf_release(&census->omitted);
	vocabulary_release(&census->names);
}

/* `words` ends with NULL. */
static bool has_word(const char *name, const char *const *words)
{
	for (size_t length; *name; name += length + (name[length] != '\0')) {
		length = strcspn(name, "._- ");
		for (const char *const *word = words; *word; word++)
			if (strlen(*word) == length && strncasecmp(name, *word, length) == 0)
				return true;
	}
	return false;
}

/* True if a word of the name is usual for a description of a document's origin. */
static bool is_metadata(const char *name)
{
	static const char *const words[] = { "id",    "idx",	   "index",   "uuid",
					     "url",   "timestamp", "date",    "source",
					     "meta",  "metadata",  "path",    "dump",
					     "added", "created",   "license", NULL };

	return has_word(name, words);
}

static bool is_only_field(const struct field_census *census, size_t id)
{
	for (size_t i = 0; i < census->names.count; i++)
		if (i != id && !is_metadata(census->names.words[i].text))
			return false;
	return true;
}

/* A constant field may be the label of a sorted file, so it counts as a column. */
static enum role field_role(const struct field_census *census, size_t id)
{
	const struct field_counts *counts = &census->counts[id];
	bool words = counts->breaks >= counts->values && counts->numbers < counts->values;

	if (is_metadata(census->names.words[id].text) || (!counts->bytes && !counts->numbers))
		return ROLE_UNUSED;
	if (words && (counts->bytes >= LONG_TEXT * counts->values || is_only_field(census, id)))
		return ROLE_LONG_TEXT;
	if (counts->numbers == counts->values || 2 * counts->distinct.count <= counts->values)
		return ROLE_COLUMN;
	return words ? ROLE_SHORT_TEXT : ROLE_UNUSED;
}

int draft_jsonl_format(const struct draft *draft, const char **format, struct error *err)
{
	SCOPED(field_census_release) struct field_census census = { 0 };
	size_t roles[ROLE_LONG_TEXT + 1] = { 0 };

	*format = arrow_file_is(draft->path) ? "csv" : "jsonl";
	if (draft->label || draft_given(draft, "data.label"))
		return 0;
	take_census(&census, draft->path);
	for (size_t i = 0; i < census.names.count; i++)
		roles[field_role(&census, i)]++;
	if (roles[ROLE_LONG_TEXT] && !roles[ROLE_COLUMN])
		*format = "text";
	if (census.chat.text[0] && !draft_given(draft, "data.fields"))
		return error_set(err, "%s", census.chat.text);
	return 0;
}

bool draft_jsonl_has_documents(const char *path)
{
	static const char *const texts[] = { "text",	"content", "document", "body",
					     "article", "story",   "code",     NULL };
	static const char *const titles[] = { "title", "headline", "author", "name", NULL };
	static const char *const turns[] = { "prompt", "question", "instruction", "query",
					     "answer", "response", "output",	  "completion",
					     "label",  "target",   "truth",	  "summary",
					     "chosen", "role",	   NULL };
	SCOPED(field_census_release) struct field_census census = { 0 };
	size_t found = 0;

	take_census(&census, path);
	for (size_t i = 0; i < census.names.count; i++) {
		const char *name = census.names.words[i].text;
		bool is_text = field_role(&census, i) >= ROLE_SHORT_TEXT;

		if (is_metadata(name))
			continue;
		if (has_word(name, turns))
			return false;
		if (is_only_field(&census, i) || (is_text && has_word(name, texts)))
			found++;
		else if (is_text && !has_word(name, titles))
			return false;
	}
	return found == 1 && !census.chat.text[0];
}

void draft_jsonl_fields(struct draft *draft, const char *remedy)
{
	SCOPED_BUF struct buf chosen = { 0 }, others = { 0 };
	struct opt_texts given = draft_given_list(draft, "data.fields");
	SCOPED(field_census_release) struct field_census census = { 0 };

	for (size_t i = 0; i < given.count; i++)
		opt_texts_add(&draft->fields, given.values[i]);
	if (draft_given(draft, "data.fields"))
		return;
	take_census(&census, draft->path);
	for (size_t i = 0; i < census.names.count; i++) {
		struct buf *list = field_role(&census, i) >= ROLE_SHORT_TEXT ? &chosen : &others;

		buf_addf(list, "%s", list->length ? ", " : "");
		setting_print_value(list, census.names.words[i].text);
		if (list == &chosen)
			opt_texts_add(&draft->fields, census.names.words[i].text);
	}
	if (chosen.length)
		draft_add(&draft->data, "the text of each record", "  fields: [%s]", chosen.data);
	if (chosen.length && others.length)
		buf_addf(&draft->notes,
			 "'%s': the language model reads %s and ignores %s; to predict a field "
			 "instead, %s\n",
			 draft->path, chosen.data, others.data, remedy);
	buf_addf(&draft->notes, "%s", buf_text(&census.omitted));
}
