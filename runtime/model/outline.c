/* A model of which only the tensors are known, as that of a user's script. */

#include "lib/base/memory.h"
#include "runtime/model/model.h"
#include "runtime/model/node.h"

static const struct loss own_loss = { .entry = { .name = "loss",
						 .summary = "defined by the script" } };

struct model *model_outline(const struct tensor *tensors, size_t count)
{
	struct model *model = xcalloc(1, sizeof(*model));

	model->loss = &own_loss;
	model->tensors = xcalloc(count, sizeof(*tensors));
	model->tensor_count = count;
	for (size_t i = 0; i < count; i++) {
		model->tensors[i] = tensors[i];
		model->count += tensors[i].count;
	}
	return model;
}
