/* Hosts files: native YAML, and the one-host-a-line form of MPI. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/yaml.h"
#include "lib/hosts/hosts_entry.h"
#include "lib/hosts/hosts_load.h"

enum { SSH_PORT = 22, FIRST_USER_PORT = 1024 };

struct reading {
	struct hosts *hosts;
	const struct settings *all; /* contents of the file, with keys from yaml_read_names */
	struct problems *problems;
};

static bool starts(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void copy_setting(struct settings *to, const struct setting *from, const char *key)
{
	yaml_show_dots(settings_copy(to, key, from)->key);
}

/* Settings directly at `prefix`, without its hosts and groups, merged over the inherited ones. */
static struct settings level_settings(const struct reading *r, const char *prefix,
				      const struct settings *inherited)
{
	struct settings own = { 0 };

	for (size_t i = 0; i < r->all->count; i++) {
		const char *key = r->all->entries[i].key;
		const char *rest = key + strlen(prefix);

		if (starts(key, prefix) && strcmp(rest, "hosts") != 0 && !starts(rest, "hosts.") &&
		    strcmp(rest, "groups") != 0 && !starts(rest, "groups."))
			copy_setting(&own, &r->all->entries[i], rest);
	}
	for (size_t i = 0; i < inherited->count; i++)
		if (!settings_find(&own, inherited->entries[i].key))
			copy_setting(&own, &inherited->entries[i], inherited->entries[i].key);
	return own;
}

/* The colon of "node1:4", which may follow a bracket; NULL if there is none, as in an address. */
static char *slots_colon(char *name)
{
	char *bracket = strrchr(name, ']'), *colon = strchr(bracket ? bracket : name, ':');

	return colon && colon[1] != '/' && !strchr(colon + 1, ':') ? colon : NULL;
}

/* Adds a host of a YAML file. Its name may end with slots, as in "node1:4", or with a number that
 * can only be a port. With an address or a proxy, the name is just a label. */
static void add_host(struct reading *r, const char *text, struct location place,
		     struct settings *given)
{
	SCOPED_FREE char *name = xstrdup(text);
	char *colon = slots_colon(name);
	uint64_t number;

	if (colon && !settings_find(given, "address") && !settings_find(given, "local") &&
	    !settings_find(given, "proxy_command")) {
		*colon = '\0';
		if (units_count(&number, colon + 1, IGNORE_ERROR) < 0 || number == SSH_PORT) {
			problems_add(r->problems, place,
				     "'%s' is ambiguous; write '{name: %s, port: NUMBER}' or "
				     "'{name: %s, slots: NUMBER}'",
				     text, name, name);
			return;
		}
		settings_set(given, number >= FIRST_USER_PORT ? "port" : "slots", colon + 1, place);
	}
	hosts_add(r->hosts, name, place, given, r->problems);
}

/* Returns the key that names a host, or NULL. An item of a list may also use `host` or `hostname`.
 */
static const char *name_key(const struct settings *own, bool item)
{
	static const char *const keys[] = { "name", "host", "hostname" };

	for (size_t i = 0; i < (item ? ARRAY_SIZE(keys) : 1); i++) {
		const struct setting *setting = settings_find(own, keys[i]);

		if (setting && setting->kind == SETTING_SCALAR)
			return keys[i];
	}
	return NULL;
}

/* True if `entry` is an item of a list, and no other host has its address. Unlike a host that is
 * written as "0:", an item starts where its value does. */
static bool has_own_address(const struct reading *r, const struct setting *entry,
			    const char *address)
{
	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *other = &r->all->entries[i];

		if (opt_texts_contain(&(struct opt_texts){ other->values, other->count },
				      address) &&
		    !dotted_starts_with(other->key, entry->key) &&
		    !dotted_ends_with(other->key, "proxy_jump"))
			return false;
	}
	return entry->place.line == entry->value_location.line &&
	       entry->place.column == entry->value_location.column;
}

typedef void read_child(struct reading *r, const struct setting *entry, const char *component,
			const struct settings *inherited);

/* Calls back for each entry directly below `section`. */
static void each_child(struct reading *r, const char *section, const struct settings *inherited,
		       read_child *child)
{
	SCOPED_FREE char *prefix = xasprintf("%s.", section);

	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *entry = &r->all->entries[i];
		const char *component = entry->key + strlen(prefix);

		if (starts(entry->key, prefix) && !strchr(component, '.'))
			child(r, entry, component, inherited);
	}
}

