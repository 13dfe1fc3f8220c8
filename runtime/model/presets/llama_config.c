/* Translates the config.json of a model of the Llama family into options of the preset llama.
 * Missing keys have the defaults of Transformers. The option table checks the ranges. */
#include "runtime/model/presets/llama_config.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "runtime/model/rope.h"

enum { MOST_BLOCKS = 1000 };

/* The blocks that have a sliding window, unless layer_types lists them. */
enum sliding {
	SLIDING_NONE, /* whatever the file says */
	SLIDING_ALL,
	SLIDING_LATE,	 /* from max_window_layers on */
	SLIDING_NO_ROPE, /* those without RoPE */
	SLIDING_PATTERN, /* all except every sliding_window_pattern-th */
};

static const struct family {
	const char *type;
	const char *bias; /* NULL: attention_bias decides */
	enum sliding sliding;
	bool qk_norm;
	bool no_rope;	  /* reads no_rope_layers */
	bool multipliers; /* Granite's */
	bool gemma;	  /* Gemma 3's norms, activation, scales and two RoPE bases */

	/* Defaults. */
	bool tie;
	double head_dim; /* 0: the width divided by the heads */
	double theta, window;
} families[] = {
	{ "llama", .theta = 1e4 },
	{ "mistral", .bias = "none", .sliding = SLIDING_ALL, .theta = 1e4, .window = 4096 },
	{ "qwen2", .bias = "qkv", .sliding = SLIDING_LATE, .theta = 1e4, .window = 4096 },
	{ "qwen3", .sliding = SLIDING_LATE, .qk_norm = true, .head_dim = 128, .theta = 1e4,
	  .window = 4096 },
	{ "smollm3", .sliding = SLIDING_NO_ROPE, .no_rope = true, .tie = true, .theta = 2e6 },
	{ "granite", .multipliers = true, .theta = 1e4 },
	{ "gemma3_text", .sliding = SLIDING_PATTERN, .qk_norm = true, .gemma = true, .tie = true,
	  .head_dim = 256, .theta = 1e6, .window = 4096 },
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

/* The options model.scale.*, which Granite sets to a power of its multipliers. */
static const struct {
	struct number granite;
	double exponent;
	double neutral; /* the option's default */
} scales[] = {
	{ { "embedding_multiplier", "model.scale.embedding", 1 }, 1, 1 },
	{ { "attention_multiplier", "model.scale.attention", 1 }, 1, 0 },
	{ { "residual_multiplier", "model.scale.residual", 1 }, 1, 1 },
	{ { "logits_scaling", "model.scale.logits", 1 }, -1, 1 },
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
	{ "mlp_bias", "false" },
	{ "attention_dropout", "0" },
	{ "partial_rotary_factor", "1" },
	{ "rope_interleaved", "false" },
	{ "is_causal", "true" },
	{ "use_bidirectional_attention", "false" },
	{ "attn_logit_softcapping", NULL },
	{ "final_logit_softcapping", NULL },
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
	const struct family *family;
	struct settings options;
	struct location place;
	size_t blocks;
	bool no_rope[MOST_BLOCKS];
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

static void set_number(struct reader *r, const char *option, double number)
{
	set(r, option, units_format("%.15g", number).text);
}

static int read_number(struct reader *r, const struct json *object, struct number number,
		       struct error *err)
{
	const struct json *value = member(object, number.key);
	double found = value ? json_number(value, NAN) : number.fallback;

	if (isnan(found))
		return value ? refuse(number.key, value, "but must be a number", err)
			     : error_set(err, "'%s' is missing", number.key);
	set_number(r, number.option, found);
	return 0;
}

/* Sets the option to a power of a positive number. */
static int read_power(struct reader *r, struct number number, double exponent, struct error *err)
{
	const struct json *value = member(r->config, number.key);
	double found = value ? json_number(value, 0) : number.fallback;

	if (found <= 0)
		return refuse(number.key, value, "but must be a positive number", err);
	set_number(r, number.option, pow(found, exponent));
	return 0;
}

/* Leaves *count unchanged if the key is missing. */
static int read_count(const struct reader *r, const char *key, size_t least, size_t *count,
		      struct error *err)
{
	const struct json *value = member(r->config, key);
	uint64_t found = value ? json_count(value, UINT64_MAX) : *count;

	if (value && (found < least || found > MOST_BLOCKS))
		return refuse(key, value, "which is not a supported number of blocks", err);
	*count = found;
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

static int read_blocks(struct reader *r, struct error *err)
{
	const struct family *family = r->family;
	struct number head_dim = { "head_dim", "model.head_dim", family->head_dim };
	const char *key = family->gemma ? "hidden_activation" : "hidden_act";
	const struct json *activation = member(r->config, key);
	bool tie = family->tie, bias = false;

	if (activation && !equals(activation, family->gemma ? "\"gelu_pytorch_tanh\"" : "\"silu\""))
		return unsupported(key, activation, err);
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
		if (read_number(r, r->config, sizes[i], err) < 0)
			return -1;
	if (read_number(r, r->config, head_dim, err) < 0 ||
	    read_count(r, "num_hidden_layers", 1, &r->blocks, err) < 0 ||
	    read_flag(r, "tie_word_embeddings", &tie, err) < 0 ||
	    read_flag(r, "attention_bias", &bias, err) < 0)
		return -1;
	set(r, "model.tie", tie ? "yes" : "no");
	set(r, "model.bias", family->bias ? family->bias : bias ? "all" : "none");
	set(r, "model.qk_norm", family->qk_norm ? "yes" : "no");
	set(r, "model.post_norm", family->gemma ? "yes" : "no");
	set(r, "model.norm_offset", family->gemma ? "1" : "0");
	set(r, "model.activation", family->gemma ? "gelu_tanh" : "silu");
	return 0;
}

static int read_scales(struct reader *r, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(scales); i++) {
		struct number number = scales[i].granite;

		set_number(r, number.option, scales[i].neutral);
		if (r->family->multipliers && read_power(r, number, scales[i].exponent, err) < 0)
			return -1;
	}
	if (!r->family->gemma)
		return 0;
	set_number(r, "model.scale.embedding", sqrt(json_get_real(r->config, "hidden_size", 0)));
	return read_power(r,
			  (struct number){ "query_pre_attn_scalar", "model.scale.attention", 256 },
			  -0.5, err);
}

/* Sets the option to the list of the marked blocks. */
static void set_blocks(struct reader *r, const char *option, const bool *marked)
{
	SCOPED_BUF struct buf list = { 0 };

	buf_addf(&list, "[");
	for (size_t i = 0; i < r->blocks; i++)
		if (marked[i])
			buf_addf(&list, "%s%zu", list.length > 1 ? ", " : "", i);
	buf_addf(&list, "]");
	set(r, option, buf_text(&list));
}

/* Marks the blocks whose item in the list `key` is `yes`, and clears those with `no`. Without the
 * key, `marked` is unchanged. */
static int read_marks(const struct reader *r, const char *key, const char *yes, const char *no,
		      bool *marked, struct error *err)
{
	const struct json *list = member(r->config, key);

	if (list && (!json_list(list) || json_size(list) < r->blocks))
		return refuse(key, list, "but must have one item for each block", err);
	for (size_t i = 0; list && i < r->blocks; i++) {
		marked[i] = equals(json_at(list, i), yes);
		if (!marked[i] && !(no && equals(json_at(list, i), no)))
			return unsupported(key, json_at(list, i), err);
	}
	return 0;
}

/* Despite its name, no_rope_layers has 1 for a block with RoPE. */
static int read_no_rope(struct reader *r, struct error *err)
{
	size_t interval = 4;

	if (!r->family->no_rope)
		return 0;
	if (read_count(r, "no_rope_layer_interval", 1, &interval, err) < 0)
		return -1;
	for (size_t i = 0; i < r->blocks; i++)
		r->no_rope[i] = (i + 1) % interval == 0;
	return read_marks(r, "no_rope_layers", "0", "1", r->no_rope, err);
}

/* Marks the blocks that have no window by default. */
static int mark_full_blocks(const struct reader *r, bool *full, struct error *err)
{
	enum sliding rule = r->family->sliding;
	size_t first = 28, pattern = 6;

	if ((rule == SLIDING_LATE && read_count(r, "max_window_layers", 0, &first, err) < 0) ||
	    (rule == SLIDING_PATTERN &&
	     read_count(r, "sliding_window_pattern", 1, &pattern, err) < 0))
		return -1;
	for (size_t i = 0; i < r->blocks; i++)
		full[i] = rule == SLIDING_NONE || (rule == SLIDING_LATE && i < first) ||
			  (rule == SLIDING_NO_ROPE && !r->no_rope[i]) ||
			  (rule == SLIDING_PATTERN && (i + 1) % pattern == 0);
	return 0;
}

static int read_window(struct reader *r, struct error *err)
{
	enum sliding rule = r->family->sliding;
	struct number window = { "sliding_window", "model.sliding_window", r->family->window };
	bool always = rule == SLIDING_ALL || rule == SLIDING_PATTERN;
	bool slides = always || rule == SLIDING_NONE, full[MOST_BLOCKS] = { 0 };

	if (json_get(r->config, window.key)) /* null: no window */
		window.fallback = 0;
	if ((!always && read_flag(r, "use_sliding_window", &slides, err) < 0) ||
	    (slides && read_number(r, r->config, window, err) < 0))
		return -1;
	slides = slides && json_get_real(r->config, window.key, window.fallback) != 0;
	if (!slides && rule == SLIDING_PATTERN)
		return error_set(err, "'sliding_window' must be positive");
	if ((slides && mark_full_blocks(r, full, err) < 0) ||
	    read_marks(r, "layer_types", "\"full_attention\"",
		       slides && rule != SLIDING_NONE ? "\"sliding_attention\"" : NULL, full,
		       err) < 0)
		return -1;
	if (!slides) {
		set(r, window.option, "0");
		memset(full, 0, sizeof(full));
	}
	set_blocks(r, "model.full_layers", full);
	return 0;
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

/* Checks the RoPE parameters `rope`, which may be NULL, and reads their base. Without one of their
 * own, theta.key names it at the top level. Returns their scaling, or -1. */
static int read_base(struct reader *r, const char *key, const struct json *rope,
		     struct number theta, struct error *err)
{
	const struct json *type = member(rope, member(rope, "rope_type") ? "rope_type" : "type");
	const char *name = type ? json_text(type) : rope_scalings[ROPE_DEFAULT];
	bool own = member(rope, "rope_theta") != NULL;

	if (rope && !type && json_size(rope) != (own ? 1 : 0))
		return refuse(key, rope, "which has no 'rope_type'", err);
	if (rope && !json_size(rope) && !equals(rope, "{}"))
		return refuse(key, rope, "but must be an object", err);
	if (own)
		theta.key = "rope_theta";
	if (check_fixed(rope, err) < 0 || read_number(r, own ? rope : r->config, theta, err) < 0)
		return -1;
	for (int i = 0; name && rope_scalings[i]; i++)
		if (strcmp(name, rope_scalings[i]) == 0)
			return i;
	return unsupported("rope_type", type, err);
}

/* Gemma 3 has RoPE parameters for each type of block. */
static int read_local_rope(struct reader *r, struct error *err)
{
	const struct json *types = member(r->config, "rope_parameters");
	const struct json *rope = member(types, "sliding_attention");
	struct number theta = { "rope_local_base_freq", "model.rope.local_theta", 10000 };
	int scaling;

	if (types && member(r->config, "rope_scaling"))
		return error_set(err, "'rope_scaling' with 'rope_parameters' is not supported");
	if (types && !rope && !member(types, "full_attention"))
		return refuse("rope_parameters", types, "but must be given by layer type", err);
	scaling = read_base(r, "sliding_attention", rope, theta, err);
	if (scaling > ROPE_DEFAULT)
		return refuse("sliding_attention", rope, "whose scaling is not supported", err);
	return scaling;
}

/* Transformers 5 writes rope_parameters. Earlier versions write rope_theta and rope_scaling. */
static int read_rope(struct reader *r, struct error *err)
{
	bool old = member(r->config, "rope_scaling") != NULL;
	const char *key = old ? "rope_scaling" : "rope_parameters";
	const struct json *rope = member(r->config, key);
	struct number theta = { "rope_theta", "model.rope.theta", r->family->theta };
	int scaling;

	set(r, "model.rope.local_theta", "0");
	set_blocks(r, "model.no_rope_layers", r->no_rope);
	if (r->family->gemma && read_local_rope(r, err) < 0)
		return -1;
	if (r->family->gemma && !old)
		rope = member(rope, "full_attention");
	scaling = read_base(r, key, rope, theta, err);
	return scaling < 0 ? -1 : read_scaling(r, rope, (enum rope_scaling)scaling, err);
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
	struct reader r = { .config = config, .family = family, .place = place };
	int status = 0;

	if (!family)
		return type ? unsupported("model_type", type, err)
			    : error_set(err, "'model_type' is missing");
	set(&r, "model.preset", "llama");
	if (check_fixed(config, err) < 0 || read_blocks(&r, err) < 0 || read_scales(&r, err) < 0 ||
	    read_no_rope(&r, err) < 0 || read_window(&r, err) < 0 || read_rope(&r, err) < 0)
		status = -1;
	for (size_t i = 0; status == 0 && i < r.options.count; i++) {
		settings_remove(settings, r.options.entries[i].key);
		settings_copy(settings, r.options.entries[i].key, &r.options.entries[i]);
	}
	settings_release(&r.options);
	return status;
}
