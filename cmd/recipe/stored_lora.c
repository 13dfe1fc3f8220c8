/* Compares the LoRA settings of a job with those of a stored run. */
#include "cmd/recipe/stored_lora.h"

#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_adapters.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/job/job_lora.h"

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
			job_adapters_set_tokens(load, &before.job.model_params.lora_tokens);
		key = changed_lora_key(&before.job, &load->job);
		if (!key && before.job.model_params.base != load->job.model_params.base)
			log_warn("model.base differs from the setting that the adapters were "
				 "trained with, so the model's outputs will differ slightly");
	}
	job_load_release(&before);
	if (key)
		return error_set(err,
				 "model.lora.%s cannot be changed for an existing run, because its "
				 "checkpoints depend on it; keep the setting, or start a new run",
				 key);
	return 0;
}