static void read_host(struct reading *r, const struct setting *entry, const char *component,
		      const struct settings *inherited)
{
	SCOPED_FREE char *prefix = xasprintf("%s.", entry->key);
	SCOPED_FREE char *name = yaml_show_dots(xstrdup(component));
	bool item = strspn(name, "0123456789") == strlen(name);
	SCOPED(settings_release) struct settings own = level_settings(r, prefix, inherited);
	const char *key = name_key(&own, item), *address = recipe_first(&own, "address");
	size_t next = r->hosts->count;

	if (entry->kind == SETTING_SCALAR && item) {
		add_host(r, entry->values[0], entry->value_location, &own);
	} else if (entry->kind != SETTING_SECTION) {
		problems_add(r->problems, entry->value_location,
			     "host '%s' must be followed by indented settings, such as 'slots: 4'",
			     name);
	} else if (key) {
		const struct setting *named = settings_find(&own, key);
		SCOPED_FREE char *given = xstrdup(named->values[0]);
		struct location place = named->value_location;

		settings_remove(&own, key);
		add_host(r, given, place, &own);
	} else if (item && own.count && own.entries[0].kind == SETTING_SECTION &&
		   !hosts_options_has(own.entries[0].key) &&
		   !settings_find(inherited, own.entries[0].key)) {
		each_child(r, entry->key, inherited, read_host); /* "- node1: {slots: 4}" */
	} else if (strcmp(name, "0") == 0 && !settings_find(&own, "address") &&
		   !settings_find(&own, "local")) {
		problems_add(
			r->problems, entry->place,
			"the host has no name; write each item as '- {name: node1, slots: 4}'");
	} else if (item && address && has_own_address(r, entry, address)) {
		add_host(r, address, entry->place, &own);
		if (r->hosts->count > next)
			snprintf(r->hosts->entries[next].number, sizeof(r->hosts->entries->number),
				 "%s", name);
	} else {
		add_host(r, name, entry->place, &own);
	}
}

static void read_list(struct reading *r, const struct setting *list,
		      const struct settings *inherited)
{
	struct settings own = { 0 };

	for (size_t i = 0; i < list->count; i++) {
		for (size_t j = 0; j < inherited->count; j++)
			copy_setting(&own, &inherited->entries[j], inherited->entries[j].key);
		add_host(r, list->values[i], list->value_location, &own);
		settings_release(&own);
	}
}

static void hosts_file_read_hosts(struct reading *r, const char *key,
				  const struct settings *inherited)
{
	const struct setting *entry = settings_find(r->all, key);

	if (!entry)
		return;
	if (entry->kind == SETTING_LIST)
		read_list(r, entry, inherited);
	else if (entry->kind == SETTING_SCALAR)
		problems_add(
			r->problems, entry->value_location,
			"'hosts' must list one host per indented line, each written as 'NAME:'");
	else
		each_child(r, key, inherited, read_host);
}

static void read_group(struct reading *r, const struct setting *entry, const char *component,
		       const struct settings *inherited)
{
	SCOPED_FREE char *prefix = xasprintf("%s.", entry->key);
	SCOPED_FREE char *hosts = xasprintf("%s.hosts", entry->key);
	SCOPED_FREE char *name = yaml_show_dots(xstrdup(component));
	SCOPED(settings_release) struct settings own = level_settings(r, prefix, inherited);

	if (!settings_find(&own, "group"))
		settings_set(&own, "group", name, entry->place);
	if (!settings_find(r->all, hosts))
		problems_add(r->problems, entry->place, "group '%s' has no 'hosts:' section", name);
	hosts_file_read_hosts(r, hosts, &own);
}

static int read_yaml(struct hosts *hosts, const struct buf *text, const char *path,
		     struct problems *problems, struct error *err)
{
	SCOPED(settings_release) struct settings all = { 0 }, none = { 0 }, defaults = { 0 };
	struct reading r = { hosts, &all, problems };

	if (yaml_read_names(&all, buf_text(text), text->length, path, problems, err) < 0)
		return -1;
	defaults = level_settings(&r, "", &none);
	hosts_file_read_hosts(&r, "hosts", &defaults);
	each_child(&r, "groups", &defaults, read_group);
	if (!settings_find(&all, "hosts") && !settings_find(&all, "groups"))
		problems_add(problems, (struct location){ .file = path },
			     "missing 'hosts:' section; add 'hosts:' followed by one "
			     "indented 'NAME:' line per host");
	return 0;
}

