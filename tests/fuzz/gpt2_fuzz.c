/* Weights of a tiny GPT-2, in a safetensors file or one of llm.c. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "lib/config/registry.h"
#include "lib/config/setting.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"

static struct model *model;
static struct fuzz_file file;
static float *weight;

static struct part tiny_gpt(void)
{
	static const char *const options[][2] = { { "model.preset", "gpt" },
						  { "model.layers", "1" },
						  { "model.width", "1" },
						  { "model.heads", "1" },
						  { "model.gelu", "tanh" } };
	struct settings given = { 0 }, resolved = { 0 };
	struct problems problems = { 0 };
	struct part preset = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		settings_set(&given, options[i][0], options[i][1],
			     (struct location){ .file = "fuzz" });
	registry_read(&models, &given, "model", "preset", NULL, &preset, &resolved, &problems);
	assert(problems.count == 0);
	settings_release(&given);
	settings_release(&resolved);
	problems_release(&problems);
	return preset;
}

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	struct part preset = tiny_gpt();
	struct model_env env = { .input = { .dim = { 1 }, .rank = 1 },
				 .classes = 2,
				 .labels = 1,
				 .vocabulary = 2,
				 .max_batch = 1,
				 .plan_only = true };
	struct error err;

	(void)argc;
	(void)argv;
	assert(model_new(&model, &preset, &env, &err) == 0);
	part_release(&preset);
	weight = xaligned(model_count(model) * sizeof(*weight));
	file = fuzz_file("weights");
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	struct error err = { "" };

	fuzz_fill(&file, bytes, length);
	assert(weights_read_file(weight, model, file.path, &err) == 0 || err.text[0]);
	return 0;
}
