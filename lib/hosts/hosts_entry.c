/* One entry of a hosts file or of an inline form: its ranges, and settings from ssh_config. */
#include "lib/hosts/hosts_entry.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/hash.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/hosts/host_names.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/ssh_config.h"
#include "lib/hosts/ssh_resolver.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { MAX_PROBLEMS = 100 };

/* Settings of `from` that `to` does not have. */
static void inherit(struct settings *to, const struct settings *from)
{
	for (size_t i = 0; i < from->count; i++) {
		const struct setting *entry = &from->entries[i];

		if (!settings_find(to, entry->key))
			settings_copy(to, entry->key, entry);
	}
}

static const char *scalar(const struct settings *given, const char *key)
{
	const struct setting *entry = settings_find(given, key);

	return entry && entry->kind == SETTING_SCALAR ? entry->values[0] : NULL;
}

static bool flag(const struct settings *given, const char *key, bool fallback)
{
	const char *text = scalar(given, key);
	bool value = fallback;
	struct error ignored; /* the table of options reports it */

	return text && opt_bool(text, &value, &ignored) == 0 ? value : fallback;
}

static bool hosts_entry_is_name(const char *name)
{
	return name[0] && name[0] != '-' &&
	       strspn(name,
		      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-:%") ==
		       strlen(name);
}

/* Adds only new lines, as ranges and defaults would repeat them, up to a limit. */
static void merge_problems(struct problems *all, const struct problems *found)
{
	const char *next = buf_text(&found->text);

	while (*next) {
		size_t length = strcspn(next, "\n") + 1;
		SCOPED_FREE char *line = xstrndup(next, length);

		if (all->count < MAX_PROBLEMS && !strstr(buf_text(&all->text), line)) {
			buf_addf(&all->text, "%s", line);
			all->count++;
		}
		next += length;
	}
}

/* Slot of the name in the index, or the empty one that it would take. */
static size_t *find_name(const struct hosts *hosts, const char *name)
{
	for (uint64_t hash = hash_add(HASH_EMPTY, name, strlen(name));; hash++) {
		size_t *slot = &hosts->index[hash & (hosts->index_size - 1)];

		if (*slot == 0 || strcmp(hosts->entries[*slot - 1].name, name) == 0)
			return slot;
	}
}

/* Keeps at least half of the index empty. */
static void grow_index(struct hosts *hosts)
{
	if (hosts->count < hosts->index_size / 2)
		return;
	free(hosts->index);
	hosts->index_size = hosts->index_size ? 2 * hosts->index_size : 64;
	hosts->index = xcalloc(hosts->index_size, sizeof(*hosts->index));
	for (size_t i = 0; i < hosts->count; i++)
		*find_name(hosts, hosts->entries[i].name) = i + 1;
}

static bool is_same(const char *a, const char *b)
{
	return a == b || (a && b && strcmp(a, b) == 0);
}

/* Takes ownership of *host, or adds its slots to a host of the same name. */
static void take_host(struct hosts *hosts, struct host *host, struct location place,
		      struct problems *problems)
{
	struct host *known;
	size_t *slot;

	grow_index(hosts);
	slot = find_name(hosts, host->name);
	if (*slot == 0) {
		ARRAY_APPEND(hosts->entries, hosts->count, *host);
		*slot = hosts->count;
		return;
	}
	known = &hosts->entries[*slot - 1];
	if (!hosts->adds_up || known->port != host->port || !is_same(known->user, host->user) ||
	    !is_same(known->address, host->address))
		problems_add(problems, place, "duplicate host '%s'", host->name);
	else if (known->slots + host->slots > HOST_SLOTS)
		problems_add(problems, place, "'%s' has more than %d slots", host->name,
			     HOST_SLOTS);
	known->slots += host->slots;
	known->one_slot = false;
	host_release(host);
}

/* The parts of the hosts file that ssh needs to know, so far as they are valid. */
static struct ssh_given ssh_given(const char *name, const struct settings *given)
{
	struct ssh_given known = { name, scalar(given, "user"), scalar(given, "port"),
				   scalar(given, "address") };
	struct error ignored; /* the table of options reports it */
	uint64_t port;

	if (known.port &&
	    (units_count(&port, known.port, &ignored) < 0 || port < 1 || port > 65535))
		known.port = NULL;
	if (known.address && !hosts_entry_is_name(known.address))
		known.address = NULL;
	return known;
}

/* True for a small number, which the resolver would take for the address 0.0.0.N. */
static bool is_count(const struct host *host)
{
	const char *address = host->address;

	return !host->local && !host->proxy_jump && !host->proxy_command && address &&
	       strcmp(address, host->name) == 0 && address[0] != '0' && strlen(address) <= 4 &&
	       address[0] && !address[strspn(address, "0123456789")];
}

/* True for a host as earlier releases stored it, with all settings resolved. */
static bool is_frozen(const struct settings *given)
{
	return !flag(given, "ssh_config", true) && scalar(given, "address") &&
	       scalar(given, "identities_only") && scalar(given, "host_key_check") &&
	       scalar(given, "connect_timeout");
}

/* Adds the settings of the SSH configuration to `config`. A frozen host takes only the choice of
 * the OpenSSH client, which then checks RevokedHostKeys. */
static int read_config(struct hosts *hosts, const char *name, struct settings *given,
		       struct settings *config, struct error *err)
{
	struct ssh_given known = ssh_given(name, given);
	const char *file = hosts->ssh_config_file, *stored = scalar(given, "ssh_config_file");
	SCOPED_FREE char *path = file && file_exists(file) ? path_absolute(file) : NULL;
	SCOPED(settings_release) struct settings all = { 0 };

	if (!file && stored && stored[0] == '/' && !file_exists(stored)) {
		log_warn("%s: '%s' is missing; using the current SSH configuration", name, stored);
		settings_remove(given, "ssh_config_file");
		stored = file = getenv("DSTRAIN_SSH_CONFIG");
	}
	ssh_resolver_open(hosts->resolver, file ? file : stored);
	if (file) /* later commands may not have the variable that named it */
		settings_set(given, "ssh_config_file", path ? path : file,
			     (struct location){ .file = file });
	if (hosts->only_names)
		ssh_resolver_add(hosts->resolver, &known);
	else if (!is_frozen(given))
		return ssh_resolver_find(hosts->resolver, &known, config, err);
	else if (ssh_resolver_find(hosts->resolver, &known, &all, err) == 0 &&
		 scalar(&all, "ssh.client"))
		settings_copy(config, "ssh.client", settings_find(&all, "ssh.client"));
	return 0;
}

/* Adds one host, with its ranges already expanded. */
static void add_one(struct hosts *hosts, const char *name, struct location place,
		    struct settings *given, struct problems *problems)
{
	bool remote = !flag(given, "local", false), valid = hosts_entry_is_name(name);
	bool resolves = hosts->resolver && valid && remote &&
			(flag(given, "ssh_config", true) || is_frozen(given));
	SCOPED(problems_release) struct problems found = { 0 };
	SCOPED(settings_release) struct settings config = { 0 };
	struct host host = { .resolved = resolves ? clock_now() : 0 };
	struct error err;

	if (resolves && read_config(hosts, name, given, &config, &err) < 0)
		problems_add(&found, place, "%s", err.text);
	if (hosts->only_names)
		return;
	if (!valid)
		problems_add(&found, place, "invalid host name '%s'", name);
	host.written = host_print_written(given);
	inherit(given, &config);
	host.name = xstrdup(name);
	hosts_options_read(&host, given, &found);
	if (hosts->resolver && is_count(&host))
		problems_add(&found, place,
			     "'%s' is not a host name; for that many workers on this machine, use "
			     "local:%s",
			     name, name);
	take_host(hosts, &host, place, &found);
	merge_problems(problems, &found);
}

/* Expands a range in an address along with the one in the name; no items if there is none. */
static int expand_value(struct opt_texts *out, const struct settings *given, const char *key,
			size_t count, struct error *err)
{
	const char *text = scalar(given, key);

	if (!text || !strchr(text, '['))
		return 0;
	if (host_names_expand(out, text, err) < 0)
		return -1;
	if (out->count == count)
		return 0;
	return error_set(err, "'%s' expands to %zu values, but the entry has %zu host%s", text,
			 out->count, count, count == 1 ? "" : "s");
}

static void pick(struct settings *one, const char *key, const struct opt_texts *values, size_t i)
{
	struct setting *entry = values->count ? settings_find(one, key) : NULL;

	if (!entry)
		return;
	free(entry->values[0]);
	entry->values[0] = xstrdup(values->values[i]);
}

/* Adds the hosts of one entry, each with its own address. */
static int add_named(struct hosts *hosts, const struct opt_texts *names, struct location place,
		     const struct settings *given, struct problems *problems, struct error *err)
{
	SCOPED(opt_texts_release)
	struct opt_texts addresses = { 0 }, data_addrs = { 0 }, data_dirs = { 0 };

	if (names->count > HOST_NAMES_MOST - hosts->count)
		return host_names_refuse(err);
	if (expand_value(&addresses, given, "address", names->count, err) < 0 ||
	    expand_value(&data_addrs, given, "data_addr", names->count, err) < 0 ||
	    expand_value(&data_dirs, given, "data_dir", names->count, err) < 0)
		return -1;
	for (size_t i = 0; i < names->count; i++) {
		SCOPED(settings_release) struct settings one = { 0 };

		inherit(&one, given);
		pick(&one, "address", &addresses, i);
		pick(&one, "data_addr", &data_addrs, i);
		pick(&one, "data_dir", &data_dirs, i);
		add_one(hosts, names->values[i], place, &one, problems);
	}
	return 0;
}

void hosts_add(struct hosts *hosts, const char *name, struct location place, struct settings *given,
	       struct problems *problems)
{
	const char *at = strrchr(name, '@');
	SCOPED(problems_release) struct problems found = { 0 };
	SCOPED(opt_texts_release) struct opt_texts names = { 0 };
	struct error err;

	if (strstr(name, "://")) {
		problems_add(problems, place, "'%s' is a URL; write a host as NAME or USER@NAME",
			     name);
		return;
	}
	if (at && !settings_find(given, "user")) {
		struct setting *user = settings_add(given, "user", SETTING_SCALAR, place);

		setting_add_value(user, name, (size_t)(at - name));
	}
	if (host_names_expand(&names, at ? at + 1 : name, &err) < 0 ||
	    add_named(hosts, &names, place, given, problems, &err) < 0) {
		problems_add(&found, place, "%s", err.text);
		merge_problems(problems, &found);
	}
}
