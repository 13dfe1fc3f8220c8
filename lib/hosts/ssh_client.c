/* Queries the user's OpenSSH client for a host's settings. */
#include "lib/hosts/ssh_client.h"

#include <pwd.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/hosts/ssh_config.h"
#include "lib/hosts/ssh_lines.h"
#include "lib/system/child.h"
#include "lib/system/file.h"

#define REPLY_S 60.0 /* for commands of the user's Match lines */

char *ssh_client_path(void)
{
	struct passwd entry, *found = NULL;
	char room[4096];

	if (getpwuid_r(geteuid(), &entry, room, sizeof(room), &found) != 0 || !found)
		return NULL;
	return path_find_program("ssh", getenv("PATH"));
}

bool ssh_client_exists(void)
{
	SCOPED_FREE char *program = ssh_client_path();

	return program != NULL;
}

/* As the value of an option, where "%" begins a token. */
static char *host_name_option(const char *address)
{
	struct buf out = { 0 };

	buf_addf(&out, "HostName=");
	for (; *address; address++)
		buf_addf(&out, *address == '%' ? "%%%%" : "%c", *address);
	return buf_take(&out);
}

/* Files in a line of the answer, which has no quotes: each begins with "/", "~" or a token, while
 * blanks may be part of a name. */
static void split_files(struct ssh_line *line, char *text)
{
	char *start = text;

	for (char *at = text; *at; at++) {
		if (at == start || at[-1] != ' ' || !strchr("/~$%", *at))
			continue;
		at[-1] = '\0';
		ARRAY_APPEND(line->words, line->count, start);
		start = at;
	}
	ARRAY_APPEND(line->words, line->count, start);
}

/* "KEYWORD VALUE", where blanks are part of the value. */
static void parse_output(struct settings *settings, char *text, struct location place)
{
	char *blank = strchr(text, ' ');
	struct ssh_line line = { .place = place };

	if (!blank || !blank[1])
		return;
	*blank = '\0';
	line.rest = blank + 1;
	ARRAY_APPEND(line.words, line.count, text);
	if (strcasecmp(text, "UserKnownHostsFile") == 0 ||
	    strcasecmp(text, "GlobalKnownHostsFile") == 0)
		split_files(&line, blank + 1);
	else
		ARRAY_APPEND(line.words, line.count, blank + 1);
	ssh_config_take(settings, &line);
	free(line.words);
}

/* True for ssh's default list of key files, which has one of each type. */
static bool is_usual(const struct setting *identities)
{
	static const char usual[] = "~/.ssh/id_";
	bool hardware = false;

	for (size_t i = 0; i < identities->count; i++) {
		if (strncmp(identities->values[i], usual, strlen(usual)) != 0)
			return false;
		hardware |= strcmp(identities->values[i], "~/.ssh/id_ed25519_sk") == 0;
	}
	return hardware && identities->count >= 5;
}

/* Removes the default key files and algorithms, which `ssh -G` also prints. */
static void drop_defaults(struct settings *settings, const struct ssh_lines *lines,
			  const char *name)
{
	struct ssh_cursor cursor = { 0 };
	const struct setting *identities = settings_find(settings, "identity");
	bool host = false, public = false;

	if (identities && is_usual(identities))
		settings_remove(settings, "identity");
	for (size_t i = 0; i < lines->count; i++) {
		const struct ssh_line *line = &lines->entries[i];
		const char *word;

		if (!lines->unclear && !(line = ssh_lines_next(lines, &cursor, name)))
			break;
		word = line->count ? line->words[0] : "";
		host |= strcasecmp(word, "HostKeyAlgorithms") == 0;
		public |= strncasecmp(word, "PubkeyAccepted", strlen("PubkeyAccepted")) == 0;
	}
	if (!host)
		settings_remove(settings, "host_key_algorithms");
	if (!public)
		settings_remove(settings, "public_key_algorithms");
}

/* Removes ssh's final "terminating" message, which adds nothing. */
static void shorten(char *text)
{
	char *last = strrchr(text, ';');

	if (!last || !strstr(last, ": terminating, "))
		return;
	while (last > text && strchr("; ", last[-1]))
		last--;
	*last = '\0';
}

int ssh_client_query(struct settings *out, const char *ssh, const struct ssh_lines *lines,
		     const struct ssh_given *given, struct error *err)
{
	SCOPED_FREE char *address = given->address ? host_name_option(given->address) : NULL;
	SCOPED(opt_texts_release) struct opt_texts argv = { 0 };
	struct location place = { .file = "ssh -G" };
	SCOPED_BUF struct buf answer = { 0 };
	char *rest = NULL, *line;

	words_add(&argv, "%s", ssh);
	words_add(&argv, "-T");
	words_add(&argv, "-G");
	words_add_flag(&argv, "-F", lines->file);
	words_add_flag(&argv, "-l", given->user);
	words_add_flag(&argv, "-p", given->port);
	words_add_flag(&argv, "-o", address);
	words_add_flag(&argv, "--", given->name);
	if (child_run(argv.values, REPLY_S, &answer, err) < 0) {
		shorten(err->text);
		return -1;
	}
	if (answer.data)
		for (line = strtok_r(answer.data, "\n", &rest); line;
		     line = strtok_r(NULL, "\n", &rest))
			parse_output(out, line, place);
	drop_defaults(out, lines, given->name);
	return 0;
}
