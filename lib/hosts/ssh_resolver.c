/* Settings that the SSH configuration has for the hosts of a file. */
#include "lib/hosts/ssh_resolver.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/hosts/ssh_client.h"
#include "lib/hosts/ssh_config.h"
#include "lib/system/fanout.h"
#include "lib/system/limit.h"
#include "lib/system/stop.h"

enum { MOST_QUESTIONS = 1 << 18 };

struct ssh_answer {
	char *key;		/* the same for hosts with the same answer */
	char *texts[4];		/* owned: what `given` points to */
	struct ssh_given given; /* one of these hosts */
	struct settings settings;
	char *failure; /* message of ssh; NULL: none */
	bool alone;    /* the settings are for this host only, whatever the key says */
};

void ssh_answers_open(struct ssh_answers *answers)
{
	struct error err = { "" };

	answers->ssh = ssh_client_path();
	if (ssh_lines_read(&answers->lines, &err) == 0)
		return;
	answers->failure = err;
	answers->lines.unclear = true;
}

bool ssh_answers_wanted(const struct ssh_answers *answers)
{
	return answers->ssh && (answers->lines.count > 0 || answers->lines.unclear);
}

/* True if the setting is another one for each host: ssh replaces tokens in all but those that we
 * replace. */
static bool is_personal(const struct ssh_lines *lines, const struct ssh_line *line)
{
	static const char *const ours[] = { "IdentityFile", "CertificateFile", "ProxyCommand",
					    "ProxyJump",    "ControlPath",     "HostName" };
	static const char same[] = "%duilLrp"; /* the same for all, or part of the key */

	if (lines->final && strcasecmp(line->words[0], "HostName") == 0)
		return true;
	if (strncasecmp(line->words[0], "Canonicalize", strlen("Canonicalize")) == 0)
		return strcasecmp(line->words[1], "no") != 0;
	for (size_t i = 0; i < ARRAY_SIZE(ours); i++)
		if (strcasecmp(line->words[0], ours[i]) == 0)
			return false;
	for (const char *at = line->rest; (at = strchr(at, '%')); at += 2)
		if (!at[1] || !strchr(same, at[1]))
			return true;
	return false;
}

/* Adds the numbers of the lines that count for a name. False if only ssh can tell. */
static bool add_lines(const struct ssh_answers *answers, const char *name, struct buf *key)
{
	struct ssh_cursor cursor = { 0 };
	const struct ssh_line *line;

	for (const char *c = name; *c; c++)
		if (isupper((unsigned char)*c)) /* `Match final` sees it in lower case */
			return false;
	while ((line = ssh_lines_next(&answers->lines, &cursor, name))) {
		if (is_personal(&answers->lines, line))
			return false;
		buf_addf(key, "%zu,", cursor.next);
	}
	return true;
}

/* A client from elsewhere has system-wide files that we do not know. */
static bool knows_files(const struct ssh_answers *answers)
{
	return answers->lines.file || strcmp(answers->ssh, "/usr/bin/ssh") == 0 ||
	       strcmp(answers->ssh, "/bin/ssh") == 0;
}

/* "": no line counts for the host. Caller frees. */
static char *make_key(const struct ssh_answers *answers, const struct ssh_given *given)
{
	bool clear = !answers->lines.unclear && knows_files(answers);
	struct buf key = { 0 };
	size_t own;

	clear = clear && add_lines(answers, given->name, &key);
	own = key.length;
	clear = clear && (!given->address || add_lines(answers, given->address, &key));
	if (!clear) {
		buf_release(&key);
		buf_addf(&key, "host %s %s", given->name, given->address ? given->address : "");
	} else if (key.length == 0) {
		return buf_take(&key);
	} else if (given->address) {
		buf_addf(&key, " address %zu", own);
	}
	buf_addf(&key, " %s %s", given->user ? given->user : "", given->port ? given->port : "");
	return buf_take(&key);
}

static bool is_shared(const char *key)
{
	return isdigit((unsigned char)key[0]);
}

static void set_given(struct ssh_answer *answer, const struct ssh_given *given)
{
	const char *texts[] = { given->name, given->user, given->port, given->address };

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		answer->texts[i] = texts[i] ? xstrdup(texts[i]) : NULL;
	answer->given = (struct ssh_given){ answer->texts[0], answer->texts[1], answer->texts[2],
					    answer->texts[3] };
}

static void answer_release(struct ssh_answer *answer)
{
	for (size_t i = 0; i < ARRAY_SIZE(answer->texts); i++)
		free(answer->texts[i]);
	free(answer->key);
	free(answer->failure);
	settings_release(&answer->settings);
}

void ssh_answers_note(struct ssh_answers *answers, const struct ssh_given *given)
{
	char *key = make_key(answers, given);
	struct ssh_answer *last = answers->count ? &answers->entries[answers->count - 1] : NULL;

	if (!key[0] || (last && strcmp(last->key, key) == 0) || answers->count == MOST_QUESTIONS) {
		free(key);
		return;
	}
	answers->entries = xgrow(answers->entries, answers->count, sizeof(*answers->entries));
	last = &answers->entries[answers->count++];
	*last = (struct ssh_answer){ .key = key, .failure = xstrdup("interrupted") };
	set_given(last, given);
}

static int compare(const void *a, const void *b)
{
	const struct ssh_answer *first = a, *second = b;

	return strcmp(first->key, second->key);
}

