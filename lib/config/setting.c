/* Settings of a recipe or hosts file: a flat list of dotted keys, each with its position in the
 * file. */
#include "lib/config/setting.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/hash.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/utf8.h"

/* The entries of a key and of all keys below it. */
struct setting_extent {
	size_t first, count; /* count 0: an empty slot */
	size_t own;	     /* the entry of the key itself, plus one; 0: none */
	size_t length;	     /* length of the key, which is a prefix of that of `first` */
};

enum { FIRST_CAPACITY = 16 };

/* Slot of a key, or the empty one that it would take. */
static struct setting_extent *seek(const struct setting_index *index, const struct setting *entries,
				   const char *key, size_t length, uint64_t hash)
{
	size_t at = hash & (index->capacity - 1);
	struct setting_extent *slot = &index->slots[at];

	while (slot->count &&
	       (slot->length != length || memcmp(entries[slot->first].key, key, length) != 0)) {
		at = (at + 1) & (index->capacity - 1);
		slot = &index->slots[at];
	}
	return slot;
}

static void setting_index_grow(struct setting_index *index, const struct setting *entries)
{
	struct setting_index larger = { .capacity = index->capacity ? 2 * index->capacity
								    : FIRST_CAPACITY,
					.used = index->used };

	if (index->used < index->capacity / 2)
		return;
	larger.slots = xcalloc(larger.capacity, sizeof(*larger.slots));
	for (size_t i = 0; i < index->capacity; i++) {
		const struct setting_extent *slot = &index->slots[i];
		const char *key = slot->count ? entries[slot->first].key : "";

		if (slot->count)
			*seek(&larger, entries, key, slot->length,
			      hash_add(HASH_EMPTY, key, slot->length)) = *slot;
	}
	free(index->slots);
	*index = larger;
}

/* Indexes entry `i`. The first `known` bytes of its key are already indexed. */
static void setting_index_add(struct setting_index *index, const struct setting *entries, size_t i,
			      size_t known)
{
	const char *key = entries[i].key;
	size_t from = 0, length = strcspn(key, ".");
	uint64_t hash = HASH_EMPTY;

	for (;; length = from + 1 + strcspn(key + from + 1, ".")) {
		struct setting_extent *slot;

		hash = hash_add(hash, key + from, length - from);
		from = length;
		setting_index_grow(index, entries);
		slot = seek(index, entries, key, length, hash);
		if (length > known) {
			if (slot->count++ == 0) {
				*slot = (struct setting_extent){ i, 1, 0, length };
				index->used++;
			}
		} else if (slot->own == i + 1) {
			slot->own = 0;
		}
		if (key[length] == '\0') {
			slot->own = slot->own ? slot->own : i + 1;
			return;
		}
	}
}

/* Returns NULL if there is neither such a key nor one below it. */
static const struct setting_extent *find_extent(const struct settings *settings, const char *key)
{
	const struct setting_index *index = &settings->index;
	size_t length = strlen(key);
	const struct setting_extent *slot = index->capacity
						    ? seek(index, settings->entries, key, length,
							   hash_add(HASH_EMPTY, key, length))
						    : NULL;

	return slot && slot->count ? slot : NULL;
}

struct setting *settings_add(struct settings *settings, const char *key, enum setting_kind kind,
			     struct location place)
{
	struct setting *entry;

	settings->entries = xgrow(settings->entries, settings->count, sizeof(*settings->entries));
	entry = &settings->entries[settings->count++];
	*entry = (struct setting){
		.key = xstrdup(key), .kind = kind, .place = place, .value_location = place
	};
	setting_index_add(&settings->index, settings->entries, settings->count - 1, 0);
	return entry;
}

void setting_add_value(struct setting *setting, const char *value, size_t length)
{
	ARRAY_APPEND(setting->values, setting->count, xstrndup(value, length));
}

struct setting *settings_copy(struct settings *settings, const char *key,
			      const struct setting *from)
{
	struct setting *copy = settings_add(settings, key, from->kind, from->place);

	copy->value_location = from->value_location;
	for (size_t i = 0; i < from->count; i++)
		setting_add_value(copy, from->values[i], strlen(from->values[i]));
	return copy;
}

struct settings settings_clone(const struct settings *from)
{
	struct settings clone = { .version = from->version };

	for (size_t i = 0; i < from->count; i++)
		settings_copy(&clone, from->entries[i].key, &from->entries[i]);
	return clone;
}

struct setting *settings_find(const struct settings *settings, const char *key)
{
	const struct setting_extent *found = find_extent(settings, key);

	return found && found->own ? &settings->entries[found->own - 1] : NULL;
}

