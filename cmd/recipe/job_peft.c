/* Takes model.lora from the peft adapter in model.init_from. */
#include "cmd/recipe/job_peft.h"

#include <math.h>
#include <string.h>

#include "cmd/recipe/job_paths.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/pretrained.h"
#include "lib/config/recipe.h"
#include "lib/config/words.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"

#define CONFIG "adapter_config.json"
#define TOKENS "trainable_token_indices"

static const struct location derived = { .file = CONFIG };

/* Settings that we read, that the names of the tensors reflect, or that do not affect the output of
 * a saved adapter. */
static const char free_keys[] =
	" r lora_alpha use_rslora " TOKENS " target_modules exclude_modules layers_to_transform "
	"layers_pattern auto_mapping base_model_name_or_path revision peft_version inference_mode "
	"lora_dropout fan_in_fan_out ensure_weight_tying eva_config megatron_core "
	"qalora_group_size ";
/* Any other setting must be empty or false, or have one of these values. Other initialisations,
 * such as PiSSA, also change the base. */
static const char *const allowed[][2] = {
	{ "peft_type", " \"LORA\" " },
	{ "task_type", " \"CAUSAL_LM\" " },
	{ "bias", " \"none\" " },
	{ "init_lora_weights", " true \"gaussian\" \"orthogonal\" \"eva\" " },
};

static bool has_word(const char *words, const char *word)
{
	SCOPED_FREE char *spaced = xasprintf(" %s ", word);

	return !strchr(word, ' ') && strstr(words, spaced);
}

/* Returns a value as JSON on one line. Caller frees. */
static char *show(const struct json *value)
{
	SCOPED_JSON struct json *list = json_array_new();
	SCOPED_BUF struct buf text = { 0 };

	json_add(list, NULL, json_clone(value));
	json_print(list, 0, &text);
	return xstrndup(text.data + 1, text.length - 2);
}

static int check_settings(const struct json *config, struct error *err)
{
	for (const char *key = NULL; (key = json_next_key(config, key));) {
		SCOPED_FREE char *value = show(json_get(config, key));
		bool supported = has_word(free_keys, key) || has_word(" null false [] {} ", value);

		for (size_t i = 0; i < ARRAY_SIZE(allowed); i++)
			supported |=
				strcmp(key, allowed[i][0]) == 0 && has_word(allowed[i][1], value);
		if (!supported)
			return error_set(err, "'%s': %.60s is not supported", key, value);
	}
	return 0;
}

/* We train the same tokens in the embedding and the head. `list` receives a YAML list. */
static int read_tokens(struct buf *list, const struct json *indices, bool tied, struct error *err)
{
	const struct json *head = json_get(indices, "lm_head");
	const struct json *embedding =
		json_list(indices) ? indices : json_get(indices, "embed_tokens");
	SCOPED_BUF struct buf head_list = { 0 };

	if (json_size(indices) == 0) {
		buf_addf(list, "none");
		return 0;
	}
	if (json_list(embedding))
		json_print(embedding, 0, list);
	if (json_list(head))
		json_print(head, 0, &head_list);
	if (list->length && (head ? strcmp(list->data, buf_text(&head_list)) == 0 : tied))
		return 0;
	return error_set(err,
			 "'" TOKENS
			 "' is supported only with the same tokens for embed_tokens and lm_head");
}

/* Reads the targets from the names of the tensors, because the configuration may have patterns.
 * They lack the number of the block if all blocks have the same ones. `list` receives a YAML list.
 */
static int read_targets(struct buf *list, const struct safetensors *file, size_t blocks,
			struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts modules = { 0 }, ends = { 0 };
	const struct opt_texts *targets;

	for (size_t i = 0; i < file->count; i++) {
		const char *name = file->entries[i].name, *end = strstr(name, ".lora_");
		const char *block = strpbrk(name, "0123456789");
		SCOPED_FREE char *module =
			end && block && block < end ? xstrndup(block, (size_t)(end - block)) : NULL;
		const char *dot = module ? strchr(module, '.') : NULL;

		if (end && !dot)
			return error_set(err,
					 "'target_modules' is supported only within the blocks, "
					 "but there is a tensor '%s'",
					 name);
		if (!end || opt_texts_contain(&modules, module))
			continue;
		opt_texts_add(&modules, module);
		if (!opt_texts_contain(&ends, dot + 1))
			opt_texts_add(&ends, dot + 1);
	}
	targets = modules.count == blocks * ends.count ? &ends : &modules;
	buf_addf(list, "[");
	for (size_t i = 0; i < targets->count; i++)
		buf_addf(list, "%s%s", i ? ", " : "", targets->values[i]);
	buf_addf(list, "]");
	return 0;
}