/* The first value of a keyword for a host, as it is written; NULL: none. */
static const char *first_value(const struct ssh_lines *lines, const char *name, const char *keyword)
{
	struct ssh_cursor cursor = { 0 };
	const struct ssh_line *line;

	while ((line = ssh_lines_next(lines, &cursor, name)))
		if (strcasecmp(line->words[0], keyword) == 0)
			return line->words[1];
	return NULL;
}

static void copy_settings(struct settings *to, const struct settings *from)
{
	for (size_t i = 0; i < from->count; i++)
		settings_copy(to, from->entries[i].key, &from->entries[i]);
}

static void ssh_answers_finish(struct settings *settings, const struct ssh_given *given,
			       const char *home, bool shared)
{
	if (shared)
		ssh_config_expand_address(settings, given->name);
	ssh_config_finish(settings, given, home);
}

/* Puts a text with tokens in the place of a value in which ssh has replaced them for one host, if
 * we would replace them by the same. */
static bool share_value(struct ssh_answer *answer, const char *key, const char *text,
			const char *home)
{
	struct setting *theirs = settings_find(&answer->settings, key);
	char *printed = theirs ? theirs->values[0] : NULL;
	struct settings trial = { 0 };
	const struct setting *ours;
	bool same;

	if (!theirs)
		return false;
	theirs->values[0] = xstrdup(text);
	copy_settings(&trial, &answer->settings);
	ssh_answers_finish(&trial, &answer->given, home, true);
	ours = settings_find(&trial, key);
	same = ours && strcasecmp(printed, ours->values[0]) == 0;
	settings_release(&trial);
	if (same) {
		free(printed);
	} else {
		free(theirs->values[0]);
		theirs->values[0] = printed;
	}
	return same;
}

/* Makes the answer for one host that of all with its key. */
static void share(const struct ssh_lines *lines, struct ssh_answer *answer)
{
	const char *address = first_value(lines, answer->given.name, "HostName");
	const char *path = first_value(lines, answer->given.name, "ControlPath");
	char *old, *hash;

	if (!address || answer->given.address)
		settings_remove(&answer->settings, "address"); /* the name of that host */
	else if (!share_value(answer, "address", address, lines->home))
		answer->alone = true;
	if (!path || !strchr(path, '%'))
		return;
	old = xstrdup(path);
	for (hash = old; (hash = strstr(hash, "%C")); hash++)
		hash[1] = SSH_TOKEN_OLD_HASH;
	if (!share_value(answer, "control_path", path, lines->home) &&
	    !share_value(answer, "control_path", old, lines->home))
		answer->alone = true;
	free(old);
}

static void ask(const struct ssh_answers *answers, struct ssh_answer *answer)
{
	struct error err;
	int status = ssh_client_ask(&answer->settings, answers->ssh, &answers->lines,
				    &answer->given, &err);

	free(answer->failure);
	answer->failure = status < 0 ? xstrdup(err.text) : NULL;
	if (status == 0 && is_shared(answer->key))
		share(&answers->lines, answer);
}

static int ask_one(void *arg, size_t i, struct error *err)
{
	struct ssh_answers *answers = arg;

	(void)err;
	ask(answers, &answers->entries[i]);
	return 0;
}

void ssh_answers_ask(struct ssh_answers *answers)
{
	struct error ignored; /* each answer has its own */
	size_t kept = 0;

	if (answers->count == 0)
		return;
	qsort(answers->entries, answers->count, sizeof(*answers->entries), compare);
	for (size_t i = 1; i < answers->count; i++) {
		if (compare(&answers->entries[kept], &answers->entries[i]) == 0)
			answer_release(&answers->entries[i]);
		else
			answers->entries[++kept] = answers->entries[i];
	}
	answers->count = kept + 1;
	(void)fanout_all(answers->count, 2 * limit_processors(), ask_one, answers, stop_flag(),
			 &ignored);
}

/* Copies what was found, or keeps a message that is new. */
static int take(struct ssh_answers *answers, const struct ssh_answer *answer, const char *name,
		struct settings *out, struct error *err)
{
	if (answer->failure) {
		if (answers->told && strcmp(answers->told, answer->failure) == 0)
			return 0;
		free(answers->told);
		answers->told = xstrdup(answer->failure);
		return error_set(err, "SSH configuration for '%s': %s", name, answer->failure);
	}
	copy_settings(out, &answer->settings);
	return 0;
}

int ssh_answers_find(struct ssh_answers *answers, const struct ssh_given *given,
		     struct settings *out, struct error *err)
{
	struct ssh_answer wanted = { 0 }, *found;
	int status = 0;

	if (!answers->ssh && answers->failure.text[0]) {
		*err = answers->failure;
		return -1;
	}
	if (!answers->ssh) {
		ssh_config_read(out, &answers->lines, given);
		return 0;
	}
	wanted.key = make_key(answers, given);
	if (wanted.key[0]) {
		found = answers->count ? bsearch(&wanted, answers->entries, answers->count,
						 sizeof(wanted), compare)
				       : NULL;
		if (!found || (found->alone && strcmp(found->given.name, given->name) != 0)) {
			found = NULL;
			wanted.given = *given;
			ask(answers, &wanted);
		}
		status = take(answers, found ? found : &wanted, given->name, out, err);
		if (status == 0)
			ssh_answers_finish(out, given, answers->lines.home, is_shared(wanted.key));
	}
	answer_release(&wanted);
	return status;
}

void ssh_answers_release(struct ssh_answers *answers)
{
	for (size_t i = 0; i < answers->count; i++)
		answer_release(&answers->entries[i]);
	free(answers->entries);
	free(answers->ssh);
	free(answers->told);
	ssh_lines_release(&answers->lines);
	*answers = (struct ssh_answers){ 0 };
}