/* True if `name`, the last component of a key, is the index of a list item. */
static bool is_index(const char *name)
{
	return name[strspn(name, "0123456789")] == '\0';
}

static void setting_release(struct setting *setting)
{
	texts_free(setting->values, setting->count);
	free(setting->key);
}

bool settings_has(const struct settings *settings, const char *key)
{
	return find_extent(settings, key) != NULL;
}

const struct setting *settings_first(const struct settings *settings, const char *key)
{
	const struct setting_extent *found = find_extent(settings, key);

	return found ? &settings->entries[found->own ? found->own - 1 : found->first] : NULL;
}

static void rebuild_index(struct settings *settings)
{
	free(settings->index.slots);
	settings->index = (struct setting_index){ 0 };
	for (size_t i = 0; i < settings->count; i++)
		setting_index_add(&settings->index, settings->entries, i, 0);
}

void setting_rename(struct settings *settings, struct setting *setting, const char *key)
{
	size_t known = dotted_starts_with(key, setting->key) ? strlen(setting->key) : 0;

	free(setting->key);
	setting->key = xstrdup(key);
	if (known)
		setting_index_add(&settings->index, settings->entries,
				  (size_t)(setting - settings->entries), known);
	else
		rebuild_index(settings);
}

void settings_remove(struct settings *settings, const char *key)
{
	size_t kept = 0;

	if (!settings_has(settings, key))
		return;
	for (size_t i = 0; i < settings->count; i++) {
		if (dotted_starts_with(settings->entries[i].key, key))
			setting_release(&settings->entries[i]);
		else
			settings->entries[kept++] = settings->entries[i];
	}
	settings->count = kept;
	rebuild_index(settings);
}

/* Adds a quoted item, in which a backslash escapes the next byte. Returns the end of the item. */
static const char *add_quoted(struct setting *setting, const char *text, const char *end)
{
	char quote = *text++, *item = xmalloc((size_t)(end - text) + 1);
	size_t length = 0;

	for (; text < end && *text != quote; text++) {
		if (*text == '\\' && quote == '"' && text + 1 < end)
			text++;
		item[length++] = *text;
	}
	setting_add_value(setting, item, length);
	free(item);
	return text;
}

static void add_items(struct setting *setting, const char *text, size_t length)
{
	const char *end = text + length;

	while (text < end) {
		const char *comma, *last;
		bool quoted;

		while (text < end && isspace((unsigned char)*text))
			text++;
		quoted = text < end && (*text == '"' || *text == '\'');
		if (quoted)
			text = add_quoted(setting, text, end);
		comma = memchr(text, ',', (size_t)(end - text));
		last = comma ? comma : end;
		while (last > text && isspace((unsigned char)last[-1]))
			last--;
		if (!quoted)
			setting_add_value(setting, text, (size_t)(last - text));
		text = (comma ? comma : end) + 1;
	}
}

/* Removes a scalar that is a prefix of `key`: --set data.shard.dirichlet=1 replaces "shard:
 * iid". */
static void remove_scalar_parents(struct settings *settings, const char *key)
{
	SCOPED_FREE char *prefix = xstrdup(key);
	char *dot;

	while ((dot = strrchr(prefix, '.'))) {
		struct setting *above;

		*dot = '\0';
		above = settings_find(settings, prefix);
		if (above && above->kind != SETTING_SECTION)
			settings_remove(settings, prefix);
	}
}

void setting_replace(struct setting *setting, const char *text)
{
	size_t length = strlen(text);
	bool list = length >= 2 && text[0] == '[' && text[length - 1] == ']';

	texts_free(TAKE(setting->values), setting->count);
	setting->count = 0;
	setting->kind = list ? SETTING_LIST : SETTING_SCALAR;
	if (list)
		add_items(setting, text + 1, length - 2);
	else
		setting_add_value(setting, text, length);
}

void settings_set(struct settings *settings, const char *key, const char *text,
		  struct location place)
{
	settings_remove(settings, key);
	remove_scalar_parents(settings, key);
	setting_replace(settings_add(settings, key, SETTING_SCALAR, place), text);
}

/* Follows libyaml's rule, because libyaml must be able to read the text back. */
static bool is_printable(uint32_t code)
{
	if (code < 0x80)
		return (code >= ' ' && code != 0x7f) || code == '\n' || code == '\t';
	return (code >= 0xa0 && code < 0xfffe && code != 0xfeff) || code >= 0x10000;
}

bool setting_is_text(const char *text)
{
	const unsigned char *at = (const unsigned char *)text;
	uint32_t code;
	size_t length;

	for (; *at; at += length) {
		length = utf8_next(at, 4, &code); /* the last NUL belongs to none */
		if (length == 0 || !is_printable(code))
			return false;
	}
	return true;
}

