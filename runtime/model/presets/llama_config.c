/* Translates the config.json of a Llama, Qwen2 or Qwen3 model into options of the preset llama.
 * Missing keys have the defaults of Transformers. The option table checks the ranges. */
#include "runtime/model/presets/llama_config.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/model/rope.h"

static const struct family {
	const char *type;
	const char *bias; /* NULL: attention_bias decides */
	bool qk_norm;
	double head_dim; /* default; 0: the width divided by the heads */
	bool slides;	 /* default of use_sliding_window */
} families[] = {
	{ "llama", .slides = true },
	{ "qwen2", .bias = "qkv" },
	{ "qwen3", .qk_norm = true, .head_dim = 128 },
};

/* A number in the file, and its option. A fallback of NAN makes the key required. */
struct number {
	const char *key, *option;
	double fallback;
};

static const struct number sizes[] = {
	{ "num_hidden_layers", "model.layers", NAN },
	{ "hidden_size", "model.width", NAN },
	{ "intermediate_size", "model.mlp_width", NAN },
	{ "vocab_size", "model.vocabulary", NAN },
	{ "num_attention_heads", "model.heads", NAN },
	{ "num_key_value_heads", "model.kv_heads", 0 },
	{ "rms_norm_eps", "model.eps", 1e-6 },
};

static const struct {
	enum rope_scaling scaling;
	struct number number;
} rope_numbers[] = {
	{ ROPE_LINEAR, { "factor", "model.rope.factor", NAN } },
	{ ROPE_LLAMA3, { "factor", "model.rope.factor", NAN } },
	{ ROPE_LLAMA3, { "low_freq_factor", "model.rope.beta_slow", NAN } },
	{ ROPE_LLAMA3, { "high_freq_factor", "model.rope.beta_fast", NAN } },
	{ ROPE_YARN, { "factor", "model.rope.factor", NAN } },
	{ ROPE_YARN, { "beta_slow", "model.rope.beta_slow", 1 } },
	{ ROPE_YARN, { "beta_fast", "model.rope.beta_fast", 32 } },
	{ ROPE_YARN, { "attention_factor", "model.rope.attention_factor", 0 } },
};

/* Keys that change the computation, and their only supported value as JSON; NULL: none. They are
 * checked at the top level and among the RoPE parameters. */
static const struct {
	const char *key, *value;
} fixed[] = {
	{ "hidden_act", "\"silu\"" },
	{ "mlp_bias", "false" },
	{ "attention_dropout", "0" },
	{ "partial_rotary_factor", "1" },
	{ "rope_interleaved", "false" },
	{ "is_causal", "true" },
	{ "truncate", "true" },
	{ "mscale", NULL },
	{ "mscale_all_dim", NULL },
	{ "mrope_section", NULL },
	{ "quantization_config", NULL },
	{ "quantization", NULL },
	{ "num_experts", NULL },
	{ "num_local_experts", NULL },
	{ "dual_chunk_attention_config", NULL },
	{ "auto_map", NULL },
};

struct reader {
	const struct json *config;
	struct settings options;
	struct location place;
};

static const struct family *family_of(const char *type)
{
	for (size_t i = 0; type && i < ARRAY_SIZE(families); i++)
		if (strcmp(families[i].type, type) == 0)
			return &families[i];
	return NULL;
}

/* Treats null as missing. `object` may be NULL. */
static const struct json *member(const struct json *object, const char *key)
{
	const struct json *value = object ? json_get(object, key) : NULL;

	return value && !json_unset(value) ? value : NULL;
}

/* Numbers are printed in one form, so that 1.0 equals 1. */
static void print_setting(const struct json *value, struct buf *out)
{
	if (isnan(json_number(value, NAN)))
		json_print(value, 0, out);
	else
		buf_addf(out, "%.15g", json_number(value, NAN));
}

static bool equals(const struct json *value, const char *text)
{
	SCOPED_BUF struct buf printed = { 0 };

	print_setting(value, &printed);
	return strcmp(buf_text(&printed), text) == 0;
}

static int refuse(const char *key, const struct json *value, const char *why, struct error *err)
{
	SCOPED_BUF struct buf printed = { 0 };

	print_setting(value, &printed);
	return error_set(err, "'%s' is %.60s%s, %s", key, buf_text(&printed),
			 strlen(buf_text(&printed)) > 60 ? "..." : "", why);
}

static int unsupported(const char *key, const struct json *value, struct error *err)
{
	return refuse(key, value, "which is not supported", err);
}

static int check_fixed(const struct json *object, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(fixed); i++) {
		const struct json *value = member(object, fixed[i].key);

		if (value && !(fixed[i].value && equals(value, fixed[i].value)))
			return unsupported(fixed[i].key, value, err);
	}
	return 0;
}

static void set(struct reader *r, const char *option, const char *text)
{
	settings_set(&r->options, option, text, r->place);
}

static int read_number(struct reader *r, const struct json *object, struct number number,
		       struct error *err)
{
	const struct json *value = member(object, number.key);
	double found = value ? json_number(value, NAN) : number.fallback;
	char text[32];

