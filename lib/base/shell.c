/* Quotes words for a POSIX shell, for commands that messages suggest. */
#include "lib/base/shell.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"

static bool is_plain(const char *word, size_t length)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				    "_./+-=:,@%";

	return length && word[0] != '=' && strspn(word, plain) == length; /* zsh expands "=name" */
}

static void add_single_quoted(struct buf *out, const char *word)
{
	buf_addf(out, "'");
	for (; *word; word++)
		if (*word == '\'')
			buf_addf(out, "'\\''");
		else
			buf_add(out, word, 1);
	buf_addf(out, "'");
}

/* Uses printf(1), because dash lacks $'...'. Only trailing newlines, which command substitution
 * drops, need that syntax. */
static void add_octal_escaped(struct buf *out, const char *word, size_t length)
{
	size_t end = length;

	while (end && word[end - 1] == '\n')
		end--;
	buf_addf(out, "\"$(printf '");
	for (size_t i = 0; i < end; i++) {
		unsigned char byte = (unsigned char)word[i];

		if (byte < ' ' || byte > '~' || strchr("'\\%!", byte) || (i == 0 && byte == '-'))
			buf_addf(out, "\\%03o", byte);
		else
			buf_add(out, &byte, 1);
	}
	buf_addf(out, "')\"");
	for (; end < length; end++)
		buf_addf(out, "$'\\n'");
}

void shell_add_word(struct buf *out, const char *word)
{
	size_t length = strlen(word);

	if (is_plain(word, length))
		buf_add(out, word, length);
	else if (utf8_printable(word, length) == length)
		add_single_quoted(out, word);
	else
		add_octal_escaped(out, word, length);
}

struct shell_word shell_quote(const char *word)
{
	struct shell_word quoted;
	SCOPED_BUF struct buf text = { 0 };

	shell_add_word(&text, word);
	snprintf(quoted.text, sizeof(quoted.text), "%s",
		 text.length < sizeof(quoted.text) ? buf_text(&text) : "(too long)");
	return quoted;
}

struct shell_word shell_path(const char *path)
{
	SCOPED_FREE char *operand = xasprintf("%s%s", path[0] == '-' ? "./" : "", path);

	return shell_quote(operand);
}
