/* Multilayer perceptron: linear layers with activation functions between them. */
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

struct mlp_params {
	struct opt_counts hidden;
	int activation; /* index in activations[] */
	double dropout;
};

static const char *const activations[] = { "relu", "tanh", "sigmoid", NULL };

static const struct opt options[] = {
	{ "hidden", OPT_COUNTS, offsetof(struct mlp_params, hidden), "256,128",
	  "widths of the hidden layers", .min = 1, .max = 65536 },
	{ "activation", OPT_CHOICE, offsetof(struct mlp_params, activation), "relu",
	  "activation function of the hidden layers", .choices = activations },
	{ "dropout", OPT_REAL, offsetof(struct mlp_params, dropout), "0",
	  "dropout rate of the hidden layers", .min = 0, .max = 0.95 },
	{ 0 }
};

/* Adds layer `kind` as "fc1", "relu1", "dropout1", ... */
static int mlp_add(struct model_builder *builder, const char *prefix, size_t number,
		   const char *kind, const void *params, struct error *err)
{
	return model_add(builder, units_format("%s%zu", prefix, number).text, kind, params, err);
}

static int add_hidden(const struct mlp_params *mlp, size_t i, struct model_builder *builder,
		      struct error *err)
{
	const char *activation = activations[mlp->activation];
	struct linear_params linear = { .outputs = mlp->hidden.values[i], .bias = true };
	struct dropout_params dropout = { .rate = mlp->dropout };

	if (mlp_add(builder, "fc", i + 1, "linear", &linear, err) < 0 ||
	    mlp_add(builder, activation, i + 1, activation, NULL, err) < 0)
		return -1;
	return mlp->dropout > 0 ? mlp_add(builder, "dropout", i + 1, "dropout", &dropout, err) : 0;
}

static int mlp_build(const void *params, const struct model_env *env, struct model_builder *builder,
		     struct error *err)
{
	const struct mlp_params *mlp = params;
	struct linear_params last = { .outputs = env->classes ? env->classes : 1, .bias = true };

	for (size_t i = 0; i < mlp->hidden.count; i++)
		if (add_hidden(mlp, i, builder, err) < 0)
			return -1;
	if (mlp_add(builder, "fc", mlp->hidden.count + 1, "linear", &last, err) < 0)
		return -1;
	return model_set_usual_loss(builder, err);
}

const struct preset preset_mlp = {
	.entry = { .name = "mlp",
		   .summary = "multilayer perceptron, for classification or regression",
		   .options = options,
		   .params_size = sizeof(struct mlp_params) },
	.build = mlp_build,
};