	if (isnan(found))
		return value ? refuse(number.key, value, "but must be a number", err)
			     : error_set(err, "'%s' is missing", number.key);
	snprintf(text, sizeof(text), "%.15g", found);
	set(r, number.option, text);
	return 0;
}

/* Leaves *flag unchanged if the key is missing. */
static int read_flag(const struct reader *r, const char *key, bool *flag, struct error *err)
{
	const struct json *value = member(r->config, key);

	if (value && !equals(value, "true") && !equals(value, "false"))
		return refuse(key, value, "but must be true or false", err);
	*flag = json_get_bool(r->config, key, *flag);
	return 0;
}

static int read_blocks(struct reader *r, const struct family *family, struct error *err)
{
	struct number head_dim = { "head_dim", "model.head_dim", family->head_dim };
	bool tie = false, bias = false;

	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
		if (read_number(r, r->config, sizes[i], err) < 0)
			return -1;
	if (read_number(r, r->config, head_dim, err) < 0 ||
	    read_flag(r, "tie_word_embeddings", &tie, err) < 0 ||
	    read_flag(r, "attention_bias", &bias, err) < 0)
		return -1;
	set(r, "model.tie", tie ? "yes" : "no");
	set(r, "model.bias", family->bias ? family->bias : bias ? "all" : "none");
	set(r, "model.qk_norm", family->qk_norm ? "yes" : "no");
	return 0;
}

/* A window that covers the context has no effect, so the preset decides whether to refuse it. */
static int read_window(struct reader *r, const struct family *family, struct error *err)
{
	const struct json *types = member(r->config, "layer_types");
	struct number window = { "sliding_window", "model.sliding_window", 0 };
	bool slides = family->slides;

	if (read_flag(r, "use_sliding_window", &slides, err) < 0)
		return -1;
	for (size_t i = 0; types && i < json_size(types); i++)
		if (!equals(json_at(types, i), "\"full_attention\"") &&
		    !(slides && equals(json_at(types, i), "\"sliding_attention\"")))
			return unsupported("layer_types", json_at(types, i), err);
	if (!family->slides && !json_get(r->config, window.key))
		window.fallback = 4096;
	return slides ? read_number(r, r->config, window, err) : 0;
}

static int read_scaling(struct reader *r, const struct json *rope, enum rope_scaling scaling,
			struct error *err)
{
	struct number context = { "original_max_position_embeddings", "model.rope.original_context",
				  json_get_real(r->config, "max_position_embeddings", NAN) };

	set(r, "model.rope.scaling", rope_scalings[scaling]);
	for (size_t i = 0; i < ARRAY_SIZE(rope_numbers); i++)
		if (rope_numbers[i].scaling == scaling &&
		    read_number(r, rope, rope_numbers[i].number, err) < 0)
			return -1;
	if (scaling != ROPE_LLAMA3 && scaling != ROPE_YARN)
		return 0;
	return read_number(r, member(r->config, context.key) ? r->config : rope, context, err);
}

/* Transformers 5 writes rope_parameters. Earlier versions write rope_theta and rope_scaling. */
static int read_rope(struct reader *r, struct error *err)
{
	const char *key = member(r->config, "rope_scaling") ? "rope_scaling" : "rope_parameters";
	const struct json *rope = member(r->config, key);
	const struct json *type = member(rope, member(rope, "rope_type") ? "rope_type" : "type");
	const char *name = type ? json_text(type) : rope_scalings[ROPE_DEFAULT];
	struct number theta = { "rope_theta", "model.rope.theta", 10000 };

	if (rope && !type && json_size(rope) != (member(rope, theta.key) ? 1 : 0))
		return refuse(key, rope, "which has no 'rope_type'", err);
	if (rope && !json_size(rope) && !equals(rope, "{}"))
		return refuse(key, rope, "but must be an object", err);
	if (check_fixed(rope, err) < 0 ||
	    read_number(r, member(rope, theta.key) ? rope : r->config, theta, err) < 0)
		return -1;
	for (enum rope_scaling i = 0; name && rope_scalings[i]; i++)
		if (strcmp(name, rope_scalings[i]) == 0)
			return read_scaling(r, rope, i, err);
	return unsupported("rope_type", type, err);
}

bool llama_config_supports(const char *model_type)
{
	return family_of(model_type) != NULL;
}

int llama_config_read(const struct json *config, struct settings *settings, struct location place,
		      struct error *err)
{
	const struct json *type = member(config, "model_type");
	const struct family *family = family_of(json_get_text(config, "model_type"));
	struct reader r = { .config = config, .place = place };
	int status = 0;

	if (!family)
		return type ? unsupported("model_type", type, err)
			    : error_set(err, "'model_type' is missing");
	set(&r, "model.preset", "llama");
	if (check_fixed(config, err) < 0 || read_blocks(&r, family, err) < 0 ||
	    read_window(&r, family, err) < 0 || read_rope(&r, err) < 0)
		status = -1;
	for (size_t i = 0; status == 0 && i < r.options.count; i++)
		settings_set(settings, r.options.entries[i].key, r.options.entries[i].values[0],
			     place);
	settings_release(&r.options);
	return status;
}
