/* Archive format for uploading a directory. */
#include "lib/protocol/snapshot.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/wire.h"

void snapshot_put(struct buf *part, const struct snapshot_entry *entry)
{
	wire_put_u8(part, (uint8_t)entry->kind);
	wire_put_text(part, entry->name);
	wire_put_bytes(part, entry->bytes, entry->length);
}

/* True unless the name leaves the directory. */
static bool is_inside(const char *name)
{
	bool inside = name[0] && name[0] != '/';

	for (; inside && name; name = strchr(name, '/')) {
		name += *name == '/';
		inside = strncmp(name, "..", 2) != 0 || (name[2] && name[2] != '/');
	}
	return inside;
}

int snapshot_next(struct wire *part, struct snapshot_entry *entry, struct error *err)
{
	if (part->left == 0 && !part->failed)
		return 0;
	entry->kind = wire_get_u8(part);
	entry->name = wire_get_text(part);
	entry->bytes = wire_get_bytes(part, &entry->length);
	if (!part->failed && entry->kind < SNAPSHOT_KINDS && is_inside(entry->name))
		return 1;
	free(entry->name);
	return error_set(err, "malformed code snapshot (protocol error)");
}

static bool has_suffix(const char *name, const char *const *suffixes)
{
	const char *dot = strrchr(name, '.');

	for (; dot && *suffixes; suffixes++)
		if (strcmp(dot + 1, *suffixes) == 0)
			return true;
	return false;
}

bool snapshot_is_source(const char *name)
{
	static const char *const suffixes[] = { "py",  "sh", "bash", "zsh", "R", "jl",
						"lua", "pl", "rb",   "js",  NULL };

	return has_suffix(name, suffixes);
}

/* JSON files in subdirectories are usually data or results. */
bool snapshot_is_config(const char *name)
{
	static const char *const suffixes[] = { "yaml", "yml", "toml",	  "ini", "cfg",
						"conf", "gin", "jsonnet", NULL };
	static const char *const json[] = { "json", NULL };

	return has_suffix(name, suffixes) ||
	       (has_suffix(name, json) && (!strchr(name, '/') || strstr(name, "conf")));
}

const char *snapshot_name(const char *directory, const char *path)
{
	size_t length = strlen(directory);

	if (strncmp(path, directory, length) == 0 && path[length] == '/')
		path += length + 1;
	while (strncmp(path, "./", 2) == 0)
		path += 2;
	return is_inside(path) ? path : NULL;
}
