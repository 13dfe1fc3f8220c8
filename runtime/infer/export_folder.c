/* Exports a fine-tuned model as a folder for Hugging Face Transformers or peft. */
#include "runtime/infer/export_folder.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/text/chat_template.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/tokenizer.h"
#include "runtime/infer/origin.h"
#include "runtime/infer/staging.h"
#include "runtime/job/job.h"
#include "runtime/job/job_lora.h"

#define ADAPTER_WEIGHTS "adapter_model.safetensors"
#define ADAPTER_CONFIG	"adapter_config.json"

enum { WRITTEN = 4, LONGEST_COPY = 1 << 30 };

/* All files of an export. Those after the first WRITTEN are copied if the base has them. */
static const char *const names[] = {
	MODEL_FOLDER_WEIGHTS,
	MODEL_FOLDER_CONFIG,
	ADAPTER_WEIGHTS,
	ADAPTER_CONFIG,
	ORIGIN_GENERATION,
	MODEL_FOLDER_TOKENIZER,
	ORIGIN_TEMPLATE,
	"tokenizer_config.json",
	"special_tokens_map.json",
	"added_tokens.json",
	"vocab.json",
	"merges.txt",
	"tokenizer.model",
	NULL,
};

/* Zeroed is valid. */
struct export
{
	const struct job *job;
	enum tuned_dtype dtype;
	struct json *config; /* of the base */
	struct tuned tuned;
	struct staging staging;
};

#define CONFIG "tokenizer_config.json"
#define MAP    "special_tokens_map.json"

enum { CONFIG_BYTES = 16 << 20 };

/* Returns an empty object for a missing file, and NULL on error. Only json_line_parse accepts the
 * 1e30 or Infinity that stands for no limit. Such limits are the default, and are removed. */
static struct json *read_config(const char *folder, const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(folder, name);
	SCOPED_JSON struct json *texts = NULL;
	SCOPED_BUF struct buf text = { 0 };
	struct json *config;

	if (!file_exists(path))
		return json_object_new();
	if (file_read(&text, path, CONFIG_BYTES, err) < 0 ||
	    !(texts = json_line_parse(buf_text(&text), text.length, err)))
		return NULL;
	config = json_clone(texts);
	for (const char *key = NULL; (key = json_next_key(texts, key));) {
		uint64_t count;

		if (units_count(&count, json_get_text_or(texts, key, ""), IGNORE_ERROR) == 0 &&
		    count <= UINT32_MAX)
			json_add_count(config, key, count);
		else if (strcmp(key, "model_max_length") == 0)
			json_remove(config, key);
	}
	return config;
}

static int save_json(const char *folder, const char *name, const struct json *json,
		     struct error *err)
{
	SCOPED_FREE char *path = path_join(folder, name);
	SCOPED_BUF struct buf text = { 0 };

	if (json_text(json))
		buf_addf(&text, "%s", json_text(json));
	else
		json_print(json, 2, &text);
	return file_save(path, buf_text(&text), text.length, err);
}

/* Transformers' classes for particular models replace steps of tokenizer.json, and it prefers the
 * configuration's added tokens to those of that file. */
static int follow_file(struct json *config, const char *folder, struct error *err)
{
	SCOPED_JSON struct json *file = model_folder_json(folder, MODEL_FOLDER_TOKENIZER, err);
	const struct json *added = json_get(file, "added_tokens");
	struct json *listed = json_add_object(config, "added_tokens_decoder");
	struct json *inputs = json_add_array(config, "model_input_names");

	json_add_text(config, "tokenizer_class", "PreTrainedTokenizerFast");
	json_remove(config, "auto_map");
	json_add_text(inputs, NULL, "input_ids"); /* Transformers 4 would add token_type_ids */
	json_add_text(inputs, NULL, "attention_mask");
	for (size_t i = 0; i < json_size(added); i++) {
		struct json *token = json_clone(json_at(added, i));
		SCOPED_FREE char *id = xasprintf("%llu", json_get_count(token, "id", 0));

		json_remove(token, "id");
		json_add(listed, id, token);
	}
	return file ? 0 : -1;
}

/* Returns the tokenizer's end token `own`, which may be NULL, unless no answer ends with it. */
static const char *choose_end(const struct tokenizer *tokenizer, const struct json *ends,
			      const char *own)
{
	for (size_t i = 0; own && i < json_size(ends); i++)
		if (strcmp(tokenizer_word(tokenizer, json_count(json_at(ends, i), 0)), own) == 0)
			return own;
	return json_size(ends) ? tokenizer_word(tokenizer, json_count(json_at(ends, 0), 0)) : own;
}

/* If the end token changes, a template that uses it must keep the `replaced` one. */
static void add_template(struct json *to, const char *key, const char *source, const char *replaced)
{
	SCOPED_BUF struct buf text = { 0 };

	if (replaced && strstr(source, "eos_token")) {
		buf_addf(&text, "{%% set eos_token = ");
		json_print_text(replaced, &text);
		buf_addf(&text, " %%}\n");
	}
	buf_addf(&text, "%s", source);
	json_add_text(to, key, buf_text(&text));
}

