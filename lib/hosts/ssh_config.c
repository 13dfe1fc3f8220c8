/* Converts a host's SSH configuration to hosts file settings; see ssh_config(5). */
#include "lib/hosts/ssh_config.h"

#include <ctype.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/ssh_lines.h"
#include "lib/system/digest.h"

enum { TIMEOUT_S = 3600 }; /* the longest of a hosts file */

/* First word; whole line; only ssh heeds it; all words; all words of all lines. */
enum form { ONE, REST, OPENSSH, LIST, EACH };

static const struct keyword {
	const char *name, *key; /* keyword of ssh_config, key of a hosts file */
	enum form form;
} keywords[] = {
	{ "HostName", "address", ONE },
	{ "User", "user", ONE },
	{ "Port", "port", ONE },
	{ "AddressFamily", "address_family", ONE },
	{ "BindAddress", "bind_address", ONE },
	{ "IdentityFile", "identity", EACH },
	{ "IdentitiesOnly", "identities_only", ONE },
	{ "IdentityAgent", "identity_agent", ONE },
	{ "CertificateFile", "certificate", EACH },
	{ "PubkeyAcceptedAlgorithms", "public_key_algorithms", ONE },
	{ "PubkeyAcceptedKeyTypes", "public_key_algorithms", ONE },
	{ "UserKnownHostsFile", "known_hosts", LIST },
	{ "GlobalKnownHostsFile", "global_known_hosts", LIST },
	{ "HashKnownHosts", "hash_known_hosts", ONE },
	{ "HostKeyAlias", "host_key_alias", ONE },
	{ "HostKeyAlgorithms", "host_key_algorithms", ONE },
	{ "StrictHostKeyChecking", "host_key_check", ONE },
	{ "ProxyJump", "proxy_jump", ONE },
	{ "ProxyCommand", "proxy_command", REST },
	{ "ControlPath", "control_path", ONE },
	{ "ConnectTimeout", "connect_timeout", ONE },
	{ "BindInterface", "ssh.client", OPENSSH },
	{ "RevokedHostKeys", "ssh.client", OPENSSH },
};

char *ssh_login_name(void)
{
	struct passwd entry, *found = NULL;
	const char *user = getenv("USER");
	char room[4096];

	if (getpwuid_r(geteuid(), &entry, room, sizeof(room), &found) == 0 && found)
		return xstrdup(found->pw_name);
	return xstrdup(user ? user : "root");
}

char *ssh_login_here(void)
{
	char machine[HOST_NAME_MAX + 1] = "";
	SCOPED_FREE char *user = ssh_login_name();

	gethostname(machine, HOST_NAME_MAX);
	return xasprintf("%s@%s", user, machine);
}

static bool is_none(const struct ssh_line *line)
{
	return line->count < 2 || strcasecmp(line->words[1], "none") == 0;
}

/* Number of words that are used as they are, the keyword among them. */
static size_t words_of(const struct keyword *keyword, const struct ssh_line *line)
{
	return keyword->form == ONE ? 2 : keyword->form < LIST ? 1 : line->count;
}

void ssh_config_take(struct settings *settings, const struct ssh_line *line)
{
	const char *openssh = host_client_words[HOST_CLIENT_OPENSSH];
	const struct keyword *keyword = keywords, *end = keywords + ARRAY_SIZE(keywords);
	struct setting *entry;

	while (keyword < end && strcasecmp(line->words[0], keyword->name) != 0)
		keyword++;
	if (keyword == end || (keyword->form == OPENSSH && is_none(line)))
		return;
	entry = settings_find(settings, keyword->key);
	if (entry && keyword->form != EACH)
		return;
	if (!entry)
		entry = settings_add(settings, keyword->key,
				     keyword->form < LIST ? SETTING_SCALAR : SETTING_LIST,
				     line->place);
	if (keyword->form == REST)
		setting_add_value(entry, line->rest, strlen(line->rest));
	if (keyword->form == OPENSSH)
		setting_add_value(entry, openssh, strlen(openssh));
	for (size_t i = 1; i < words_of(keyword, line); i++)
		setting_add_value(entry, line->words[i], strlen(line->words[i]));
}

