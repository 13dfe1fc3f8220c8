/* The configuration and tokenizer of a job's pretrained model, read without its training data. */
#include "runtime/infer/origin.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/sequence.h"
#include "runtime/job/job.h"

const char *origin_tokenizer(const struct job *job)
{
	for (const struct opt *row = job->data.entry->options; row->key; row++) {
		size_t count;
		char **paths = opt_files(row, job->data.params, &count);

		if (paths && strcmp(row->key, "tokenizer") == 0)
			return paths[0];
	}
	return NULL;
}

char *origin_tokenizer_folder(const struct job *job)
{
	const char *tokenizer = origin_tokenizer(job), *base = job->model_params.pretrained_folder;
	const char *slash = tokenizer ? strrchr(tokenizer, '/') : NULL;
	char *own = slash ? xstrndup(tokenizer, (size_t)(slash - tokenizer)) : xstrdup(".");

	if (tokenizer && (model_folder_has(own, "tokenizer_config.json") ||
			  model_folder_has(own, ORIGIN_TEMPLATE)))
		return own;
	free(own);
	return base ? xstrdup(base) : NULL;
}

static void add_file(struct opt_texts *paths, const char *folder, const char *name)
{
	SCOPED_FREE char *path = folder ? path_join(folder, name) : NULL;

	if (path && file_exists(path))
		opt_texts_add(paths, path);
}

void origin_metadata(const struct job *job, struct opt_texts *paths)
{
	SCOPED_FREE char *folder = NULL;

	if (!job->model_params.pretrained && !chat_is_format(&job->data))
		return;
	folder = origin_tokenizer_folder(job);
	add_file(paths, job->model_params.pretrained_folder, MODEL_FOLDER_CONFIG);
	add_file(paths, job->model_params.pretrained_folder, ORIGIN_GENERATION);
	add_file(paths, folder, "tokenizer_config.json");
	add_file(paths, folder, "special_tokens_map.json");
	if (!chat_template_path(&job->data))
		add_file(paths, folder, ORIGIN_TEMPLATE);
}

int origin_describe(const struct job *job, struct dataset *out, struct error *err)
{
	const struct stored_schema *stored = stored_of(&job->data);
	SCOPED_JSON struct json *config =
		model_folder_json(job->model_params.pretrained_folder, MODEL_FOLDER_CONFIG, err);
	struct sequence_params sequence = { 0 };
	int status;

	if (!config)
		return -1;
	out->vocabulary = json_get_count(config, "vocab_size", 0);
	sequence.length = json_get_count(config, "max_position_embeddings",
					 json_get_count(config, "n_positions", 1024));
	status = sequence_name_tokens(origin_tokenizer(job), stored ? stored->schema : NULL, out,
				      err);
	sequence_describe(&sequence, out);
	return status;
}

/* As in Transformers, config.json supplies the tokens if there is no generation configuration. */
static struct json *read_generation(const char *folder, struct error *err)
{
	static const char *const keys[] = { "bos_token_id", "eos_token_id", "pad_token_id" };
	SCOPED_JSON struct json *config = NULL;
	struct json *generation;

	if (model_folder_has(folder, ORIGIN_GENERATION))
		return model_folder_json(folder, ORIGIN_GENERATION, err);
	config = model_folder_json(folder, MODEL_FOLDER_CONFIG, err);
	generation = config ? json_object_new() : NULL;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		json_copy_member(generation, config, keys[i]);
	return generation;
}

/* Returns true if `token` is a number that the list did not have. */
static bool add_token(struct json *list, const struct json *token)
{
	uint64_t id = json_count(token, UINT64_MAX);

	for (size_t i = 0; i < json_size(list); i++)
		if (json_count(json_at(list, i), UINT64_MAX) == id)
			return false;
	if (id != UINT64_MAX)
		json_add_count(list, NULL, id);
	return id != UINT64_MAX;
}

const struct json *origin_trained_ends(const struct job *job)
{
	const struct stored_schema *stored = stored_of(&job->data);

	return json_get(stored ? stored->schema : NULL, CHAT_END_TOKENS);
}

size_t origin_add_ends(struct json *config, const struct json *ends)
{
	const struct json *given = json_get(config, "eos_token_id");
	struct json *list = json_list(given) ? json_clone(given) : json_array_new();
	size_t added = 0;

	add_token(list, given);
	for (size_t i = 0; i < json_size(ends); i++)
		added += add_token(list, json_at(ends, i));
	json_add(config, "eos_token_id", list);
	return added;
}

struct json *origin_generation(const struct job *job, size_t *added, struct error *err)
{
	struct json *config = read_generation(job->model_params.pretrained_folder, err);

	if (config)
		*added = origin_add_ends(config, origin_trained_ends(job));
	return config;
}