/* The template's own file would hide a second template, for tools, in the configuration. */
static int add_templates(struct json *config, const char *folder, const struct json *sources,
			 const char *replaced, struct error *err)
{
	struct json *list;

	if (!json_get(sources, "default"))
		return 0;
	if (json_size(sources) == 1) {
		add_template(config, "chat_template", json_get_text(sources, "default"), replaced);
		return save_json(folder, ORIGIN_TEMPLATE, json_get(config, "chat_template"), err);
	}
	list = json_add_array(config, "chat_template");
	for (const char *name = NULL; (name = json_next_key(sources, name));) {
		struct json *named = json_add_object(list, NULL);

		json_add_text(named, "name", name);
		add_template(named, "template", json_get_text(sources, name), replaced);
	}
	return 0;
}

static int rewrite(const char *folder, const struct job *job, const struct tokenizer *tokenizer,
		   const struct chat_template *template, struct error *err)
{
	SCOPED_JSON struct json *config = read_config(folder, CONFIG, err);
	SCOPED_JSON struct json *map = config ? read_config(folder, MAP, err) : NULL;
	const char *named = chat_template_token(template, "eos_token");
	const char *own = named ? named : tokenizer_end_of_text(tokenizer);
	const char *end = choose_end(tokenizer, origin_trained_ends(job), own);

	if (!map || follow_file(config, folder, err) < 0 ||
	    add_templates(config, folder, chat_template_sources(template),
			  end == own ? NULL
			  : own	     ? own
				     : "",
			  err) < 0)
		return -1;
	if (end)
		json_add_text(config, "eos_token", end);
	if (end && json_get(map, "eos_token")) {
		json_add_text(map, "eos_token", end);
		if (save_json(folder, MAP, map, err) < 0)
			return -1;
	}
	return save_json(folder, CONFIG, config, err);
}

/* Makes the files that have been copied to `folder` agree with the tokens, the chat template and
 * the end token that were trained. Transformers, llama.cpp and Ollama read these from different
 * files. */
static int export_tokenizer(const char *folder, const struct job *job, struct error *err)
{
	SCOPED_FREE char *path = path_join(folder, MODEL_FOLDER_TOKENIZER);
	struct chat_template *template;
	struct tokenizer *tokenizer;
	int status;

	if (!file_exists(path))
		return 0;
	template = chat_template_open(path, chat_template_path(&job->data), err);
	tokenizer = template ? tokenizer_read(path, err) : NULL;
	status = tokenizer ? rewrite(folder, job, tokenizer, template, err) : -1;
	tokenizer_free(tokenizer);
	chat_template_close(template);
	return status;
}

/* The tokenizer is the one that the run was trained with. */
static int copy(const struct export *export, const char *name, struct error *err)
{
	const struct job *job = export->job;
	SCOPED_FREE char *folder = strcmp(name, ORIGIN_GENERATION) == 0
					   ? xstrdup(job->model_params.pretrained_folder)
					   : origin_tokenizer_folder(job);
	SCOPED_FREE char *path = path_join(folder, name);
	SCOPED_FREE char *target = path_join(export->staging.path, name);
	const char *own = strcmp(name, MODEL_FOLDER_TOKENIZER) == 0 ? origin_tokenizer(job) : NULL;
	SCOPED_BUF struct buf bytes = { 0 };

	if (!own && !file_exists(path))
		return 0;
	if (model_folder_read(&bytes, own ? own : path, LONGEST_COPY, err) < 0)
		return -1;
	return file_save(target, bytes.data, bytes.length, err);
}

/* Extends the configurations that would not stop at the end of an answer. */
static int add_end_tokens(const struct export *export, bool adapters, struct error *err)
{
	size_t added = 0;
	SCOPED_JSON struct json *config = origin_generation(export->job, &added, err);
	int status = config ? 0 : -1;

	if (config && json_size(origin_trained_ends(export->job))) {
		SCOPED_JSON struct json *model = json_clone(export->config);

		if (origin_add_ends(model, json_get(config, "eos_token_id")))
			json_copy_member(export->config, model, "eos_token_id");
	}
	if (added)
		status = save_json(export->staging.path, ORIGIN_GENERATION, config, err);
	if (added && adapters)
		log_warn("the pretrained model does not stop at the end token of the trained "
			 "answers, "
			 "and peft ignores the adapter's " ORIGIN_GENERATION "; pass its "
			 "eos_token_id to generate()");
	return status;
}

