/* The recipe's LoRA settings. */
#include "runtime/job/job_lora.h"

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/config/words.h"
#include "runtime/job/job.h"

/* Fails unless all texts are different token IDs. */
static int read_tokens(struct model_lora *lora, const struct opt_texts *texts, struct error *err)
{
	if (words_are_only(texts, "auto") || words_are_only(texts, "none"))
		return 0;
	if (texts->count > LORA_MOST_TOKENS)
		return error_set(err, "has more than %d tokens", LORA_MOST_TOKENS);
	for (size_t i = 0; i < texts->count; i++) {
		uint64_t token;

		if (units_count(&token, texts->values[i], IGNORE_ERROR) < 0)
			return error_set(err, "expected auto, none or token IDs, but found '%s'",
					 texts->values[i]);
		if (job_lora_has_token(lora, token))
			return error_set(err, "lists %s twice", texts->values[i]);
		lora->tokens[lora->token_count++] = token;
	}
	return 0;
}

struct model_lora job_lora(const struct job *job)
{
	const struct model_params *params = &job->model_params;
	struct model_lora lora = {
		.rank = params->lora_rank,
		.alpha =
			params->lora_alpha > 0 ? params->lora_alpha : 2 * (double)params->lora_rank,
		.targets = params->lora_targets.values,
		.target_count = params->lora_targets.count,
	};

	read_tokens(&lora, &params->lora_tokens, IGNORE_ERROR); /* see job_lora_check */
	return lora.rank ? lora : (struct model_lora){ 0 };
}

bool job_lora_has_token(const struct model_lora *lora, size_t token)
{
	for (size_t i = 0; i < lora->token_count; i++)
		if (lora->tokens[i] == token)
			return true;
	return false;
}

bool job_lora_chooses_tokens(const struct job *job)
{
	return words_are_only(&job->model_params.lora_tokens, "auto");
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
	struct error err;

	if (read_tokens(&(struct model_lora){ 0 }, &params->lora_tokens, &err) < 0)
		problems_add(problems, settings_find(resolved, "model.lora.tokens")->value_location,
			     "model.lora.tokens: %s", err.text);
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
