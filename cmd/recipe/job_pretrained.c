/* Expands model.pretrained. The recipe is then complete, so that hosts need only the weights and
 * the tokenizer. */
#include "cmd/recipe/job_pretrained.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/job_paths.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/hub/hub.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/job/job_read.h"
#include "runtime/model/presets/gpt2_config.h"
#include "runtime/model/presets/llama_config.h"

enum { DEFAULT_CONTEXT = 1024 };

static const struct location derived = { .file = "model.pretrained" };

static void set_count(struct settings *settings, const char *key, unsigned long long count)
{
	recipe_set_text(settings, key, units_format("%llu", count).text, derived);
}

static int translate(struct settings *out, const struct json *config, struct error *err)
{
	const char *type = json_get_text(config, "model_type");
	const struct json *quantisation = json_get(config, "quantization_config");

	if (quantisation && !json_unset(quantisation))
		return error_set(err, "quantised models (quantization_config) are not supported");
	if (strcmp(type, "gpt2") == 0)
		return gpt2_config_read(config, out, derived, err);
	if (!llama_config_supports(type))
		return error_set(
			err,
			"model_type '%s' is not supported, only gpt2, llama, mistral, qwen2, "
			"qwen3, smollm3, granite and gemma3_text",
			type);
	if (llama_config_read(config, out, derived, err) < 0)
		return -1;
	set_count(out, "data.vocabulary", json_get_count(config, "vocab_size", 0));
	return 0;
}

/* Adds the settings that config.json determines to `out`, and sets the default context length. */
static int read_config(struct settings *out, size_t *context, const char *folder, struct error *err)
{
	SCOPED_JSON struct json *config = model_folder_json(folder, MODEL_FOLDER_CONFIG, err);
	struct error why;

	*context =
		json_get_count(config, "n_positions",
			       json_get_count(config, "max_position_embeddings", DEFAULT_CONTEXT));
	*context = *context < DEFAULT_CONTEXT ? *context : DEFAULT_CONTEXT;
	if (!config)
		return -1;
	if (!json_get_text(config, "model_type"))
		return error_set(err, "'%s/%s': model_type is missing", folder,
				 MODEL_FOLDER_CONFIG);
	if (translate(out, config, &why) == 0)
		return 0;
	error_as(err, ERROR_UNSUPPORTED, "%s", why.text);
	return error_prefix(err, "'%s/%s'", folder, MODEL_FOLDER_CONFIG);
}

static int check_config(const char *folder, struct error *err)
{
	SCOPED(settings_release) struct settings unused = { 0 };
	size_t context;

	return read_config(&unused, &context, folder, err);
}

static bool same_value(const char *a, const char *b)
{
	double x, y;
	bool p, q;

	return strcmp(a, b) == 0 ||
	       (units_real(&x, a, IGNORE_ERROR) == 0 && units_real(&y, b, IGNORE_ERROR) == 0 &&
		x == y) ||
	       (opt_bool(a, &p, IGNORE_ERROR) == 0 && opt_bool(b, &q, IGNORE_ERROR) == 0 && p == q);
}

static const char *print_values(const struct setting *setting, struct buf *out)
{
	for (size_t i = 0; i < setting->count; i++)
		buf_addf(out, "%s%s", i ? ", " : "", setting->values[i]);
	return buf_text(out);
}

/* A recipe may repeat the configuration, as that of a run does, but not contradict it. */
static int merge_config(struct settings *given, const struct settings *config, struct error *err)
{
	for (size_t i = 0; i < config->count; i++) {
		const struct setting *wanted = &config->entries[i];
		const struct setting *own = settings_find(given, wanted->key);
		SCOPED_BUF struct buf value = { 0 }, required = { 0 };

		if (wanted->kind == SETTING_SECTION)
			continue;
		if (!own)
			settings_copy(given, wanted->key, wanted);
		else if (!same_value(print_values(own, &value), print_values(wanted, &required)))
			return error_set(
				err, "%s is '%s' in the recipe, but the model's %s requires '%s'",
				wanted->key, buf_text(&value), MODEL_FOLDER_CONFIG,
				buf_text(&required));
	}
	return 0;
}

/* Keeps a tokenizer that the user has chosen. Token files need none. */
static int set_tokenizer(struct settings *given, const char *folder, struct error *err)
{
	const char *name = recipe_first(given, "data.format"),
		   *own = recipe_first(given, "data.tokenizer");
	const char *previous = recipe_first(given, "model.pretrained_folder");
	const struct entry *format = name ? registry_find(&data_formats, name) : NULL;
	SCOPED_FREE char *path = path_join(folder, MODEL_FOLDER_TOKENIZER);
	SCOPED_FREE char *replaced =
		path_join(previous ? previous : folder, MODEL_FOLDER_TOKENIZER);
	bool wanted = format && (!own || strcmp(own, replaced) == 0);

	if (format && !recipe_option(format->options, "tokenizer"))
		return error_set(err,
				 "a language model cannot be trained on data.format '%s'; use "
				 "chat, text or tokens",
				 name);
	if (wanted && file_exists(path))
		recipe_set_text(given, "data.tokenizer", path, derived);
	else if (wanted && strcmp(name, "tokens") != 0)
		return error_set(
			err, "'%s' does not exist; name the model's tokenizer with data.tokenizer",
			path);
	return 0;
}