/* Keys of Open MPI and ours. Those that only limit oversubscription have no effect here. */
static const char *own_key(const char *key)
{
	static const char *const others[][2] = {
		{ "cpu", "slots" },	 { "count", "slots" },	{ "username", "user" },
		{ "user_name", "user" }, { "max_slots", NULL }, { "slots_max", NULL },
		{ "max_cpu", NULL },	 { "cpu_max", NULL },	{ "max_count", NULL },
		{ "count_max", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		if (strcmp(key, others[i][0]) == 0)
			return others[i][1];
	return key;
}

/* Reads "slots=2" of an MPI file; case is ignored, and '-' is '_'. */
static void hosts_file_read_pair(struct settings *given, const char *word, struct location place,
				 struct problems *problems)
{
	const char *equals = strchr(word, '='), *own;
	SCOPED_FREE char *key = xstrndup(word, equals ? (size_t)(equals - word) : 0);

	for (char *c = key; *c && strncmp(key, "env.", 4) != 0; c++)
		*c = *c == '-' ? '_' : (char)tolower((unsigned char)*c);
	own = own_key(key);
	if (!key[0] || !equals[1])
		problems_add(problems, place,
			     "invalid setting '%s'; expected KEY=VALUE, such as slots=2", word);
	else if (own && settings_find(given, own))
		problems_add(problems, place, "duplicate key '%s'", key);
	else if (own)
		settings_set(given, own, equals + 1, place);
}

/* Turns "slots = 2" into "slots=2  ", so that later words keep their columns. */
static void close_up(char *line)
{
	for (char *equals = line; (equals = strchr(equals, '=')); equals++) {
		char *key = equals, *value = equals + 1 + strspn(equals + 1, " \t");
		size_t length = strcspn(value, " \t\r");

		while (key > line && strchr(" \t", key[-1]))
			key--;
		if (value + length - key == (ptrdiff_t)(1 + length))
			continue;
		*key = '=';
		memmove(key + 1, value, length);
		memset(key + 1 + length, ' ', (size_t)(value - key) - 1);
		equals = key;
	}
}

/* Reads the slots of "node1:4", the form of MPICH, and cuts them off. A number that is rather that
 * of a port is refused. */
static void take_slots(struct settings *given, char *name, struct location place,
		       struct problems *problems)
{
	char *colon = slots_colon(name);
	uint64_t slots;

	if (!colon)
		return;
	if (units_count(&slots, colon + 1, IGNORE_ERROR) < 0 || slots == SSH_PORT ||
	    slots >= FIRST_USER_PORT)
		problems_add(problems, place,
			     "'%s' is ambiguous: the number could be a slot count or a port; write "
			     "'%.*s slots=%s' or '%.*s port=%s'",
			     name, (int)(colon - name), name, colon + 1, (int)(colon - name), name,
			     colon + 1);
	else if (settings_find(given, "slots"))
		problems_add(problems, place, "duplicate key 'slots'");
	else
		settings_set(given, "slots", colon + 1, place);
	*colon = '\0';
}

static void read_mpi_line(struct hosts *hosts, char *line, struct location place,
			  struct problems *problems)
{
	SCOPED(settings_release) struct settings given = { 0 };
	struct location first = place;
	size_t before;
	char *name, *rest = NULL;

	line[strcspn(line, "#")] = '\0';
	close_up(line);
	name = strtok_r(line, " \t\r", &rest);
	if (!name)
		return;
	first.column = (int)(name - line) + 1;
	for (char *word; (word = strtok_r(NULL, " \t\r", &rest));) {
		place.column = (int)(word - line) + 1;
		hosts_file_read_pair(&given, word, place, problems);
	}
	before = problems->count;
	take_slots(&given, name, first, problems);
	if (problems->count == before)
		hosts_add(hosts, name, first, &given, problems);
}

static void read_mpi(struct hosts *hosts, char *text, const char *path, struct problems *problems)
{
	struct location place = { .file = path, .column = 1 };

	hosts->adds_up = true;
	for (char *line; (line = line_cut(&text));) {
		place.line++;
		read_mpi_line(hosts, line, place, problems);
	}
}

/* True if the first line that is no comment is "key:" or "key: value", or another beginning of
 * YAML. A pasted Markdown fence counts, so that it causes one error instead of one per line. */
static bool is_yaml(const char *text)
{
	size_t word;

	for (;;) {
		text += strspn(text, " \t\r\n");
		if (*text != '#')
			break;
		text += strcspn(text, "\n");
	}
	if (starts(text, "```") || *text == '{' || *text == '-' || *text == '%')
		return true;
	word = strcspn(text, ": \t\r\n#");
	if (text[word] == ' ') /* "key : value" */
		word += strspn(text + word, " ");
	return text[word] == ':' && (!text[word + 1] || isspace((unsigned char)text[word + 1]));
}

int hosts_read_text(struct hosts *hosts, const struct buf *text, const char *path,
		    struct problems *problems, struct error *err)
{
	const char *plain = buf_text(text);
	SCOPED_FREE char *copy = NULL;
	int status = 0;

	if (strlen(plain) < text->length || is_yaml(plain))
		status = read_yaml(hosts, text, path, problems, err);
	else
		read_mpi(hosts, copy = xstrdup(plain), path, problems);
	if (status == 0 && hosts->count == 0 && !hosts->only_names && problems->count == 0)
		problems_add(problems, (struct location){ .file = path },
			     "the file lists no hosts");
	return status;
}

static bool lists_hosts(const struct setting *entry)
{
	const char *group = starts(entry->key, "groups.") ? entry->key + strlen("groups.") : NULL;
	const char *inner = group ? strchr(group, '.') : NULL;

	return entry->kind != SETTING_SCALAR &&
	       strcmp(inner ? inner + 1 : entry->key, "hosts") == 0;
}

bool hosts_file_resembles(const struct buf *text)
{
	SCOPED(settings_release) struct settings all = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };
	bool lists = false;
	bool fits = strstr(buf_text(text), "hosts") &&
		    yaml_read_names(&all, buf_text(text), text->length, "", &problems,
				    IGNORE_ERROR) == 0;

	for (size_t i = 0; i < all.count && fits; i++) {
		const char *key = all.entries[i].key;

		lists |= lists_hosts(&all.entries[i]);
		fits = strchr(key, '.') || strcmp(key, "hosts") == 0 ||
		       strcmp(key, "groups") == 0 || hosts_options_has(key);
	}
	return fits && lists;
}
