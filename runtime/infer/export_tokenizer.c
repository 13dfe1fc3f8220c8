/* The tokenizer's configuration in an export. Transformers, llama.cpp and Ollama read the template
 * and the end token from different files. */
#include "runtime/infer/export_tokenizer.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "runtime/data/chat.h"
#include "runtime/data/text/chat_template.h"
#include "runtime/data/text/json_line.h"
#include "runtime/data/text/tokenizer.h"
#include "runtime/infer/origin.h"
#include "runtime/job/job.h"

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

static int save(const char *folder, const char *name, const struct json *json, struct error *err)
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
		return save(folder, ORIGIN_TEMPLATE, json_get(config, "chat_template"), err);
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
		if (save(folder, MAP, map, err) < 0)
			return -1;
	}
	return save(folder, CONFIG, config, err);
}

int export_tokenizer(const char *folder, const struct job *job, struct error *err)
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