static void replace(struct setting *entry, size_t i, char *owned)
{
	free(entry->values[i]);
	entry->values[i] = owned;
}

/* Translates the values of ssh_config, in any case, to those of a hosts file. */
static void translate_words(struct settings *settings)
{
	static const char *const words[][3] = {
		{ "host_key_check", "yes", "strict" },	{ "host_key_check", "ask", "strict" },
		{ "host_key_check", "true", "strict" }, { "host_key_check", "off", "no" },
		{ "host_key_check", "false", "no" },	{ "identities_only", "true", "yes" },
		{ "identities_only", "false", "no" },	{ "hash_known_hosts", "true", "yes" },
		{ "hash_known_hosts", "false", "no" },
	};
	static const char *const keys[] = { "host_key_check", "identities_only", "hash_known_hosts",
					    "address_family" };

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		struct setting *entry = settings_find(settings, keys[i]);

		for (char *c = entry ? entry->values[0] : NULL; c && *c; c++)
			*c = (char)tolower((unsigned char)*c);
		for (size_t j = 0; entry && j < ARRAY_SIZE(words); j++)
			if (strcmp(keys[i], words[j][0]) == 0 &&
			    strcmp(entry->values[0], words[j][1]) == 0)
				replace(entry, 0, xstrdup(words[j][2]));
	}
}

/* Seconds of a time such as "90" or "1m30s"; -1 if it is none. */
static double time_of(const char *text)
{
	static const char units[] = "smhdw";
	static const double seconds[] = { 1, 60, 3600, 86400, 604800 };
	double sum = 0;

	while (isdigit((unsigned char)*text)) {
		double count = 0;
		const char *unit;

		for (; isdigit((unsigned char)*text); text++)
			count = 10 * count + (*text - '0');
		unit = *text ? strchr(units, tolower((unsigned char)*text)) : NULL;
		sum += count * (unit ? seconds[unit - units] : 1);
		if (!unit)
			break;
		text++;
	}
	return *text ? -1 : sum;
}

/* ssh without a limit waits as long as TCP does; we have a default. */
static void translate_timeout(struct settings *settings)
{
	struct setting *entry = settings_find(settings, "connect_timeout");
	double seconds;

	if (!entry)
		return;
	seconds = strcasecmp(entry->values[0], "none") == 0 ? 0 : time_of(entry->values[0]);
	if (seconds == 0)
		settings_remove(settings, "connect_timeout");
	else if (seconds > 0)
		replace(entry, 0,
			xasprintf("%.0f", seconds < TIMEOUT_S ? seconds : (double)TIMEOUT_S));
}

struct token {
	char letter;
	const char *text;
};

static char *expand_tokens(const char *text, const struct token *tokens)
{
	struct buf out = { 0 };

	for (; *text; text++) {
		const struct token *token = tokens;

		while (text[0] == '%' && token->letter && token->letter != text[1])
			token++;
		if (text[0] == '%' && token->letter) {
			buf_addf(&out, "%s", token->text);
			text++;
		} else {
			buf_add(&out, text, 1);
		}
	}
	return buf_take(&out);
}

/* Replaces ${NAME}; one that is not set stays. */
static char *expand_variables(const char *text)
{
	struct buf out = { 0 };

	while (*text) {
		size_t plain = strcspn(text, "$"), length = strcspn(text + plain, "}");
		SCOPED_FREE char *name = length > 2 && text[plain + 1] == '{'
						 ? xstrndup(text + plain + 2, length - 2)
						 : NULL;
		const char *value = name && text[plain + length] ? getenv(name) : NULL;

		buf_add(&out, text, plain + (text[plain] && !value));
		text += plain + (text[plain] && !value);
		if (value) {
			buf_addf(&out, "%s", value);
			text += length + 1;
		}
	}
	return buf_take(&out);
}

