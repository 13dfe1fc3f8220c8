/* Every preset in the registry computes the same in onnxruntime. */
#include "tests/support/unit.h"

#include "tests/support/model_bench.h"
#include "tests/support/onnx.h"

/* Small ones of what is large by default. */
static const char *const width[] = { "width", "2", NULL }, *const heads[] = { "width", "8", NULL };

static const char *const *options_of(const char *preset)
{
	if (strcmp(preset, "gpt") == 0)
		return heads;
	return strcmp(preset, "resnet20") == 0 || strcmp(preset, "vgg11-small") == 0 ? width : NULL;
}

/* Samples of few values, as a model of ONNX reads them. */
static float *dense(const struct bench *b)
{
	size_t columns = shape_count(&b->env.input);
	float *x = xaligned(BATCH * columns * sizeof(*x));

	for (size_t i = 0; i < BATCH; i++)
		for (size_t k = 0; k < b->rows[i].count; k++)
			x[i * columns + b->rows[i].index[k]] = b->rows[i].value[k];
	return x;
}

static void write_model(struct bench *b)
{
	float *x = b->env.sparse ? dense(b) : NULL;
	struct score score;
	size_t outputs;
	const float *y;

	b->batch.training = false;
	model_forward(b->model, b->weight, &b->batch, &score);
	y = model_has_head(b->model) ? NULL : model_outputs(b->model, &outputs);
	case_write(b->preset.entry->name, b->model, b->weight, BATCH, x ? x : b->batch.x, y);
	free(x);
}

static void every_preset_is_the_same_in_onnxruntime(void **state)
{
	(void)state;
	for (size_t e = 0; models.entries[e]; e++) {
		const struct entry *entry = models.entries[e];
		size_t before = cases;

		for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
			struct bench b;

			if (bench_init(&b, entry, options_of(entry->name), &kinds[i]) < 0)
				continue;
			write_model(&b);
			bench_release(&b);
		}
		/* case_write has checked that the export refuses llama's layers by name. */
		if (cases == before && strcmp(entry->name, "llama") != 0)
			fail_msg("%s was not compared", entry->name);
	}
	cases_compare();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_preset_is_the_same_in_onnxruntime),
	};

	return cmocka_run_group_tests(tests, cases_start, scratch_remove);
}