void setting_quote(struct buf *out, const char *text)
{
	buf_addf(out, "\"");
	for (; *text; text++) {
		if (*text == '"' || *text == '\\')
			buf_addf(out, "\\%c", *text);
		else if ((unsigned char)*text < ' ')
			buf_addf(out, "\\x%02x", (unsigned)*text);
		else
			buf_add(out, text, 1);
	}
	buf_addf(out, "\"");
}

/* Without quotes, YAML takes "null" for no value. */
void setting_print_value(struct buf *out, const char *value)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				    "_./+-";

	if (value[0] && value[0] != '-' && strspn(value, plain) == strlen(value) &&
	    strcasecmp(value, "null") != 0)
		buf_addf(out, "%s", value);
	else
		setting_quote(out, value);
}

/* Prints the part after "key:" or "-". */
static void print_values(const struct setting *entry, struct buf *out)
{
	if (entry->kind == SETTING_SCALAR) {
		buf_addf(out, " ");
		setting_print_value(out, entry->values[0]);
	} else if (entry->kind == SETTING_LIST) {
		buf_addf(out, " [");
		for (size_t i = 0; i < entry->count; i++) {
			buf_addf(out, i ? ", " : "");
			setting_print_value(out, entry->values[i]);
		}
		buf_addf(out, "]");
	}
	buf_addf(out, "\n");
}

static void print_level(const struct settings *settings, const char *prefix, size_t depth,
			struct buf *out);

/* Prints one component below a prefix with all its children: "name: ..." or, in a list, "- ...". */
static void print_child(const struct settings *settings, const struct setting *entry,
			const char *inner, const char *name, size_t depth, struct buf *out)
{
	int indent = (int)(2 * depth);
	bool item = is_index(name);
	size_t start = out->length;

	if (item && entry->kind == SETTING_SECTION) {
		print_level(settings, inner, depth + 1, out);
		if (out->length > start)
			out->data[start + 2 * depth] = '-';
	} else if (item) {
		buf_addf(out, "%*s-", indent, "");
		print_values(entry, out);
	} else {
		buf_addf(out, "%*s%s:", indent, "", name);
		print_values(entry, out);
		if (entry->kind == SETTING_SECTION)
			print_level(settings, inner, depth + 1, out);
	}
}

/* Prints the entries below `prefix` ("" or "train."), each first component once, in order. */
static void print_level(const struct settings *settings, const char *prefix, size_t depth,
			struct buf *out)
{
	static const struct setting section = { .kind = SETTING_SECTION };
	size_t skip = strlen(prefix), i = 0, left = settings->count;

	if (skip) {
		SCOPED_FREE char *key = xstrndup(prefix, skip - 1);
		const struct setting_extent *all = find_extent(settings, key);

		i = all->first;
		left = all->count - (all->own != 0);
	}
	for (; left > 0 && i < settings->count; i++) {
		const struct setting *entry = &settings->entries[i];
		SCOPED_FREE char *name = NULL, *key = NULL, *inner = NULL;

		if (strncmp(entry->key, prefix, skip) != 0)
			continue;
		left--;
		name = xstrndup(entry->key + skip, strcspn(entry->key + skip, "."));
		key = xasprintf("%s%s", prefix, name);
		inner = xasprintf("%s.", key);
		if (find_extent(settings, key)->first == i) {
			if (strchr(entry->key + skip, '.'))
				entry = &section;
			print_child(settings, entry, inner, name, depth, out);
		}
	}
}

void settings_print(const struct settings *settings, struct buf *out)
{
	print_level(settings, "", 0, out);
}

/* Returns the first known key or section that starts with `skip` bytes of `key` and ends with the
 * components `tail`, or NULL. Caller frees. */
static char *find_nested(const struct settings *known, const char *key, size_t skip,
			 const char *tail)
{
	SCOPED_FREE char *dotted = xasprintf(".%s", tail);

	for (size_t i = 0; i < known->count; i++) {
		const char *other = known->entries[i].key, *at = strstr(other, dotted);

		if (at && strncmp(other, key, skip) == 0 && dotted_starts_with(at, dotted))
			return xstrndup(other, (size_t)(at - other) + strlen(dotted));
	}
	return NULL;
}

