/* dstrain sample: generates text with a trained model, on this machine. */
#include <stdio.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/trained/trained.h"
#include "lib/system/divert.h"
#include "runtime/infer/generate.h"

struct sample_flags {
	struct trained_flags trained;
	char *prompt, *system;
	bool chat;
	size_t tokens, top_k, seed;
	double temperature;
};

/* Prints each word as soon as it is generated. */
static void print_word(void *arg, const char *word)
{
	(void)arg;
	divert_end();
	fputs(word, stdout);
	divert_begin();
}

static int print_sample(const struct trained *trained, const struct job *job,
			const struct trained_flags *shared, struct error *err)
{
	const struct sample_flags *flags = FLAGS_AS(shared, struct sample_flags);
	struct generate generate = { .prompt = flags->prompt,
				     .chat = flags->chat,
				     .system = flags->system,
				     .tokens = flags->tokens,
				     .temperature = flags->temperature,
				     .top_k = flags->top_k,
				     .seed = flags->seed,
				     .emit = print_word };
	int status;

	divert_begin();
	status = generate_file(&generate, job, trained->model, err);
	divert_end();
	if (status == 0)
		puts("");
	return status;
}

static int sample(const struct flags *common)
{
	const struct sample_flags *flags = FLAGS_AS(common, struct sample_flags);

	if (flags->chat && !flags->prompt)
		return output_misuse("--chat needs the user's message; pass it with --prompt TEXT");
	if (flags->system && !flags->chat)
		return output_misuse("--system needs --chat");
	return trained_run(&flags->trained, TRAINED_INFERENCE, print_sample);
}

#define TO(field) offsetof(struct sample_flags, field)

static const struct flag sample_flag_table[] = {
	{ FLAG_SET(TO(trained.job.set)) },
	{ FLAG_RECIPE(TO(trained.job.recipe)) },
	{ FLAG_HOST(TO(trained.host)) },
	{ { "prompt", OPT_TEXT, TO(prompt), "", "text to continue (default: a newline)" }, "TEXT" },
	{ { "chat", OPT_BOOL, TO(chat), "no", "answer the prompt, using the chat template" } },
	{ { "system", OPT_TEXT, TO(system), "", "system message for --chat" }, "TEXT" },
	{ { "tokens", OPT_COUNT, TO(tokens), "500", "number of tokens to generate", .min = 0,
	    .max = 1e9 },
	  "COUNT" },
	{ { "temperature", OPT_REAL, TO(temperature), "1",
	    "sampling temperature; 0 always picks the most likely token", .min = 0, .max = 100 },
	  "NUMBER" },
	{ { "top-k", OPT_COUNT, TO(top_k), "0",
	    "sample only from this many of the most likely tokens (default: all)", .min = 0,
	    .max = 1e9 },
	  "COUNT" },
	{ { "seed", OPT_COUNT, TO(seed), "0", "random seed (default: 0)", .min = 0, .max = 1e15 },
	  "COUNT" },
	{ { 0 } },
};

static const struct help_item sample_examples[] = {
	{ "sample runs/gpt --prompt ROMEO: --tokens 200", "Continue a prompt for 200 tokens" },
	{ "sample runs/gpt --temperature 0.7 --top-k 40", "Sample more conservatively" },
	{ "sample chats --chat --prompt Hello --temperature 0", "Print the most likely answer" },
	{ 0 },
};

const struct command sample_command = {
	.name = "sample",
	.operands = "CHECKPOINT",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = sample_flag_table,
	.flags_size = sizeof(struct sample_flags),
	.summary = "Generate text with a trained language model",
	.details = "CHECKPOINT is a run, a checkpoint or a safetensors file, as for `dstrain "
		   "eval`, and must hold a language model such as the gpt preset. The vocabulary "
		   "comes from the model file, or from data.tokenizer in the recipe (required for "
		   "the tokens data format). The same seed generates the same text.",
	.examples = sample_examples,
	.manual = "dstrain-results",
	.run = sample,
};
