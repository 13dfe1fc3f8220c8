/* Archive format for uploading a directory. */
#include "lib/protocol/snapshot.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/wire.h"

void snapshot_put_head(struct buf *part, const struct snapshot_entry *entry)
{
	wire_put_u8(part, (uint8_t)entry->kind);
	wire_put_text(part, entry->name);
	wire_put_u32(part, (uint32_t)entry->length);
}

void snapshot_put(struct buf *part, const struct snapshot_entry *entry)
{
	snapshot_put_head(part, entry);
	buf_add(part, entry->bytes, entry->length);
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

int snapshot_next(struct wire *part, struct snapshot_entry *entry, bool has_bytes,
		  struct error *err)
{
	if (part->left == 0 && !part->failed)
		return 0;
	entry->kind = wire_get_u8(part);
	entry->name = wire_get_text(part);
	entry->length = has_bytes ? 0 : wire_get_u32(part);
	entry->bytes = has_bytes ? wire_get_bytes(part, &entry->length) : NULL;
	if (!part->failed && entry->kind < SNAPSHOT_KINDS && is_inside(entry->name))
		return 1;
	free(entry->name);
	return error_set(err, "malformed code snapshot (protocol error)");
}

/* The time is even, because some file systems count in steps of 2 seconds. */
time_t snapshot_time(const char *digest)
{
	const time_t year_2000 = 946684800;
	unsigned first = 0;

	sscanf(digest, "%7x", &first);
	return year_2000 + 2 * (time_t)first;
}

void snapshot_put_path(struct buf *paths, const char *path, const char *name, bool fallback)
{
	buf_add(paths, fallback ? "?" : "=", 1);
	buf_add(paths, path, strlen(path) + 1);
	buf_add(paths, name, strlen(name) + 1);
}

char *snapshot_map_path(const struct buf *paths, const char *text, const char **rest)
{
	const char *end = buf_text(paths) + paths->length, *found = NULL, *name;
	size_t longest = 0;

	for (const char *at = buf_text(paths); at < end; at = name + strlen(name) + 1) {
		size_t length = strlen(at + 1);

		name = at + length + 2;
		if (name >= end)
			break;
		if (length > longest && strncmp(text, at + 1, length) == 0 &&
		    strchr(rest ? "/,:;]}) \t\n'\"" : "/", text[length]) &&
		    (*at == '=' || (rest && access(at + 1, F_OK) < 0))) {
			longest = length;
			found = name;
		}
	}
	if (!found)
		return NULL;
	if (rest)
		*rest = text + longest;
	else if (!*found && text[longest])
		longest++;
	return xasprintf("%s%s", found, rest ? "" : text + longest);
}

bool snapshot_is_source(const char *name)
{
	static const char *const patterns[] = { "*.py",	 "*.sh", "*.bash", "*.zsh", "*.R", "*.jl",
						"*.lua", "*.pl", "*.rb",   "*.js",  NULL };

	return path_matches(name, patterns, 0);
}

/* JSON files in subdirectories are usually data or results. */
bool snapshot_is_config(const char *name)
{
	static const char *const patterns[] = { "*.yaml", "*.yml", "*.toml",	"*.ini", "*.cfg",
						"*.conf", "*.gin", "*.jsonnet", NULL };

	return path_matches(name, patterns, 0) ||
	       (path_has_suffix(name, ".json") && (!strchr(name, '/') || strstr(name, "conf")));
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