static char *expand_home(const char *text, const char *home)
{
	if (text[0] == '~' && (!text[1] || text[1] == '/'))
		return xasprintf("%s%s", home, text + 1);
	return xstrdup(text);
}

enum { TOKENS = 1, VARIABLES = 2, HOME = 4, PATH = TOKENS | VARIABLES | HOME };

static void expand_setting(struct settings *settings, const char *key, int parts,
			   const struct token *tokens, const char *home)
{
	struct setting *entry = settings_find(settings, key);

	for (size_t i = 0; entry && i < entry->count; i++) {
		if (parts & HOME)
			replace(entry, i, expand_home(entry->values[i], home));
		if (parts & TOKENS)
			replace(entry, i, expand_tokens(entry->values[i], tokens));
		if (parts & VARIABLES)
			replace(entry, i, expand_variables(entry->values[i]));
	}
}

/* The last jump host, without user and port. Caller frees. */
static char *jump_host(const struct settings *settings)
{
	const char *jumps = recipe_value(settings, "proxy_jump", ""), *last = strrchr(jumps, ',');
	const char *at;

	last = last ? last + 1 : jumps;
	if (strcasecmp(last, "none") == 0)
		return xstrdup("");
	at = strrchr(last, '@');
	last = at ? at + 1 : last;
	if (strncasecmp(last, "ssh://", 6) == 0)
		last += 6;
	return last[0] == '[' ? xstrndup(last + 1, strcspn(last, "]") - 1)
			      : xstrndup(last, strcspn(last, ":/"));
}

/* Names a connection in ControlPath. */
static void connection_hash(char hex[DIGEST_HEX], const char *const parts[5])
{
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < 5; i++)
		buf_addf(&text, "%s", parts[i]);
	digest_sha1(hex, buf_text(&text), text.length);
}

static void expand_all(struct settings *settings, const struct ssh_given *given, const char *home)
{
	static const struct {
		const char *key;
		int parts;
	} rows[] = {
		{ "identity", PATH },		{ "certificate", PATH },
		{ "identity_agent", PATH },	{ "known_hosts", PATH },
		{ "global_known_hosts", HOME }, { "control_path", PATH },
		{ "proxy_jump", TOKENS },	{ "proxy_command", TOKENS },
		{ "host_key_alias", TOKENS }, /* the last one, as it is a token, too */
	};
	SCOPED_FREE char *local = ssh_login_name();
	SCOPED_FREE char *uid = xasprintf("%lu", (unsigned long)geteuid());
	char machine[256] = "", hash[DIGEST_HEX], old_hash[DIGEST_HEX];
	const char *address =
		given->address ? given->address : recipe_value(settings, "address", given->name);
	const char *user = given->user ? given->user : recipe_value(settings, "user", local);
	const char *port = given->port ? given->port : recipe_value(settings, "port", "22");
	SCOPED_FREE char *jump = jump_host(settings);
	struct token tokens[] = {
		{ '%', "%" },
		{ 'h', address },
		{ 'n', given->name },
		{ 'r', user },
		{ 'p', port },
		{ 'k', recipe_value(settings, "host_key_alias", given->name) },
		{ 'u', local },
		{ 'i', uid },
		{ 'd', home },
		{ 'l', machine },
		{ 'j', jump },
		{ 'C', hash },
		{ SSH_TOKEN_OLD_HASH, old_hash },
		{ 0 },
	};

	gethostname(machine, sizeof(machine) - 1);
	connection_hash(hash, (const char *[]){ machine, address, port, user, jump });
	connection_hash(old_hash, (const char *[]){ machine, address, port, user, "" });
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		expand_setting(settings, rows[i].key, rows[i].parts, tokens, home);
}

static bool is_list_of(const struct setting *entry, const char *file, const char *home)
{
	SCOPED_FREE char *first = expand_home(file, home), *second = xasprintf("%s2", first);

	return entry->count == 2 && strcmp(entry->values[0], first) == 0 &&
	       strcmp(entry->values[1], second) == 0;
}

