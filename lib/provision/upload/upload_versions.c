/* Handles older versions of data files in a host's cache. */
#include "lib/provision/upload/upload_versions.h"

#include <string.h>
#include <sys/utsname.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/system/file.h"

void upload_origin(char origin[DIGEST_HEX], const char *path)
{
	SCOPED_FREE char *absolute = path_absolute(path), *name = NULL;
	struct utsname here;

	uname(&here);
	name = xasprintf("%s:%s", here.nodename, absolute);
	digest_bytes(origin, name, strlen(name));
}

void upload_versions_init(struct upload_versions *versions, const struct provision_files *files)
{
	*versions = (struct upload_versions){ .files = files, .prefixes = json_object_new() };
	pthread_mutex_init(&versions->lock, NULL);
}

/* Hosts usually have the same version, so each prefix is hashed only once. */
static bool is_prefix(struct upload_versions *versions, size_t index, uint64_t bytes,
		      const char *digest)
{
	const struct provision_file *file = &versions->files->entries[1 + index];
	SCOPED_FREE char *key = NULL;
	char prefix[DIGEST_HEX] = "";
	bool equal;

	if (file->content.length || file->pack.count || bytes >= file->bytes)
		return false;
	key = xasprintf("%zu %llu", index, (unsigned long long)bytes);
	pthread_mutex_lock(&versions->lock);
	if (!json_get(versions->prefixes, key)) {
		digest_prefix(prefix, provision_file_source(file), bytes, IGNORE_ERROR);
		json_add_text(versions->prefixes, key, prefix);
	}
	equal = strcmp(json_get_text(versions->prefixes, key), digest) == 0;
	pthread_mutex_unlock(&versions->lock);
	return equal;
}

struct json *upload_versions_update(struct upload_versions *versions, const struct json *reply)
{
	const struct json *found = json_get(reply, "versions");
	struct json *request, *list;

	if (json_size(found) == 0)
		return NULL;
	request = json_object_new();
	list = json_array_new();
	for (size_t i = 0; i < json_size(found); i++) {
		struct json *version = json_clone(json_at(found, i));
		uint64_t file = json_get_count(version, "file", UINT64_MAX);
		uint64_t bytes = json_get_count(version, "bytes", 0);
		uint64_t held = json_count(json_at(json_get(reply, "files"), file), UINT64_MAX);
		const char *digest = json_get_text(version, "digest");

		if (digest && file < versions->files->count - 1) {
			json_add_bool(version, "extend",
				      bytes > held && is_prefix(versions, file, bytes, digest));
			json_add_bool(version, "remove", !provision_is_pinned(digest));
		}
		json_add(list, NULL, version);
	}
	json_add_text(request, "do", "update");
	json_add(request, "versions", list);
	return request;
}

void upload_versions_release(struct upload_versions *versions)
{
	pthread_mutex_destroy(&versions->lock);
	json_free(versions->prefixes);
	*versions = (struct upload_versions){ 0 };
}
