/* Loads data with the schema stored in a trained model. */
#include "runtime/data/schema/stored.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/rows.h"
#include "runtime/data/schema/schema.h"

bool stored_fits(const struct part *format, const struct json *schema)
{
	const struct data_format *chosen = PART_AS(format, struct data_format);
	bool table = chosen->rows && chosen->rows->tables;

	return table == (json_get(schema, "inputs") != NULL) &&
	       !chosen->describe_stored == !json_get(schema, "vocabulary");
}

bool stored_is_complete(const struct json *schema)
{
	return schema && (!json_get(schema, "inputs") || json_get(schema, "columns"));
}

int stored_load_train(const struct part *format, uint64_t seed, struct dataset *out,
		      struct error *err)
{
	const struct data_format *chosen = PART_AS(format, struct data_format);
	const struct stored_schema *stored = stored_of(format);

	if (!stored || !stored->without_train)
		return dataset_load(format, seed, out, NULL, err);
	*out = (struct dataset){ 0 };
	if ((chosen->describe_stored ? chosen->describe_stored(format->params, out, err)
				     : schema_describe(stored->schema, out, err)) < 0)
		return -1;
	json_free(out->schema);
	out->schema = json_clone(stored->schema);
	return 0;
}

const struct json *stored_classes(const struct json *schema)
{
	return json_get(json_get(schema, "label"), "classes");
}

/* A value that only one side has is no difference. */
static bool values_differ(const struct json *a, const struct json *b)
{
	SCOPED_BUF struct buf one = { 0 };
	SCOPED_BUF struct buf two = { 0 };

	if (!a || !b)
		return false;
	json_print(a, 0, &one);
	json_print(b, 0, &two);
	return strcmp(buf_text(&one), buf_text(&two)) != 0;
}

static bool members_differ(const struct json *a, const struct json *b, const char *key)
{
	return values_differ(json_get(a, key), json_get(b, key));
}

const char *stored_difference(const struct json *a, const struct json *b)
{
	const struct json *one = json_get(a, "inputs"), *two = json_get(b, "inputs");

	if (members_differ(a, b, "characters") || members_differ(a, b, "tokens_sha256"))
		return "vocabulary";
	if (values_differ(stored_classes(a), stored_classes(b)))
		return "classes";
	for (size_t i = 0; i < json_size(one); i++)
		if (members_differ(json_at(one, i), json_at(two, i), "column") ||
		    members_differ(json_at(one, i), json_at(two, i), "word"))
			return "feature columns";
	if (values_differ(one, two) || members_differ(a, b, "channels") ||
	    members_differ(json_get(a, "label"), json_get(b, "label"), "scale"))
		return "normalisation";
	return NULL;
}

void stored_labels_read(struct opt_texts *out, const struct json *schema)
{
	const struct json *classes = stored_classes(schema);
	bool named = json_text(json_at(classes, 0));

	*out = (struct opt_texts){ .values = xcalloc(json_size(classes), sizeof(*out->values)) };
	for (size_t i = 0; i < json_size(classes); i++) {
		const struct json *class = json_at(classes, i);

		if (json_text(class))
			out->values[out->count++] = xstrdup(json_text(class));
		else if (!named) /* a number after names is an output without samples */
			out->values[out->count++] = xasprintf("%.0f", json_number(class, 0));
	}
}

int stored_labels_classes(const struct opt_texts *labels, struct label_rules rules,
			  struct label_classes *out, struct error *err)
{
	struct error ignored;
	double value;
	size_t at;

	if (labels->count == 0)
		return 0;
	for (size_t i = 0; i < labels->count; i++)
		rules.words = rules.words || units_real(&value, labels->values[i], &ignored) < 0;
	return label_classes_find(out, labels->values, labels->count, rules, &at, err);
}

int stored_scale(const struct json *schema, const char *path, struct dataset *samples,
		 struct error *err)
{
	SCOPED(dataset_release) struct dataset model = { 0 };

	if (schema_describe(schema, &model, err) < 0)
		return -1;
	if (memcmp(&model.shape, &samples->shape, sizeof(model.shape)) != 0 ||
	    (model.stride != 0) != !samples->floats) {
		error_file(err, path,
			   "has a different sample shape or dtype than the model expects");
		return error_set_kind(err, ERROR_SHAPE);
	}
	samples->scale = TAKE(model.scale);
	samples->shift = TAKE(model.shift);
	samples->target_shift = model.target_shift;
	samples->target_scale = model.target_scale;
	for (size_t i = 0; model.target_scale > 0 && i < samples->count; i++)
		samples->targets[i] =
			(float)((samples->targets[i] - model.target_shift) / model.target_scale);
	return 0;
}
