/* The recipe's LoRA settings. */
#include "runtime/job/job_lora.h"

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/hub/model_folder.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

#define ADAPTER_CONFIG "adapter_config.json"

struct model_lora job_lora(const struct job *job)
{
	const struct model_params *params = &job->model_params;

	if (params->lora_rank == 0)
		return (struct model_lora){ 0 };
	return (struct model_lora){
		.rank = params->lora_rank,
		.alpha =
			params->lora_alpha > 0 ? params->lora_alpha : 2 * (double)params->lora_rank,
		.targets = params->lora_targets.values,
		.target_count = params->lora_targets.count,
	};
}

void job_lora_check(const struct job *job, const struct settings *given,
		    const struct settings *resolved, struct problems *problems)
{
	const struct model_params *params = &job->model_params;
	const struct setting *section = settings_find(given, "model.lora");
	const struct setting *rank = settings_find(resolved, "model.lora.rank");
	const struct setting *pretrained = settings_find(given, "model.pretrained");
	bool lacks_rank =
		settings_has(given, "model.lora") && !settings_find(given, "model.lora.rank");

	if (!rank) /* invalid, and already reported */
		return;
	if (lacks_rank)
		problems_add(problems, section ? section->place : rank->value_location,
			     "model.lora: requires a rank, such as 'lora: {rank: 16}'");
	if (params->lora_rank && !(pretrained && pretrained->count && pretrained->values[0][0]))
		problems_add(problems, rank->value_location,
			     "model.lora: requires model.pretrained, the model to adapt");
	if (params->base == MODEL_BASE_INT8 && !params->lora_rank && !lacks_rank)
		problems_add(problems, settings_find(resolved, "model.base")->value_location,
			     "model.base: int8 weights cannot be trained; add 'lora: {rank: 16}' "
			     "to freeze them");
}

static int compare_config(const struct json *config, const struct model_lora *lora,
			  struct error *err)
{
	double rank = json_get_real(config, "r", 0), alpha = json_get_real(config, "lora_alpha", 0);

	if (json_get_bool(config, "use_rslora", false))
		return error_set(err, "'use_rslora' is not supported");
	if (json_size(json_get(config, "alpha_pattern")))
		return error_set(err, "'alpha_pattern' is not supported");
	if (rank <= 0 || alpha <= 0)
		return error_set(err, "'r' and 'lora_alpha' must be positive numbers");
	if (rank != (double)lora->rank || alpha != lora->alpha)
		return error_set(err,
				 "the adapter was trained with other settings; set "
				 "model.lora.rank: %g, model.lora.alpha: %.15g",
				 rank, alpha);
	return 0;
}

int job_lora_check_adapter(const struct job *job, struct error *err)
{
	const char *file = job->model_params.init_from;
	struct model_lora lora = job_lora(job);
	SCOPED_JSON struct json *config = NULL;
	SCOPED_FREE char *folder = NULL;
	SCOPED_FREE char *path = NULL;

	if (!file || !lora.rank)
		return 0;
	folder = path_parent(file);
	path = path_join(folder, ADAPTER_CONFIG);
	if (!file_exists(path))
		return 0;
	config = model_folder_json(folder, ADAPTER_CONFIG, err);
	if (!config)
		return error_prefix(err, "model.init_from");
	if (compare_config(config, &lora, err) < 0)
		return error_prefix(err, "model.init_from: '%s'", path);
	return 0;
}