/* Returns the known key that `key` most likely stands for, or NULL. Caller frees. */
static char *nearest_key(const struct settings *known, const char *key)
{
	const char *dot = strrchr(key, '.'), *own = dot ? dot + 1 : key, *found;
	char **names = xcalloc(known->count, sizeof(*names)), *near;
	size_t skip = (size_t)(own - key), count = 0;

	for (size_t i = 0; i < known->count; i++) {
		const char *other = known->entries[i].key;

		if (strncmp(other, key, skip) == 0 && other[skip])
			names[count++] = xstrndup(other + skip, strcspn(other + skip, "."));
	}
	found = suggest(own, (const char *const *)names, count);
	for (size_t i = 0; i < count && !found; i++) /* "batch" for "batch_size" */
		if (strncmp(own, names[i], strlen(names[i])) == 0 && own[strlen(names[i])] == '_')
			found = names[i];
	near = find_nested(known, key, 0, key); /* its section is missing: "optimizer.lr" */
	if (!near && found)
		near = xasprintf("%.*s%s", (int)skip, key, found);
	if (!near) /* "train.lr", or any section if its own is unknown: "optim.lr" */
		near = find_nested(known, key, count ? skip : 0, own);
	texts_free(names, count);
	return near;
}

/* A flag needs the whole key. In a file, the key's own section is omitted. */
static const char *as_written(const struct setting *entry, const char *near)
{
	const char *dot = strrchr(entry->key, '.');
	size_t skip = dot && entry->place.file[0] != '-' ? (size_t)(dot + 1 - entry->key) : 0;

	return strncmp(near, entry->key, skip) == 0 ? near + skip : near;
}

/* Lists the known keys of the innermost known section around the entry. */
static void report_unknown_key(const struct setting *entry, const struct settings *known,
			       struct problems *problems)
{
	SCOPED_FREE char *section = xstrdup(entry->key);
	SCOPED_BUF struct buf names = { 0 };
	char *dot;

	do {
		size_t skip;

		dot = strrchr(section, '.');
		skip = dot ? (size_t)(dot + 1 - section) : 0;
		for (size_t i = 0; i < known->count; i++) {
			const char *other = known->entries[i].key;
			SCOPED_FREE char *key = NULL;

			if (strncmp(other, section, skip) != 0)
				continue;
			key = xstrndup(other, skip + strcspn(other + skip, "."));
			if (settings_first(known, key) == &known->entries[i])
				buf_addf(&names, "%s%s", names.length ? ", " : "", key + skip);
		}
		*(dot ? dot : section) = '\0';
	} while (dot && names.length == 0);
	problems_add(problems, entry->place, "unknown key '%s'; valid keys%s%s: %s", entry->key,
		     dot ? " of " : "", section, buf_text(&names));
}

void settings_report_unused(const struct settings *settings, const struct settings *known,
			    struct problems *problems)
{
	const char *reported = NULL;

	for (size_t i = 0; i < settings->count; i++) {
		const struct setting *entry = &settings->entries[i];
		SCOPED_FREE char *near = NULL;

		if (entry->used || (reported && dotted_starts_with(entry->key, reported)))
			continue;
		if (entry->kind == SETTING_SECTION && settings_has(known, entry->key))
			continue;
		reported = entry->key;
		if (settings_has(known, entry->key))
			problems_add(problems, entry->value_location,
				     "'%s' must be a mapping of keys, not a %s", entry->key,
				     entry->kind == SETTING_LIST ? "list" : "value");
		else if ((near = nearest_key(known, entry->key)))
			problems_add(problems, entry->place, "unknown key '%s'; did you mean '%s'?",
				     entry->key, as_written(entry, near));
		else
			report_unknown_key(entry, known, problems);
	}
}

void settings_release(struct settings *settings)
{
	for (size_t i = 0; i < settings->count; i++)
		setting_release(&settings->entries[i]);
	free(settings->entries);
	free(settings->index.slots);
	*settings = (struct settings){ 0 };
}

void problems_add(struct problems *problems, struct location place, const char *format, ...)
{
	char text[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (place.line)
		buf_addf(&problems->text, "%s:%d:%d: %s\n", place.file, place.line, place.column,
			 text);
	else
		buf_addf(&problems->text, "%s: %s\n", place.file, text);
	problems->count++;
}

void problems_add_line(struct problems *problems, const char *line)
{
	buf_addf(&problems->text, "%s\n", line);
	problems->count++;
}

int location_prefix(struct error *err, struct location place)
{
	if (place.line)
		return error_prefix(err, "%s:%d:%d", place.file, place.line, place.column);
	return error_prefix(err, "%s", place.file);
}

int problems_move(struct problems *to, struct problems *found, const char *name, struct error *err)
{
	size_t count = found->count;

	buf_add(&to->text, found->text.data, found->text.length);
	to->count += count;
	problems_release(found);
	if (count == 0)
		return 0;
	return error_set(err, "'%s' has %zu problem%s", name, count, count > 1 ? "s" : "");
}

void problems_release(struct problems *problems)
{
	buf_release(&problems->text);
	problems->count = 0;
}
