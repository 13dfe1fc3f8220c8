/* Resolves the SSH configuration for the hosts of a file. */
#include "lib/hosts/ssh_resolver.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/hosts/ssh_client.h"
#include "lib/hosts/ssh_config.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/stop.h"

enum { MOST_QUESTIONS = 1 << 18 };

struct ssh_lookup {
	char *key;		/* the same for hosts with the same answer */
	char *texts[4];		/* owned: what `given` points to */
	struct ssh_given given; /* one of these hosts */
	struct settings settings;
	char *failure; /* message of ssh; NULL: none */
	bool alone;    /* the settings are for this host only, whatever the key says */
};

void ssh_resolver_open(struct ssh_resolver *resolver, const char *file)
{
	SCOPED_FREE char *path = path_expand(file ? file : "");

	if (resolver->file && strcmp(resolver->file, path) == 0)
		return;
	ssh_resolver_release(resolver);
	resolver->file = xstrdup(path);
	resolver->lines.file = file ? xstrdup(path) : NULL;
	resolver->ssh = ssh_client_path();
	if (ssh_lines_read(&resolver->lines, &resolver->failure) < 0)
		resolver->lines.unclear = true;
}

bool ssh_resolver_batches(const struct ssh_resolver *resolver)
{
	return resolver->ssh && (resolver->lines.count > 0 || resolver->lines.unclear);
}

/* True if the setting differs between hosts. ssh expands the tokens of all keywords except those in
 * `ours`. */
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
static bool add_lines(const struct ssh_resolver *resolver, const char *name, struct buf *key)
{
	struct ssh_cursor cursor = { 0 };
	const struct ssh_line *line;

	for (const char *c = name; *c; c++)
		if (isupper((unsigned char)*c)) /* `Match final` sees it in lower case */
			return false;
	while ((line = ssh_lines_next(&resolver->lines, &cursor, name))) {
		if (is_personal(&resolver->lines, line))
			return false;
		buf_addf(key, "%zu,", cursor.next);
	}
	return true;
}

/* A client from elsewhere has system-wide files that we do not know. */
static bool knows_files(const struct ssh_resolver *resolver)
{
	return resolver->lines.file || strcmp(resolver->ssh, "/usr/bin/ssh") == 0 ||
	       strcmp(resolver->ssh, "/bin/ssh") == 0;
}