static int set_files(struct settings *given, const struct hub_model *model, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts paths = { 0 };
	struct setting *weights;

	if (model_folder_weights(&paths, model->folder, err) < 0)
		return -1;
	recipe_set_text(given, "model.pretrained_folder", model->folder, derived);
	if (!same_value(model->commit, recipe_value(given, "model.pretrained_commit", "")))
		recipe_set_text(given, "model.pretrained_commit", model->commit, derived);
	settings_remove(given, "model.pretrained_weights");
	weights = settings_add(given, "model.pretrained_weights", SETTING_LIST, derived);
	for (size_t i = 0; i < paths.count; i++)
		setting_add_value(weights, paths.values[i], strlen(paths.values[i]));
	return 0;
}

static int describe_model(struct settings *given, const struct hub_model *model, struct error *err)
{
	SCOPED(settings_release) struct settings config = { 0 };
	size_t context;

	if (read_config(&config, &context, model->folder, err) < 0 ||
	    merge_config(given, &config, err) < 0 || set_tokenizer(given, model->folder, err) < 0 ||
	    set_files(given, model, err) < 0)
		return -1;
	if (!settings_has(given, "data.context"))
		set_count(given, "data.context", context);
	return 0;
}

/* A run keeps its folder while that is complete, whatever the working directory and the caches
 * contain now. */
static bool find_recorded(struct hub_model *out, const struct job_load *load)
{
	const char *folder = recipe_first(&load->given, "model.pretrained_folder");
	const char *commit = recipe_first(&load->given, "model.pretrained_commit");
	SCOPED(opt_texts_release) struct opt_texts weights = { 0 };

	if (!load->recorded || job_record_is_set(load, "model.pretrained") || !folder ||
	    model_folder_weights(&weights, folder, IGNORE_ERROR) < 0)
		return false;
	out->folder = xstrdup(folder);
	snprintf(out->commit, sizeof(out->commit), "%s", commit ? commit : "");
	return true;
}

static int find_model(struct hub_model *out, struct job_load *load, struct error *err)
{
	struct setting *setting = settings_find(&load->given, "model.pretrained");
	struct hub_request request = { .name = setting->values[0],
				       .commit = recipe_first(&load->given,
							      "model.pretrained_commit"),
				       .token = hub_take_token(),
				       .offline = load->alone,
				       .check = check_config };
	SCOPED_FREE char *path = NULL;

	if (find_recorded(out, load))
		return 0;
	path = path_expand(request.name);
	job_paths_try_recipe_directory(&path, setting->value_location.file);
	out->folder = folder_is(path) ? path_absolute(path) : NULL;
	if (out->folder && load->recorded) { /* the folder has moved */
		free(setting->values[0]);
		setting->values[0] = xstrdup(out->folder);
	}
	if (out->folder)
		return 0;
	if (load->recorded && !request.commit && !job_record_is_set(load, "model.pretrained"))
		return error_set(err,
				 "cannot find the folder '%s'; if it has moved, pass --set "
				 "model.pretrained=PATH",
				 request.name);
	if (!hub_is_name(request.name))
		return error_set(err,
				 "'%s' is neither a folder nor a model name such as "
				 "HuggingFaceTB/SmolLM2-135M-Instruct",
				 request.name);
	return hub_find(out, &request, err);
}

/* These keys would be ignored, or would give a model without its configuration. */
static int refuse_orphans(struct job_load *load)
{
	static const char *const keys[] = { "model.pretrained_commit", "model.pretrained_folder",
					    "model.pretrained_weights" };

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (recipe_first(&load->given, keys[i])) {
			problems_add(&load->problems, settings_find(&load->given, keys[i])->place,
				     "%s: requires model.pretrained", keys[i]);
			return -1;
		}
	return 0;
}

int job_pretrained_expand(struct job_load *load)
{
	struct settings *given = &load->given;
	struct hub_model model = { 0 };
	struct location place;
	struct error err;
	int status;

	if (settings_has(given, "model.script") || settings_has(given, "model.command") ||
	    settings_has(given, "launch"))
		return 0; /* job_read refuses the key */
	if (!recipe_first(given, "model.pretrained"))
		return refuse_orphans(load);
	job_expand(given);
	place = settings_find(given, "model.pretrained")->value_location;
	status = find_model(&model, load, &err);
	if (status < 0 && load->alone && recipe_first(given, "model.pretrained_weights"))
		return 0; /* the recipe is complete, and its files need not exist */
	if (status == 0)
		status = describe_model(given, &model, &err);
	if (status < 0 && err.kind == ERROR_UNSUPPORTED) {
		load->unsupported = xstrdup(err.text + err.reason);
		error_append(&err, "; train this model with a PyTorch script instead "
				   "(see dstrain-pytorch(7))");
	}
	if (status < 0)
		problems_add(&load->problems, place, "model.pretrained: %s", err.text);
	free(model.folder);
	return status;
}

void job_pretrained_collapse(struct settings *given)
{
	for (size_t i = given->count; i-- > 0;) {
		SCOPED_FREE char *key = given->entries[i].place.file == derived.file
						? xstrdup(given->entries[i].key)
						: NULL;

		if (key)
			settings_remove(given, key);
	}
}
