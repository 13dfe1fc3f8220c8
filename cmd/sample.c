/* dstrain sample: generates text with a trained model, on this machine. */
#include <stdio.h>

#include "cmd/commands.h"
#include "cmd/trained.h"
#include "runtime/infer/generate.h"

/* Prints each word as soon as it is generated. */
static void print_word(void *arg, const char *word)
{
	(void)arg;
	fputs(word, stdout);
	fflush(stdout);
}

static int print_sample(const struct trained *trained, const struct job *job,
			const struct flags *flags, struct error *err)
{
	struct generate generate = { .prompt = flags->prompt,
				     .tokens = flags->tokens,
				     .temperature = flags->temperature,
				     .top_k = flags->top_k,
				     .seed = flags->seed,
				     .say = print_word };

	if (generate_file(&generate, job, trained->model, err) < 0)
		return -1;
	puts("");
	return 0;
}

static int sample(const struct flags *flags)
{
	return trained_run_alone(flags, print_sample);
}

const struct command sample_command = {
	.name = "sample",
	.operands = "CHECKPOINT",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = FLAG_RECIPE | FLAG_SET | FLAG_SAMPLE,
	.summary = "Generate text with a trained language model",
	.details =
		"CHECKPOINT is as for `dstrain eval`, of a language model such as preset gpt "
		"trained on data of format text. The vocabulary is stored in the model's file, or "
		"comes from the recipe's data.tokenizer, which data of format tokens "
		"need. The same seed gives the same text.",
	.run = sample,
};
