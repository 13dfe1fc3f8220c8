/* Finds the weight files in the folder of a model. */
#include "lib/hub/model_folder.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/words.h"
#include "lib/system/file.h"

enum { JSON_BYTES = 64 << 20 };

bool model_folder_has(const char *folder, const char *name)
{
	SCOPED_FREE char *path = path_join(folder, name);

	return file_exists(path);
}

int model_folder_read(struct buf *out, const char *path, size_t limit, struct error *err)
{
	static const char mark[] = "\xef\xbb\xbf";

	if (file_read(out, path, limit, err) < 0)
		return -1;
	if (strncmp(buf_text(out), mark, strlen(mark)) == 0)
		buf_consume(out, strlen(mark));
	return 0;
}

struct json *model_folder_json(const char *folder, const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(folder, name);
	SCOPED_BUF struct buf text = { 0 };
	struct json *json = NULL;

	if (model_folder_read(&text, path, JSON_BYTES, err) == 0 &&
	    !(json = json_parse(buf_text(&text), text.length, err)))
		error_prefix(err, "'%s'", path);
	return json;
}

/* An index is untrusted: its names become paths and parts of URLs. */
static bool is_shard_name(const char *name)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
	const char *extension = strrchr(name, '.');

	return name[0] != '.' && !name[strspn(name, allowed)] && extension &&
	       strcmp(extension, ".safetensors") == 0;
}

static int list_shards(struct opt_texts *names, const struct json *map, struct error *err)
{
	for (const char *key = NULL; (key = json_next_key(map, key));) {
		const char *name = json_get_text(map, key);

		if (!name || !is_shard_name(name))
			return error_set(err,
					 "the shard '%s' is not the name of a .safetensors file in "
					 "the same folder",
					 name ? name : "");
		if (!opt_texts_contain(names, name))
			opt_texts_add(names, name);
	}
	if (names->count == 0)
		return error_set(err, "'weight_map' is missing or empty");
	qsort(names->values, names->count, sizeof(*names->values), words_compare);
	return 0;
}

int model_folder_shards(struct opt_texts *names, const char *folder, struct error *err)
{
	SCOPED_JSON struct json *index = model_folder_json(folder, MODEL_FOLDER_INDEX, err);

	*names = (struct opt_texts){ 0 };
	if (!index)
		return -1;
	if (list_shards(names, json_get(index, "weight_map"), err) == 0)
		return 0;
	opt_texts_release(names);
	return error_prefix(err, "'%s/%s'", folder, MODEL_FOLDER_INDEX);
}

int model_folder_weights(struct opt_texts *paths, const char *folder, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts names = { 0 };
	int status = 0;

	*paths = (struct opt_texts){ 0 };
	if (model_folder_has(folder, MODEL_FOLDER_WEIGHTS))
		opt_texts_add(&names, MODEL_FOLDER_WEIGHTS);
	else if (model_folder_has(folder, MODEL_FOLDER_INDEX))
		status = model_folder_shards(&names, folder, err);
	else
		status = error_set(err, "'%s' has neither %s nor %s; %s", folder,
				   MODEL_FOLDER_WEIGHTS, MODEL_FOLDER_INDEX, MODEL_FOLDER_CONVERT);
	for (size_t i = 0; i < names.count && status == 0; i++) {
		SCOPED_FREE char *path = path_join(folder, names.values[i]);
		uint64_t bytes;

		status = file_size(&bytes, path, err);
		opt_texts_add(paths, path);
	}
	if (status < 0)
		opt_texts_release(paths);
	return status;
}
