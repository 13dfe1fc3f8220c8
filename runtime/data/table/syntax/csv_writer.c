/* Writes the cells and column names of CSV output. */
#include "runtime/data/table/syntax/csv_writer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/log.h"
#include "runtime/data/text/vocabulary.h"

static const char digits[] = "0123456789";

/* Accepts "1.5e3", "1,234.50", "1,5", "$3", "5%" and "inf". */
static bool is_unsigned_number(const char *text)
{
	size_t length;

	if (strcasecmp(text, "inf") == 0 || strcasecmp(text, "infinity") == 0)
		return true;
	text += *text == '$';
	length = strspn(text, "0123456789.,");
	if (strcspn(text, digits) >= length)
		return false;
	text += length;
	if (*text == 'e' || *text == 'E') {
		text += 1 + (text[1] == '+' || text[1] == '-');
		length = strspn(text, digits);
		return length && !text[length];
	}
	return !text[*text == '%'];
}

/* Spreadsheets may trim leading white space, and East Asian versions accept full-width signs.
 * Signs without an operand, such as "-" and "++", are plain labels. */
static bool is_formula(const char *text)
{
	static const char *const full_width[] = { "＝", "＋", "－", "＠" };

	while (*text && (unsigned char)*text <= ' ')
		text++;
	if (*text == '+' || *text == '-')
		return text[strspn(text, "+-")] && !is_unsigned_number(text + 1);
	for (size_t i = 0; (unsigned char)*text >= 0x80 && i < ARRAY_SIZE(full_width); i++)
		if (strncmp(text, full_width[i], strlen(full_width[i])) == 0)
			return true;
	return *text == '=' || *text == '@';
}

static const char *escape_prefix(struct csv_writer *writer, const char *text)
{
	if (writer->raw || !is_formula(text))
		return "";
	if (!writer->escaped)
		writer->escaped = true;
	return "'";
}

void csv_writer_cell(struct csv_writer *writer, const char *text, struct buf *out)
{
	const char *prefix = escape_prefix(writer, text);
	size_t length = strlen(text);
	bool quoted = text[strcspn(text, ",;\"\r\n\t")] || text[0] == ' ' ||
		      (length && text[length - 1] == ' ');

	if (!quoted && !prefix[0]) {
		buf_add(out, text, length);
		return;
	}
	buf_addf(out, "%s%s", quoted ? "\"" : "", prefix);
	for (const char *quote; (quote = strchr(text, '"')); text = quote + 1) {
		buf_add(out, text, (size_t)(quote - text));
		buf_add(out, "\"\"", 2);
	}
	buf_addf(out, "%s%s", text, quoted ? "\"" : "");
}

/* Adds `name` to the used names, if it is available. */
static bool claim_name(struct vocabulary *used, const struct vocabulary *reserved, const char *name)
{
	if (vocabulary_has(reserved, name) || vocabulary_has(used, name))
		return false;
	vocabulary_add(used, name, strlen(name));
	return true;
}

static char *claim_variant(struct vocabulary *used, const struct vocabulary *reserved,
			   const char *name)
{
	const char *prefix = vocabulary_has(reserved, name) ? "input_" : "";
	char *variant = xasprintf("%s%s", prefix, name);

	for (size_t i = 1; !claim_name(used, reserved, variant); i++) {
		free(variant);
		variant = xasprintf("%s%s.%zu", prefix, name, i);
	}
	return variant;
}

void csv_writer_unique(struct csv_writer *writer, char **names, size_t count,
		       const struct vocabulary *reserved)
{
	SCOPED_FREE bool *kept = xcalloc(count, sizeof(*kept));
	SCOPED(vocabulary_release) struct vocabulary used = { 0 };

	/* Unique names are claimed first, so that no variant displaces them. */
	for (size_t i = 0; i < count; i++) {
		char *written = xasprintf("%s%s", escape_prefix(writer, names[i]), names[i]);

		free(names[i]);
		names[i] = written;
		kept[i] = claim_name(&used, reserved, written);
	}
	for (size_t i = 0; i < count; i++) {
		char *variant;

		if (kept[i])
			continue;
		variant = claim_variant(&used, reserved, names[i]);
		log_warn("the output already has a column '%s'; renaming the duplicate to '%s'",
			 names[i], variant);
		free(names[i]);
		names[i] = variant;
	}
}
