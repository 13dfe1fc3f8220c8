/* The LoRA settings that depend on the data and on the weights. */
#include "cmd/recipe/job_adapters.h"

#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/pretrained.h"
#include "lib/config/words.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_lora.h"
#include "runtime/job/job_model.h"
#include "runtime/model/weights.h"

#define KEY "model.lora.tokens"

/* Replaces model.lora.tokens in the job and its recipe. */
static void set_tokens(struct job_load *load, const struct opt_texts *tokens)
{
	struct opt_texts *own = &load->job.model_params.lora_tokens;
	SCOPED_BUF struct buf list = { 0 };

	opt_texts_release(own);
	for (size_t i = 0; i < tokens->count; i++) {
		opt_texts_add(own, tokens->values[i]);
		buf_addf(&list, "%s%s%s", i ? ", " : "[", tokens->values[i],
			 i + 1 < tokens->count ? "" : "]");
	}
	settings_set(&load->given, KEY, list.length ? list.data : "none",
		     (struct location){ .file = "model.pretrained" });
	setting_replace(settings_find(&load->resolved, KEY), list.length ? list.data : "none");
}

static void warn_frozen(const struct job *job, size_t token, const char *word)
{
	log_warn("the pretrained model has not learned the end token '%s', and adapters alone "
		 "cannot teach it, so answers may not stop; add %zu to " KEY "%s",
		 word, token,
		 job->model_params.init_from ? ", and use a model with the adapters of "
					       "model.init_from merged in as model.pretrained"
					     : "");
}

void job_adapters_settle(struct job_load *load, const struct dataset *data)
{
	const struct job *job = &load->job;
	const struct json *ends = json_get(data->schema, CHAT_END_TOKENS);
	const struct model_lora lora = job_lora(job);
	bool chooses = job_lora_chooses_tokens(job) && !job->model_params.init_from;
	SCOPED(opt_texts_release) struct opt_texts chosen = { 0 };
	struct model *model;

	if (load->trained || load->tokens_settled || !lora.rank || !ends ||
	    job_model_outline(&model, job, data, IGNORE_ERROR) < 0) /* reported by the caller */
		return;
	for (size_t i = 0; i < json_size(ends); i++) {
		size_t token = json_count(json_at(ends, i), 0);

		if (job_lora_has_token(&lora, token) || !job_base_has_twin(job, model, token))
			continue;
		if (!chooses) {
			warn_frozen(job, token, data->words[token]);
			continue;
		}
		log_info("also training the embedding of the end token '%s', which the pretrained "
			 "model has not learned (" KEY ")",
			 data->words[token]);
		words_add(&chosen, "%zu", token);
	}
	model_free(model);
	if (chooses)
		set_tokens(load, &chosen);
	load->tokens_settled = true;
}

void job_adapters_check_file(struct job_load *load, const struct model *model)
{
	char *path = load->job.model_params.init_from;
	SCOPED(pretrained_release) struct pretrained file = { 0 };
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);
	struct error err;

	if (!path || !load->job.model_params.lora_rank)
		return;
	if (pretrained_open(&file, &path, 1, &err) < 0)
		job_load_problem(load, "model.init_from", "model.init_from: %s", err.text);
	else if (weights_check(tensors, count, &file.tensors, &err) < 0)
		job_load_problem(
			load, "model.init_from",
			"model.init_from: %s; set the rank, targets and tokens of model.lora "
			"to those that the file was trained with",
			err.text);
}

/* Returns the first key of model.lora that differs, or NULL. */
static const char *changed_lora_key(const struct job *before, const struct job *now)
{
	const struct model_lora was = job_lora(before), is = job_lora(now);
	bool same_targets = was.target_count == is.target_count;

	if (was.rank != is.rank)
		return "rank";
	if (was.alpha != is.alpha)
		return "alpha";
	if (was.token_count != is.token_count ||
	    memcmp(was.tokens, is.tokens, sizeof(is.tokens)) != 0)
		return "tokens";
	for (size_t i = 0; i < was.target_count && same_targets; i++)
		same_targets = opt_texts_contain(&now->model_params.lora_targets, was.targets[i]);
	return same_targets ? NULL : "targets";
}

int job_load_check_adapters(struct job_load *load, const char *run, struct error *err)
{
	SCOPED(job_load_release)
	struct job_load before = { .trained = true, .recorded = true, .alone = true };
	const struct job_flags none = { 0 };
	const char *key = NULL;
	SCOPED_FREE char *recipe = NULL;

	if (!run || !load->job.model_params.pretrained ||
	    (load->recorded && !job_record_is_set(load, "model")))
		return 0;
	recipe = path_join(run, RUNDIR_RECIPE);
	if (job_load(&before, recipe, &none) == 0) {
		if (job_lora_chooses_tokens(&load->job))
			set_tokens(load, &before.job.model_params.lora_tokens);
		key = changed_lora_key(&before.job, &load->job);
		if (!key && before.job.model_params.base != load->job.model_params.base)
			log_warn("model.base differs from the setting that the adapters were "
				 "trained with, so the model's outputs will differ slightly");
	}
	if (key)
		return error_set(err,
				 "model.lora.%s cannot be changed for an existing run, because its "
				 "checkpoints depend on it; keep the setting, or start a new run",
				 key);
	return 0;
}
