/* Linear classifiers, which differ in their loss and in their outputs for two classes. */
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

static int add_classifier(struct model_builder *builder, size_t outputs, const char *loss,
			  struct error *err)
{
	struct linear_params linear = { .outputs = outputs, .bias = true };

	if (model_add(builder, "fc1", "linear", &linear, err) < 0)
		return -1;
	return model_set_loss(builder, loss, err);
}

static int logistic_build(const void *params, const struct model_env *env,
			  struct model_builder *builder, struct error *err)
{
	(void)params;
	(void)env;
	return add_classifier(builder, 1, "logistic", err);
}

const struct preset preset_logistic = {
	.entry = { .name = "logistic",
		   .summary = "logistic regression: one linear layer, 2 classes" },
	.build = logistic_build,
};

static int softmax_build(const void *params, const struct model_env *env,
			 struct model_builder *builder, struct error *err)
{
	(void)params;
	return add_classifier(builder, env->classes, "softmax_cross_entropy", err);
}

const struct preset preset_softmax = {
	.entry = { .name = "softmax",
		   .summary = "softmax regression: one linear layer, any number of classes" },
	.build = softmax_build,
};

static int svm_build(const void *params, const struct model_env *env, struct model_builder *builder,
		     struct error *err)
{
	(void)params;
	return add_classifier(builder, env->classes == 2 ? 1 : env->classes, "hinge", err);
}

const struct preset preset_svm = {
	.entry = { .name = "svm",
		   .summary = "support vector machine: one linear layer, any number of classes" },
	.build = svm_build,
};
