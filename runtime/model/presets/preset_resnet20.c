/*
 * ResNet-20 for small images (He et al., "Deep residual learning", CVPR 2016, section 4.2, n = 3):
 * three stages of three blocks, with a projection (option B) where the shape changes.
 */
#include <stdio.h>

#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

enum { STAGES = 3, BLOCKS = 3 };

struct resnet_params {
	size_t width;
	bool sync;
};

static const struct opt options[] = {
	{ "width", OPT_COUNT, offsetof(struct resnet_params, width), "16",
	  "channels in the first stage; later stages have 2 and 4 times as many", .min = 1,
	  .max = 4096 },
	{ "batch_norm.sync", OPT_BOOL, offsetof(struct resnet_params, sync), "yes",
	  "synchronised batch norm: compute statistics across all ranks", .was = "no" },
	{ 0 }
};

/* A convolution without bias and its batch norm. */
struct unit {
	size_t width, kernel, stride;
	bool sync;
	const char *prefix; /* of their names */
};

static struct units_text name_in(struct unit unit, const char *name)
{
	return units_format("%s%s", unit.prefix, name);
}

static int add_unit(struct model_builder *builder, const char *conv, const char *norm,
		    struct unit unit, struct error *err)
{
	struct batch_norm_params batch_norm = { .eps = 1e-5, .momentum = 0.1, .sync = unit.sync };
	struct conv2d_params params = { unit.width, .kernel = unit.kernel, .stride = unit.stride };

	params.groups = 1;
	params.padding = params.kernel / 2;
	if (model_add(builder, name_in(unit, conv).text, "conv2d", &params, err) < 0)
		return -1;
	return model_add(builder, name_in(unit, norm).text, "batch_norm", &batch_norm, err);
}

/* relu(main(x) + shortcut(x)) */
static int resnet20_add_block(struct model_builder *builder, struct unit unit, struct error *err)
{
	bool projects = unit.stride > 1 || model_shape(builder)->dim[0] != unit.width;
	int begin = model_mark(builder), end;
	struct unit second = unit;

	second.stride = 1;
	if (add_unit(builder, "conv1", "bn1", unit, err) < 0 ||
	    model_add(builder, name_in(unit, "relu1").text, "relu", NULL, err) < 0 ||
	    add_unit(builder, "conv2", "bn2", second, err) < 0)
		return -1;
	end = model_mark(builder);
	model_go(builder, begin);
	unit.kernel = 1;
	if (projects && add_unit(builder, "shortcut.0", "shortcut.1", unit, err) < 0)
		return -1;
	if (model_join(builder, end, name_in(unit, "add").text, "add", NULL, err) < 0)
		return -1;
	return model_add(builder, name_in(unit, "relu2").text, "relu", NULL, err);
}

static int resnet20_build(const void *params, const struct model_env *env,
			  struct model_builder *builder, struct error *err)
{
	const struct resnet_params *resnet = params;
	char prefix[32] = "";
	struct unit unit = { resnet->width, .kernel = 3, .stride = 1, .sync = resnet->sync,
			     .prefix = prefix };
	struct linear_params last = { .bias = true };

	(void)env;
	if (add_unit(builder, "conv1", "bn1", unit, err) < 0 ||
	    model_add(builder, "relu1", "relu", NULL, err) < 0)
		return -1;
	for (size_t i = 0; i < STAGES * BLOCKS; i++) {
		size_t stage = i / BLOCKS, block = i % BLOCKS;

		snprintf(prefix, sizeof(prefix), "layer%zu.%zu.", stage + 1, block);
		unit.width = resnet->width << stage;
		unit.stride = stage > 0 && block == 0 ? 2 : 1;
		if (resnet20_add_block(builder, unit, err) < 0)
			return -1;
	}
	if (model_add(builder, "pool", "global_avg_pool", NULL, err) < 0 ||
	    model_add(builder, "fc", "linear", &last, err) < 0)
		return -1;
	return model_set_usual_loss(builder, err);
}

const struct preset preset_resnet20 = {
	.entry = { .name = "resnet20",
		   .summary = "ResNet-20: nine residual blocks, for small images",
		   .options = options,
		   .params_size = sizeof(struct resnet_params) },
	.build = resnet20_build,
};
