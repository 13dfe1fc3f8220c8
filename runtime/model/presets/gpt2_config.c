/* Reads the config.json of GPT-2. Missing keys have the defaults of Transformers' GPT2Config. */
#include "runtime/model/presets/gpt2_config.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"

enum { WIDTH = 768 };

static const struct {
	const char *name, *key;
	unsigned fallback;
} sizes[] = {
	{ "n_layer", "model.layers", 12 },
	{ "n_embd", "model.width", WIDTH },
	{ "n_head", "model.heads", 12 },
	{ "n_positions", "model.positions", 1024 },
	{ "vocab_size", "data.vocabulary", 50257 },
};

/* Returns the value of model.gelu, or NULL. */
static const char *gelu_of(const char *activation)
{
	if (!activation || strcmp(activation, "gelu_new") == 0 ||
	    strcmp(activation, "gelu_pytorch_tanh") == 0)
		return "tanh";
	return strcmp(activation, "gelu") == 0 ? "erf" : NULL;
}

static int check_architecture(const struct json *config, struct error *err)
{
	static const struct {
		const char *name;
		bool value;
	} fixed[] = { { "scale_attn_weights", true },
		      { "scale_attn_by_inverse_layer_idx", false },
		      { "add_cross_attention", false },
		      { "tie_word_embeddings", true } };
	const char *activation = json_get_text(config, "activation_function");
	unsigned long long inner = 4 * json_get_count(config, "n_embd", WIDTH);
	double eps = json_get_real(config, "layer_norm_epsilon", 1e-5);

	for (size_t i = 0; i < ARRAY_SIZE(fixed); i++)
		if (json_get_bool(config, fixed[i].name, fixed[i].value) != fixed[i].value)
			return error_set(err, "%s: %s is not supported", fixed[i].name,
					 fixed[i].value ? "false" : "true");
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
		if (json_get(config, sizes[i].name) && !json_get_count(config, sizes[i].name, 0))
			return error_set(err, "%s must be a positive integer", sizes[i].name);
	if (!gelu_of(activation))
		return error_set(err, "activation_function '%s' is not supported", activation);
	if (json_get_count(config, "n_inner", inner) != inner)
		return error_set(err, "n_inner other than 4 * n_embd is not supported");
	if (fabs(eps - 1e-5) > 1e-12)
		return error_set(err, "layer_norm_epsilon %g is not supported, only 1e-5", eps);
	return 0;
}

int gpt2_config_read(const struct json *config, struct settings *settings, struct location place,
		     struct error *err)
{
	if (check_architecture(config, err) < 0)
		return -1;
	settings_set(settings, "model.preset", "gpt", place);
	settings_set(settings, "model.gelu", gelu_of(json_get_text(config, "activation_function")),
		     place);
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		char text[24];

		snprintf(text, sizeof(text), "%llu",
			 json_get_count(config, sizes[i].name, sizes[i].fallback));
		settings_set(settings, sizes[i].key, text, place);
	}
	return 0;
}