/* "none" names no file at all, the usual ones are the default. */
static void settle_known_hosts(struct settings *settings, const char *key, const char *usual,
			       const char *home)
{
	struct setting *entry = settings_find(settings, key);

	if (entry && is_list_of(entry, usual, home))
		settings_remove(settings, key);
	else if (entry && strcasecmp(entry->values[0], "none") == 0)
		replace(entry, 0, xstrdup("/dev/null"));
}

/* "none" does not keep other lines from naming key files. */
static void settle_identities(struct settings *settings)
{
	struct setting *entry = settings_find(settings, "identity");
	size_t none = 0;

	for (size_t i = 0; entry && i < entry->count; i++)
		none += strcasecmp(entry->values[i], "none") == 0;
	if (none == 0 || none < entry->count)
		return;
	setting_add_value(settings_add(settings, "agent_only", SETTING_SCALAR, entry->place), "yes",
			  3);
	settings_remove(settings, "identity");
}

/* "SSH_AUTH_SOCK" is the default; "$NAME" is the value of another variable. */
static void settle_agent(struct settings *settings)
{
	struct setting *entry = settings_find(settings, "identity_agent");
	const char *value = entry ? entry->values[0] : "", *found;

	if (strcmp(value, "SSH_AUTH_SOCK") == 0 || strcmp(value, "$SSH_AUTH_SOCK") == 0) {
		settings_remove(settings, "identity_agent");
	} else if (value[0] == '$' && value[1] != '{') {
		found = getenv(value + 1);
		replace(entry, 0, xstrdup(found && *found ? found : "none"));
	}
}

/* Leaves "user@host:port" of each "ssh://user@host:port/". */
static void settle_jumps(struct settings *settings)
{
	static const char scheme[] = "ssh://";
	struct setting *entry = settings_find(settings, "proxy_jump");
	const char *next = entry ? entry->values[0] : "";
	struct buf out = { 0 };

	if (!strstr(next, scheme))
		return;
	while (*next) {
		size_t length = strcspn(next, ",");
		size_t skip = strncasecmp(next, scheme, strlen(scheme)) == 0 ? strlen(scheme) : 0;
		size_t kept = strcspn(next + skip, ",/");

		buf_addf(&out, "%s%.*s", out.length ? "," : "", (int)kept, next + skip);
		next += length + (next[length] == ',');
	}
	replace(entry, 0, buf_take(&out));
}

/* Drops a value that modifies ssh's default list, which we do not know. */
static void settle_algorithms(struct settings *settings, const char *key)
{
	const char *value = recipe_value(settings, key, "");

	if (*value && strchr("+-^", *value))
		settings_remove(settings, key);
}

void ssh_config_finish(struct settings *settings, const struct ssh_given *given, const char *home)
{
	translate_words(settings);
	translate_timeout(settings);
	expand_all(settings, given, home);
	settle_known_hosts(settings, "known_hosts", "~/.ssh/known_hosts", home);
	settle_known_hosts(settings, "global_known_hosts", "/etc/ssh/ssh_known_hosts", home);
	settle_identities(settings);
	settle_agent(settings);
	settle_jumps(settings);
	settle_algorithms(settings, "public_key_algorithms");
	settle_algorithms(settings, "host_key_algorithms");
	if (strcasecmp(recipe_value(settings, "control_path", ""), "none") == 0)
		settings_remove(settings, "control_path");
}

void ssh_config_expand_address(struct settings *settings, const char *name)
{
	struct token tokens[] = { { '%', "%" }, { 'h', name }, { 'n', name }, { 0 } };

	expand_setting(settings, "address", TOKENS, tokens, "");
}

void ssh_config_read(struct settings *out, const struct ssh_lines *lines,
		     const struct ssh_given *given)
{
	struct ssh_cursor cursor = { 0 };
	const struct ssh_line *line;

	while ((line = ssh_lines_next(lines, &cursor, given->name)))
		ssh_config_take(out, line);
	ssh_config_expand_address(out, given->name);
	ssh_config_finish(out, given, lines->home);
}
