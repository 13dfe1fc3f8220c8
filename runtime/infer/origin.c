/* The configuration and tokenizer of a job's pretrained model, read without its training data. */
#include "runtime/infer/origin.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "runtime/data/core/sequence.h"
#include "runtime/data/table/stored.h"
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

int origin_describe(const struct job *job, struct dataset *out, struct error *err)
{
	const struct stored *stored = stored_of(&job->data);
	struct json *config =
		model_folder_json(job->model_params.pretrained_folder, MODEL_FOLDER_CONFIG, err);
	struct sequence_params sequence = { 0 };
	int status;

	if (!config)
		return -1;
	out->vocabulary = json_get_count(config, "vocab_size", 0);
	sequence.length = json_get_count(config, "max_position_embeddings",
					 json_get_count(config, "n_positions", 1024));
	json_free(config);
	status = sequence_name_tokens(origin_tokenizer(job), stored ? stored->schema : NULL, out,
				      err);
	sequence_describe(&sequence, out);
	return status;
}

/* As in Transformers, the generation configuration takes precedence if it exists. */
struct json *origin_end_tokens(const struct job *job, struct error *err)
{
	const char *folder = job->model_params.pretrained_folder;
	char *path = path_join(folder, ORIGIN_GENERATION);
	struct json *config = model_folder_json(
		folder, file_exists(path) ? ORIGIN_GENERATION : MODEL_FOLDER_CONFIG, err);
	const struct json *given = json_get(config, "eos_token_id");
	struct json *list = NULL;

	if (config)
		list = json_list(given) ? json_clone(given) : json_array_new();
	if (given && !json_list(given))
		json_add(list, NULL, json_clone(given));
	json_free(config);
	free(path);
	return list;
}
