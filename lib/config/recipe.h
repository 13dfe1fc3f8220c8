/* Reads a recipe file into settings, without checking their keys or values. */
#ifndef DSTRAIN_LIB_CONFIG_RECIPE_H
#define DSTRAIN_LIB_CONFIG_RECIPE_H

#include <stddef.h>

#include "lib/config/setting.h"

struct error;
struct opt;
struct opt_counts;

/* Reads `path`. Returns -1 if it cannot be read or has syntax errors, which are added to `problems`
 * and counted in `err`. Locations borrow `path`. */
int recipe_load(struct settings *out, const char *path, struct problems *problems,
		struct error *err);
/* Like recipe_load, from memory. `name` is used in locations, and is borrowed. */
int recipe_parse(struct settings *out, const char *text, size_t length, const char *name,
		 struct problems *problems, struct error *err);
/* Sets a key from "train.epochs=2", the form of --set. */
int recipe_set(struct settings *recipe, const char *assignment, struct error *err);

/* Replaces or adds a scalar. Unlike settings_set, never takes the text for a list. */
void recipe_set_text(struct settings *recipe, const char *key, const char *text,
		     struct location place);
/* Replaces the value of an existing key with a list. */
void recipe_replace_counts(struct settings *recipe, const char *key,
			   const struct opt_counts *counts);
/* Returns the value of a key that has exactly one, otherwise `fallback`. Borrowed. */
const char *recipe_value(const struct settings *recipe, const char *key, const char *fallback);
const char *recipe_first(const struct settings *recipe, const char *key); /* NULL: none, or "" */
bool recipe_is(const struct settings *recipe, const char *key, const char *value);
/* Like recipe_value, for a number. */
double recipe_real(const struct settings *recipe, const char *key, double fallback);
/* Returns the row of an option table (may be NULL) that reads `key`, or NULL. */
const struct opt *recipe_option(const struct opt *table, const char *key);

#endif
