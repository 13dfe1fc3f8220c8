/* Mapping of samples to model inputs, and of labels to outputs, as the model's file records it. */
#include "runtime/data/schema/schema.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/data/core/data.h"
#include "runtime/data/schema/label.h"

/* True if the values of the classes would not reproduce their labels. */
static bool needs_texts(const struct label_classes *classes)
{
	for (size_t i = 0; classes->as_text && i < classes->count; i++) {
		const struct label_class *class = &classes->entries[i];
		char plain[32];

		snprintf(plain, sizeof(plain), "%.15g", class->value);
		if (class->text && strcmp(class->text, plain) != 0)
			return true;
	}
	return classes->kind == LABEL_WORDS;
}

struct json *schema_classes(const struct label_classes *classes, size_t outputs)
{
	struct json *list = json_array_new();
	bool texts = needs_texts(classes);

	for (size_t i = 0; i < classes->count || i < outputs; i++) {
		if (i >= classes->count)
			json_add_count(list, NULL, i);
		else if (texts && classes->entries[i].text)
			json_add_text(list, NULL, classes->entries[i].text);
		else
			json_add_real(list, NULL,
				      classes->entries ? classes->entries[i].value : (double)i);
	}
	return list;
}

struct json *schema_of_samples(const struct dataset *dataset, const struct label_classes *classes)
{
	struct json *json = json_object_new(), *label = json_add_object(json, "label"), *channels;
	struct label_classes indices = { .count = dataset->classes };

	if (dataset->classes)
		json_add(label, "classes",
			 schema_classes(classes ? classes : &indices, dataset->classes));
	if (dataset->target_scale > 0) {
		json_add_real(label, "shift", dataset->target_shift);
		json_add_real(label, "scale", dataset->target_scale);
	}
	json_add_counts(json, "shape", dataset->shape.dim, dataset->shape.rank);
	channels = dataset->scale ? json_add_array(json, "channels") : NULL;
	for (size_t i = 0; channels && i < dataset->shape.dim[0]; i++) {
		struct json *channel = json_add_object(channels, NULL);

		json_add_real(channel, "factor", dataset->scale[i]);
		json_add_real(channel, "offset", dataset->shift[i]);
	}
	if (dataset->scale && dataset->floats)
		json_add_bool(json, "floats", true);
	if (dataset->sparse.start)
		json_add_bool(json, "sparse", true);
	return json;
}

static void describe_channels(const struct json *channels, struct dataset *out)
{
	size_t count = json_size(channels);

	if (count == 0)
		return;
	out->scale = xcalloc(count, sizeof(*out->scale));
	out->shift = xcalloc(count, sizeof(*out->shift));
	for (size_t i = 0; i < count; i++) {
		out->scale[i] = (float)json_get_real(json_at(channels, i), "factor", 1);
		out->shift[i] = (float)json_get_real(json_at(channels, i), "offset", 0);
	}
}

/* A table's samples are sparse if it has words. */
static bool counts_words(const struct json *inputs)
{
	size_t count = json_size(inputs);

	return count > 0 && json_get_text(json_at(inputs, count - 1), "word");
}

int schema_describe(const struct json *schema, struct dataset *out, struct error *err)
{
	const struct json *shape = json_get(schema, "shape"), *inputs = json_get(schema, "inputs");
	const struct json *channels = json_get(schema, "channels");
	const struct json *label = json_get(schema, "label");

	*out = (struct dataset){ .shape = { .dim = { json_size(inputs) }, .rank = 1 } };
	if (shape && json_size(shape) <= SHAPE_DIMS)
		out->shape.rank = json_size(shape);
	for (size_t i = 0; shape && i < out->shape.rank; i++)
		out->shape.dim[i] = json_count(json_at(shape, i), 0);
	if (out->shape.rank == 0 || shape_count(&out->shape) == 0 ||
	    (channels && json_size(channels) != out->shape.dim[0]))
		return error_set(
			err,
			"the model file is corrupt: its description of the input data is invalid");
	out->labels = 1;
	out->classes = json_size(json_get(label, "classes"));
	out->target_shift = json_get_real(label, "shift", 0);
	out->target_scale = json_get_real(label, "scale", 0);
	describe_channels(channels, out);
	out->stride = channels && !json_get_bool(schema, "floats", false);
	if (json_get_bool(schema, "sparse", false) || counts_words(inputs))
		out->sparse.start = xcalloc(1, sizeof(*out->sparse.start));
	return 0;
}

void schema_finish(struct dataset *dataset)
{
	dataset_forget(dataset);
	dataset->schema = schema_of_samples(dataset, NULL);
}