/* Transformers 4.56 renamed torch_dtype to dtype, and still reads both. */
static int write_model(struct export *export, struct error *err)
{
	SCOPED_FREE char *path = path_join(export->staging.path, MODEL_FOLDER_WEIGHTS);
	int status = tuned_write_model(&export->tuned, export->dtype, path, err);
	bool renamed = json_get(export->config, "dtype");

	if (renamed)
		json_add_text(export->config, "dtype", tuned_dtypes[export->dtype]);
	if (!renamed || json_get(export->config, "torch_dtype"))
		json_add_text(export->config, "torch_dtype", tuned_dtypes[export->dtype]);
	return status < 0
		       ? -1
		       : save_json(export->staging.path, MODEL_FOLDER_CONFIG, export->config, err);
}

/* peft applies a plain list to the embedding, and to a head that is tied to it. */
static void add_token_indices(struct json *config, const struct tuned *tuned)
{
	const struct model_lora *lora = &tuned->lora;
	struct json *modules;

	if (!tuned_has_head_rows(tuned)) {
		json_add_counts(config, "trainable_token_indices", lora->tokens, lora->token_count);
		return;
	}
	modules = json_add_object(config, "trainable_token_indices");
	json_add_counts(modules, "embed_tokens", lora->tokens, lora->token_count);
	json_add_counts(modules, "lm_head", lora->tokens, lora->token_count);
}

static struct json *adapter_config(const struct export *export)
{
	const struct model_params *model = &export->job->model_params;
	struct json *config = json_object_new();
	SCOPED(opt_texts_release) struct opt_texts targets = { 0 };

	tuned_targets(&export->tuned, &targets);
	json_add_text(config, "peft_type", "LORA");
	json_add_text(config, "task_type", "CAUSAL_LM");
	json_add_text(config, "base_model_name_or_path",
		      model->pretrained_commit ? model->pretrained : model->pretrained_folder);
	json_add_text(config, "revision", model->pretrained_commit);
	json_add_count(config, "r", export->tuned.lora.rank);
	json_add_real(config, "lora_alpha", export->tuned.lora.alpha);
	json_add_real(config, "lora_dropout", 0);
	json_add_texts(config, "target_modules", targets.values, targets.count);
	json_add_bool(config, "fan_in_fan_out", export->tuned.gpt2);
	json_add_text(config, "bias", "none");
	json_add_bool(config, "inference_mode", true);
	if (export->tuned.lora.token_count)
		add_token_indices(config, &export->tuned);
	return config;
}

static int write_adapters(struct export *export, struct error *err)
{
	SCOPED_FREE char *path = path_join(export->staging.path, ADAPTER_WEIGHTS);
	SCOPED_JSON struct json *config = adapter_config(export);

	if (tuned_write_adapters(&export->tuned, export->dtype, path, err) < 0)
		return -1;
	return save_json(export->staging.path, ADAPTER_CONFIG, config, err);
}

static int check_request(const struct export_folder *folder, const struct job *job, bool has_lora,
			 struct error *err)
{
	if (!job->model_params.pretrained)
		return error_set(err, "this format needs a run with model.pretrained; to export "
				      "the weights, omit --format and pass -o model.safetensors");
	if (folder->adapters && !has_lora)
		return error_set(err, "this run has no adapters, because it was trained without "
				      "model.lora; use --format transformers");
	if (job->private_file)
		return error_set(err, "a model with private layers (sync.only) cannot be exported "
				      "as a folder");
	if (folder_same_file(folder->path, job->model_params.pretrained_folder))
		return error_set(err, "'%s' is the run's pretrained model; pass a new folder to -o",
				 folder->path);
	return 0;
}

static int open_sources(struct export *export, const char *model, struct error *err)
{
	export->config = model_folder_json(export->job->model_params.pretrained_folder,
					   MODEL_FOLDER_CONFIG, err);
	if (!export->config)
		return -1;
	export->tuned.gpt2 = json_has_text(export->config, "model_type", "gpt2");
	return tuned_open(&export->tuned, &export->job->model_params.pretrained_weights, model,
			  err);
}

int export_folder(const struct export_folder *folder, const struct job *job, const char *model,
		  struct error *err)
{
	struct export export = { .job = job, .dtype = folder->dtype, .tuned.lora = job_lora(job) };
	int status = 0;

	if (check_request(folder, job, export.tuned.lora.rank > 0, err) < 0 ||
	    open_sources(&export, model, err) < 0 ||
	    staging_begin(&export.staging, folder->path, names, err) < 0)
		status = -1;
	for (size_t i = WRITTEN; names[i] && status == 0; i++)
		status = copy(&export, names[i], err);
	if (status == 0)
		status = export_tokenizer(export.staging.path, job, err);
	if (status == 0)
		status = add_end_tokens(&export, folder->adapters, err);
	if (status == 0)
		status = (folder->adapters ? write_adapters : write_model)(&export, err);
	if (status == 0)
		status = staging_commit(&export.staging, err);
	staging_release(&export.staging);
	tuned_release(&export.tuned);
	json_free(export.config);
	return status;
}
