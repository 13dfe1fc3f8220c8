/* Exports a trained model to ONNX or safetensors. */
#include "runtime/infer/export.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "runtime/infer/frozen.h"
#include "runtime/job/job.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"
#include "runtime/onnx/graph.h"
#include "runtime/onnx/network.h"

/* (x - shift) / scale of the numbers of a table; words are counted as they are. */
static const char *scale_columns(struct graph *graph, const char *in, const struct json *inputs)
{
	size_t count = json_size(inputs);
	struct shape shape = { .dim = { count }, .rank = 1 };
	float *shift = graph_memory(graph, count * sizeof(*shift));
	float *scale = graph_memory(graph, count * sizeof(*scale));
	bool scales = false;

	for (size_t i = 0; i < count; i++) {
		const struct json *input = json_at(inputs, i);

		shift[i] = (float)json_get_real(input, "shift", 0);
		scale[i] = (float)json_get_real(input, "scale", 1);
		scales = scales || json_get(input, "scale");
		if (json_get_bool(input, "constant", false)) { /* 0 and 1 both round to 1 */
			scale[i] = 0x1p60f;
			shift[i] = -scale[i];
			scales = true;
		}
	}
	if (!scales)
		return in;
	in = graph_node(graph, "Sub", in, graph_floats(graph, NULL, &shape, shift), NULL);
	return graph_node(graph, "Div", in, graph_floats(graph, NULL, &shape, scale), NULL);
}

/* Bytes times a factor, plus an offset, of each channel. */
static const char *scale_channels(struct graph *graph, const char *in, const struct dataset *about)
{
	struct shape shape = about->shape;

	if (!about->scale)
		return in;
	for (size_t i = 1; i < shape.rank; i++)
		shape.dim[i] = 1;
	in = graph_node(graph, "Mul", in, graph_floats(graph, NULL, &shape, about->scale), NULL);
	return graph_node(graph, "Add", in, graph_floats(graph, NULL, &shape, about->shift), NULL);
}

static void add_probabilities(struct graph *graph, const char *logits, const struct shape *shape)
{
	bool single = shape_count(shape) == 1; /* of the second of two classes */
	const char *out = graph_node(graph, single ? "Sigmoid" : "Softmax", logits, NULL, NULL);

	graph_output(graph, "probabilities", out, shape);
}

static void add_outputs(struct graph *graph, const struct frozen *frozen, const char *out,
			const struct shape *shape)
{
	const struct dataset *about = &frozen->train;

	if (about->classes) {
		graph_output(graph, "scores", out, shape);
		if (!model_has_margins(frozen->model) && !about->vocabulary)
			add_probabilities(graph, out, shape);
		return;
	}
	if (about->target_scale > 0) {
		out = graph_node(graph, "Mul", out, graph_float(graph, (float)about->target_scale),
				 NULL);
		out = graph_node(graph, "Add", out, graph_float(graph, (float)about->target_shift),
				 NULL);
	}
	graph_output(graph, "prediction", out, shape);
}

static void add_property(struct graph *graph, const char *key, const struct json *value)
{
	SCOPED_BUF struct buf text = { 0 };

	if (value)
		json_print(value, 0, &text);
	if (value)
		graph_set_property(graph, key, buf_text(&text));
}

/* The texts of a language model's tokens, by their numbers; none if some are single bytes of longer
 * characters, which JSON cannot have. */
static void add_vocabulary(struct graph *graph, const struct dataset *about)
{
	SCOPED_JSON struct json *words = json_array_new();
	bool complete = about->words != NULL;

	for (size_t i = 0; complete && i < about->vocabulary; i++) {
		complete = utf8_is_valid(about->words[i], strlen(about->words[i]));
		json_add_text(words, NULL, about->words[i]);
	}
	if (complete)
		add_property(graph, "vocabulary", words);
}

static int export_model(const struct frozen *frozen, const struct json *schema, const char *path,
			struct error *err)
{
	const struct dataset *about = &frozen->train;
	struct graph *graph = graph_new();
	const char *in = graph_input(graph, "input", &about->shape, about->vocabulary > 0);
	struct shape shape;
	int status = -1;

	in = scale_columns(graph, in, json_get(schema, "inputs"));
	in = scale_channels(graph, in, about);
	in = network_add(graph, frozen->model, frozen->weight, in, &shape, err);
	if (in) {
		add_outputs(graph, frozen, in, &shape);
		add_property(graph, "classes", json_get(json_get(schema, "label"), "classes"));
		add_property(graph, "schema", schema);
		add_vocabulary(graph, about);
		status = graph_write(graph, path, err);
	}
	graph_free(graph);
	return status;
}

int export_file(const struct job *job, const char *model, const char *path, bool safetensors,
		struct error *err)
{
	SCOPED(frozen_release) struct frozen frozen = { .on_cpu = true };

	if (frozen_load(&frozen, job, err) < 0 || frozen_build(&frozen, job, 1, model, err) < 0)
		return -1;
	if (safetensors)
		return weights_write_file(frozen.weight, frozen.model, frozen.train.schema, path,
					  err);
	return export_model(&frozen, frozen.train.schema, path, err);
}