/* A recipe may repeat a setting, but not contradict it. `unset` is the key's default. */
static int adopt(struct settings *given, const char *key, const char *value, const char *unset,
		 struct error *err)
{
	const struct setting *own = settings_find(given, key);
	SCOPED(settings_release) struct settings wanted = { 0 };

	settings_set(&wanted, key, value, derived);
	if (!own || recipe_is(given, key, unset))
		settings_set(given, key, value, derived);
	else if (!words_equal(own->values, own->count, wanted.entries->values,
			      wanted.entries->count) &&
		 recipe_real(given, key, NAN) != recipe_real(&wanted, key, NAN))
		return error_set(
			err,
			"the adapter was trained with other settings; remove %s, or set it to %s",
			key, value);
	return 0;
}

static int adopt_all(struct settings *given, const struct json *config,
		     const struct safetensors *file, struct error *err)
{
	double rank = json_get_real(config, "r", 0), alpha = json_get_real(config, "lora_alpha", 0);
	bool stabilised = json_get_bool(config, "use_rslora", false); /* by alpha / sqrt(rank) */
	SCOPED_FREE char *rank_text = xasprintf("%.17g", rank);
	SCOPED_FREE char *alpha_text = xasprintf("%.17g", stabilised ? alpha * sqrt(rank) : alpha);
	const struct setting *own = settings_find(given, "model.lora.targets");
	bool has_targets = own && own->count && own->values[0][0], tied = true;
	SCOPED_BUF struct buf targets = { 0 }, tokens = { 0 };
	struct error why;

	opt_bool(recipe_value(given, "model.tie", "yes"), &tied, IGNORE_ERROR);
	if (check_settings(config, &why) < 0 ||
	    read_tokens(&tokens, json_get(config, TOKENS), tied, &why) < 0 ||
	    read_targets(&targets, file, (size_t)recipe_real(given, "model.layers", 0), &why) < 0)
		return error_set(err,
				 "%s; merge the adapter with peft's merge_and_unload, and use the "
				 "result as model.pretrained",
				 why.text);
	if (rank <= 0 || alpha <= 0)
		return error_set(err, "'r' and 'lora_alpha' must be positive numbers");
	if (!has_targets) /* otherwise they are compared with the tensors later */
		settings_set(given, "model.lora.targets", targets.data, derived);
	if (adopt(given, "model.lora.rank", rank_text, "", err) < 0 ||
	    adopt(given, "model.lora.alpha", alpha_text, "0", err) < 0)
		return -1;
	return adopt(given, "model.lora.tokens", tokens.data, "auto", err);
}

int job_peft_expand(struct job_load *load)
{
	struct settings *given = &load->given;
	const struct setting *setting = settings_find(given, "model.init_from");
	SCOPED(pretrained_release) struct pretrained file = { 0 };
	SCOPED_JSON struct json *config = NULL;
	SCOPED_FREE char *path = NULL;
	SCOPED_FREE char *folder = NULL;
	struct location place;
	struct error err;

	if (load->recorded || !recipe_value(given, "model.init_from", "")[0] ||
	    !settings_find(given, "model.pretrained_weights") ||
	    recipe_is(given, "model.lora.rank", "0"))
		return 0;
	place = setting->value_location;
	path = path_expand(setting->values[0]);
	job_paths_try_recipe_directory(&path, place.file);
	folder = path_parent(path);
	if (!file_exists(path) || !model_folder_has(folder, CONFIG))
		return 0;
	config = model_folder_json(folder, CONFIG, &err);
	if (config && pretrained_open(&file, &path, 1, &err) == 0) {
		if (adopt_all(given, config, &file.tensors, &err) == 0)
			return 0;
		error_prefix(&err, "'%s/" CONFIG "'", folder);
	}
	problems_add(&load->problems, place, "model.init_from: %s", err.text);
	return -1;
}