/* "": no line counts for the host. Caller frees. */
static char *make_key(const struct ssh_resolver *resolver, const struct ssh_given *given)
{
	bool clear = !resolver->lines.unclear && knows_files(resolver);
	struct buf key = { 0 };
	size_t own;

	clear = clear && add_lines(resolver, given->name, &key);
	own = key.length;
	clear = clear && (!given->address || add_lines(resolver, given->address, &key));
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

static void set_given(struct ssh_lookup *lookup, const struct ssh_given *given)
{
	const char *texts[] = { given->name, given->user, given->port, given->address };

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		lookup->texts[i] = texts[i] ? xstrdup(texts[i]) : NULL;
	lookup->given = (struct ssh_given){ lookup->texts[0], lookup->texts[1], lookup->texts[2],
					    lookup->texts[3] };
}

static void lookup_release(struct ssh_lookup *lookup)
{
	for (size_t i = 0; i < ARRAY_SIZE(lookup->texts); i++)
		free(lookup->texts[i]);
	free(lookup->key);
	free(lookup->failure);
	settings_release(&lookup->settings);
}

void ssh_resolver_add(struct ssh_resolver *resolver, const struct ssh_given *given)
{
	SCOPED_FREE char *key = make_key(resolver, given);
	struct ssh_lookup *last = resolver->count ? &resolver->entries[resolver->count - 1] : NULL;

	if (!key[0] || (last && strcmp(last->key, key) == 0) || resolver->count == MOST_QUESTIONS)
		return;
	resolver->entries = xgrow(resolver->entries, resolver->count, sizeof(*resolver->entries));
	last = &resolver->entries[resolver->count++];
	*last = (struct ssh_lookup){ .key = TAKE(key), .failure = xstrdup("interrupted") };
	set_given(last, given);
}

static int compare(const void *a, const void *b)
{
	const struct ssh_lookup *first = a, *second = b;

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

static void ssh_resolver_finish(struct settings *settings, const struct ssh_given *given,
				const char *home, bool shared)
{
	if (shared)
		ssh_config_expand_address(settings, given->name);
	ssh_config_finish(settings, given, home);
}

/* Replaces a value that ssh has expanded for one host with its unexpanded `text`, if our own
 * expansion gives the same value. */
static bool share_value(struct ssh_lookup *lookup, const char *key, const char *text,
			const char *home)
{
	struct setting *theirs = settings_find(&lookup->settings, key);
	char *printed = theirs ? theirs->values[0] : NULL;
	SCOPED(settings_release) struct settings trial = { 0 };
	const struct setting *ours;
	bool same;

	if (!theirs)
		return false;
	theirs->values[0] = xstrdup(text);
	trial = settings_clone(&lookup->settings);
	ssh_resolver_finish(&trial, &lookup->given, home, true);
	ours = settings_find(&trial, key);
	same = ours && strcasecmp(printed, ours->values[0]) == 0;
	if (same) {
		free(printed);
	} else {
		free(theirs->values[0]);
		theirs->values[0] = printed;
	}
	return same;
}

/* Generalises the settings of one host to all hosts with the same key. */
static void share(const struct ssh_lines *lines, struct ssh_lookup *lookup)
{
	const char *address = first_value(lines, lookup->given.name, "HostName");
	const char *path = first_value(lines, lookup->given.name, "ControlPath");
	SCOPED_FREE char *old = NULL;

	if (!address || lookup->given.address)
		settings_remove(&lookup->settings, "address"); /* the name of that host */
	else if (!share_value(lookup, "address", address, lines->home))
		lookup->alone = true;
	if (!path || !strchr(path, '%'))
		return;
	old = xstrdup(path);
	for (char *hash = old; (hash = strstr(hash, "%C")); hash++)
		hash[1] = SSH_TOKEN_OLD_HASH;
	if (!share_value(lookup, "control_path", path, lines->home) &&
	    !share_value(lookup, "control_path", old, lines->home))
		lookup->alone = true;
}

static void ask(const struct ssh_resolver *resolver, struct ssh_lookup *lookup)
{
	struct error err;
	int status = ssh_client_query(&lookup->settings, resolver->ssh, &resolver->lines,
				      &lookup->given, &err);

	free(lookup->failure);
	lookup->failure = status < 0 ? xstrdup(err.text) : NULL;
	if (status == 0 && is_shared(lookup->key))
		share(&resolver->lines, lookup);
}

static void ask_one(void *arg, size_t i)
{
	struct ssh_resolver *resolver = arg;

	if (!stop_signal())
		ask(resolver, &resolver->entries[i]);
}

void ssh_resolver_run(struct ssh_resolver *resolver)
{
	size_t kept = 0;

	if (resolver->count == 0)
		return;
	qsort(resolver->entries, resolver->count, sizeof(*resolver->entries), compare);
	for (size_t i = 1; i < resolver->count; i++) {
		if (compare(&resolver->entries[kept], &resolver->entries[i]) == 0)
			lookup_release(&resolver->entries[i]);
		else
			resolver->entries[++kept] = resolver->entries[i];
	}
	resolver->count = kept + 1;
	fanout_each(resolver->count, 2 * limit_cpus(), ask_one, resolver);
}

/* Copies the settings, or reports a failure unless it repeats the previous one. */
static int take(struct ssh_resolver *resolver, const struct ssh_lookup *lookup, const char *name,
		struct settings *out, struct error *err)
{
	if (lookup->failure) {
		if (resolver->last_error && strcmp(resolver->last_error, lookup->failure) == 0)
			return 0;
		free(resolver->last_error);
		resolver->last_error = xstrdup(lookup->failure);
		return error_set(err, "SSH configuration for '%s': %s", name, lookup->failure);
	}
	*out = settings_clone(&lookup->settings);
	return 0;
}

int ssh_resolver_find(struct ssh_resolver *resolver, const struct ssh_given *given,
		      struct settings *out, struct error *err)
{
	SCOPED(lookup_release) struct ssh_lookup wanted = { 0 };
	struct ssh_lookup *found;

	if (!resolver->ssh && resolver->failure.text[0]) {
		*err = resolver->failure;
		return -1;
	}
	if (!resolver->ssh) {
		ssh_config_read(out, &resolver->lines, given);
		return 0;
	}
	wanted.key = make_key(resolver, given);
	if (!wanted.key[0])
		return 0;
	found = resolver->count ? bsearch(&wanted, resolver->entries, resolver->count,
					  sizeof(wanted), compare)
				: NULL;
	if (!found || (found->alone && strcmp(found->given.name, given->name) != 0)) {
		found = NULL;
		wanted.given = *given;
		ask(resolver, &wanted);
	}
	if (take(resolver, found ? found : &wanted, given->name, out, err) < 0)
		return -1;
	ssh_resolver_finish(out, given, resolver->lines.home, is_shared(wanted.key));
	return 0;
}

void ssh_resolver_release(struct ssh_resolver *resolver)
{
	for (size_t i = 0; i < resolver->count; i++)
		lookup_release(&resolver->entries[i]);
	free(resolver->entries);
	free(resolver->file);
	free(resolver->ssh);
	free(resolver->last_error);
	ssh_lines_release(&resolver->lines);
	*resolver = (struct ssh_resolver){ 0 };
}
