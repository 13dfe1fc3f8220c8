/* Reads YAML text into settings, with libyaml. */
#ifndef DSTRAIN_LIB_CONFIG_YAML_H
#define DSTRAIN_LIB_CONFIG_YAML_H

#include <stddef.h>

struct error;
struct problems;
struct settings;

enum {
	YAML_BYTES = 8 << 20, /* larger texts are refused; a run's recipe lists all its shards */
	YAML_DEPTH = 16,
	YAML_KEY_BYTES = 128,
	/* Limits on the result, after aliases are expanded: */
	YAML_KEYS = 10000,
	YAML_VALUE_BYTES = 8 << 20,
};

/*
 * Adds the keys of a mapping to `out`, nested keys as "a.b", each with its position. A list of
 * scalars is one SETTING_LIST; any other list has a key per item: "a.0", "a.1". Aliases are
 * resolved. `name` is used in locations, which borrow it. On errors, adds them to `problems`,
 * counts them in `err` and returns -1.
 */
int yaml_read(struct settings *out, const char *text, size_t length, const char *name,
	      struct problems *problems, struct error *err);

/*
 * Like yaml_read, for files whose keys are user-chosen names. A dot within a key is stored as
 * YAML_DOT (yaml_show_dots restores it in place), and a key without a value is an empty section.
 */
#define YAML_DOT '\x1f'
int yaml_read_names(struct settings *out, const char *text, size_t length, const char *name,
		    struct problems *problems, struct error *err);
char *yaml_show_dots(char *text);

#endif
