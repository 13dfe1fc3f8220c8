/* Draft of a recipe: its sections as text, with comments for those who will change it. */
#include "cmd/init/draft.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"

enum { COMMENT = 32 }; /* column of comments */

/* Texts of users may have line ends, which would end the comment. */
static void add_comment(struct buf *out, const char *text)
{
	buf_addf(out, "# ");
	for (; *text; text++)
		buf_add(out, (unsigned char)*text < ' ' ? " " : text, 1);
}

void draft_add(struct buf *out, const char *comment, const char *format, ...)
{
	va_list args;
	SCOPED_FREE char *line = NULL;

	va_start(args, format);
	line = xvasprintf(format, args);
	va_end(args);
	if (comment) {
		buf_addf(out, "%-*s ", COMMENT - 1, line);
		add_comment(out, comment);
	}
	buf_addf(out, "%s\n", comment ? "" : line);
}

char *draft_path(const struct draft *draft, const char *path)
{
	SCOPED_FREE char *absolute = path_absolute(path);
	struct buf value = { 0 };

	setting_print_value(&value, draft->absolute ? absolute : path);
	return buf_take(&value);
}

void draft_add_path(struct draft *draft, const char *key, const char *path, const char *comment)
{
	SCOPED_FREE char *value = draft_shards_value(draft, path);

	draft_add(&draft->data, comment, "  %s: %s", key, value);
}

size_t draft_stem(const char *name)
{
	size_t length = strlen(name);

	if (length > 3 && strcmp(name + length - 3, ".gz") == 0)
		length -= 3;
	else if (length > 4 && strcmp(name + length - 4, ".zst") == 0)
		length -= 4;
	for (size_t i = length; i-- > 1;)
		if (name[i] == '.')
			return i;
	return length;
}

char *draft_text(const struct draft *draft, const char *name, const char *about)
{
	struct buf out = { 0 };

	add_comment(&out, about);
	buf_addf(&out, "\n# All settings: `man dstrain-recipe`. Models and optimizers: `dstrain "
		       "list`.\nname: ");
	setting_print_value(&out, name);
	buf_addf(&out, "\n%s%s%s", draft->data.length ? "data:\n" : "", buf_text(&draft->data),
		 buf_text(&draft->rest));
	return buf_take(&out);
}

void draft_release(struct draft *draft)
{
	free(draft->test);
	free(draft->target);
	free(draft->script);
	free(draft->script_reason);
	opt_texts_release(&draft->fields);
	buf_release(&draft->unused);
	opt_texts_release(&draft->shards);
	opt_texts_release(&draft->test_shards);
	settings_release(&draft->given);
	json_free(draft->omitted);
	json_free(draft->candidates);
	buf_release(&draft->columns);
	free(draft->estimate);
	buf_release(&draft->classes);
	buf_release(&draft->data);
	buf_release(&draft->rest);
	buf_release(&draft->notes);
	*draft = (struct draft){ 0 };
}
