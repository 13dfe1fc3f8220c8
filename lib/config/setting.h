/* Settings of a recipe or hosts file: a flat list of dotted keys, each with its position in the
 * file. */
#ifndef DSTRAIN_LIB_CONFIG_SETTING_H
#define DSTRAIN_LIB_CONFIG_SETTING_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"

struct error;

struct location {
	const char *file; /* borrowed; a flag such as "--set" if not from a file */
	int line, column; /* 1-based; line 0: no position */
};

enum setting_kind {
	SETTING_SCALAR,	 /* values[0] */
	SETTING_LIST,	 /* any number of values */
	SETTING_SECTION, /* has nested keys instead of a value */
};

/* "train.optimizer.lr" = "0.1". A list of mappings flattens to "layers.0.name", "layers.1.name",
 * ... */
struct setting {
	char *key;
	enum setting_kind kind;
	char **values;
	size_t count;
	struct location place, value_location; /* locations of the key and the value */
	bool used;			       /* read by an option table */
	bool boolean, truth; /* opt_read has resolved it as a boolean, with this value */
};

/* A hash table of the keys and of all sections above them. Zeroed is valid, and empty. */
struct setting_index {
	struct setting_extent *slots; /* [capacity] */
	size_t capacity, used;
};

struct settings {
	struct setting *entries;
	size_t count;
	struct setting_index index;
	unsigned version; /* version of the defaults for missing keys; 0: the newest */
};

/* All problems of a file are collected and shown together. */
struct problems {
	struct buf text; /* one line each: "recipe.yaml:12:3: unknown key 'sycn'" */
	size_t count;
};

/* Returns the new entry, without values. `key` is copied. */
struct setting *settings_add(struct settings *settings, const char *key, enum setting_kind kind,
			     struct location place);
void setting_add_value(struct setting *setting, const char *value, size_t length);
/* Copies `from`, with its values and locations, under `key`. The copy is not marked as used. */
struct setting *settings_copy(struct settings *settings, const char *key,
			      const struct setting *from);
struct settings settings_clone(const struct settings *from); /* copies all entries */
struct setting *settings_find(const struct settings *settings, const char *key); /* may be NULL */
/* Returns the entry `key`, or the first entry nested in it, or NULL. */
const struct setting *settings_first(const struct settings *settings, const char *key);
/* Changes the key of an entry. */
void setting_rename(struct settings *settings, struct setting *setting, const char *key);
/* True if there is an entry `key` or one below it. */
bool settings_has(const struct settings *settings, const char *key);
/* Replaces or adds a scalar, or a list written "[a, b]". */
void settings_set(struct settings *settings, const char *key, const char *text,
		  struct location place);
void setting_replace(struct setting *setting, const char *text); /* likewise, in its position */
/* Drops an entry and all below it ("train" drops "train.epochs" too). */
void settings_remove(struct settings *settings, const char *key);
/* As YAML text, in the order of the entries, nested; "a.0", "a.1", ... are the items of a list. */
void settings_print(const struct settings *settings, struct buf *out);
void setting_quote(struct buf *out, const char *text);	      /* one value, in double quotes */
void setting_print_value(struct buf *out, const char *value); /* quoted only if necessary */
/* True for UTF-8 without control characters except line ends and tabs: safe on a terminal, and
 * readable again after quoting. */
bool setting_is_text(const char *text);
/* Adds a problem for each entry that no table has read. `known` holds all valid keys. */
void settings_report_unused(const struct settings *settings, const struct settings *known,
			    struct problems *problems);
void settings_release(struct settings *settings);

void problems_add(struct problems *problems, struct location place, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void problems_add_line(struct problems *problems, const char *line); /* includes its location */
/* Prefixes a message with a location. Always returns -1. */
int location_prefix(struct error *err, struct location place);
/* Moves the problems of the file `name` to `to`. Returns -1 with their number in err, 0 if none. */
int problems_move(struct problems *to, struct problems *found, const char *name, struct error *err);
void problems_release(struct problems *problems);

#endif
