/* Text generation with a language model: the last tokens, at most the context length, are run
 * through the model, and the next token is sampled from the scores of the last one. */
#include "runtime/infer/generate.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "runtime/data/chat.h"
#include "runtime/data/core/data.h"
#include "runtime/data/text/chat_template.h"
#include "runtime/data/text/tokenizer.h"
#include "runtime/device/rng.h"
#include "runtime/infer/frozen.h"
#include "runtime/infer/origin.h"
#include "runtime/job/job.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"

/* Zeroed is valid. */
struct writer {
	struct frozen frozen;
	const struct dataset *data; /* training data of `frozen` */
	size_t context;		    /* context length */
	float *x;		    /* [context] the last tokens */
	float *targets;		    /* [context] required by the loss, without effect */
	uint32_t *order;	    /* [vocabulary] */
	double *probabilities;	    /* [vocabulary] */
	size_t count;		    /* tokens in x */
	size_t done;		    /* the first of them, which the model has computed */
	uint32_t *prompt;	    /* [prompt_count] tokens */
	size_t prompt_count;
	size_t hidden;	     /* leading tokens of the prompt that are not emitted */
	struct json *config; /* see origin_generation; may be NULL */
};

static int generate_load(struct writer *w, const struct job *job, struct error *err)
{
	size_t added;

	w->data = &w->frozen.train;
	if (job->model_params.pretrained) {
		w->config = origin_generation(job, &added, err);
		if (!w->config || origin_describe(job, &w->frozen.train, err) < 0)
			return -1;
	} else if (frozen_load(&w->frozen, job, err) < 0) {
		return -1;
	}
	if (!w->data->words || w->data->labels != shape_count(&w->data->shape))
		return error_set(err,
				 "cannot generate text: data format '%s' has no vocabulary; use "
				 "format 'text'%s",
				 job->data.entry->name,
				 w->data->vocabulary ? ", or set data.tokenizer" : "");
	return 0;
}

/* With fewer position embeddings than the file has, the weights cannot be mapped. Copying them
 * takes twice their size for a moment. */
static bool has_memory_for_copy(const char *path)
{
	struct limit_memory memory = limit_memory();
	uint64_t bytes;

	return file_size(&bytes, path, IGNORE_ERROR) < 0 ||
	       (bytes < memory.available_bytes / 4 && bytes < memory.process_available_bytes / 4);
}

/* `tokens`: number of tokens to generate. */
static int generate_build(struct writer *w, const struct job *job, const char *path, size_t tokens,
			  struct error *err)
{
	struct dataset *data = &w->frozen.train;
	size_t needed = w->prompt_count + tokens;

	if ((job->model_params.pretrained ||
	     (weights_shorten(&job->model) && has_memory_for_copy(path))) &&
	    needed < data->labels)
		data->labels = data->shape.dim[0] = needed; /* less to compute for each token */
	w->context = data->labels;
	w->x = xcalloc(w->context, sizeof(float));
	w->targets = xcalloc(w->context, sizeof(float));
	w->order = xcalloc(w->data->vocabulary, sizeof(*w->order));
	w->probabilities = xcalloc(w->data->vocabulary, sizeof(*w->probabilities));
	w->frozen.extends = true;
	return frozen_build(&w->frozen, job, 1, path, err);
}

static void writer_release(struct writer *w)
{
	json_free(w->config);
	free(w->prompt);
	free(w->order);
	free(w->probabilities);
	free(w->x);
	free(w->targets);
	frozen_release(&w->frozen);
}

/* The longest token that `text` begins with; false: none. */
static bool find_word(const struct writer *w, const char *text, uint32_t *word)
{
	size_t longest = 0;

	for (uint32_t i = 0; i < w->data->vocabulary; i++) {
		size_t length = strlen(w->data->words[i]);

		if (length > longest && strncmp(text, w->data->words[i], length) == 0) {
			longest = length;
			*word = i;
		}
	}
	return longest > 0;
}

static void add_token(struct writer *w, uint32_t token)
{
	ARRAY_APPEND(w->prompt, w->prompt_count, token);
}

/* Adds the longest words that the prompt consists of. */
static int add_words(struct writer *w, const char *prompt, struct error *err)
{
	uint32_t word;

	for (const char *at = prompt; *at; at += strlen(w->data->words[word])) {
		if (!find_word(w, at, &word))
			return error_set(err,
					 "the prompt contains text that is not in the model's "
					 "vocabulary, starting at byte %zu: '%s'",
					 (size_t)(at - prompt) + 1, at);
		add_token(w, word);
	}
	return 0;
}

static int add_text(struct writer *w, const char *text, struct error *err)
{
	SCOPED(token_list_release) struct token_list tokens = { 0 };
	int status = tokenizer_tokenize(w->data->tokenizer, text, strlen(text), &tokens, err);

	for (size_t i = 0; i < tokens.count; i++) {
		if (tokens.items[i].id >= w->data->vocabulary)
			return error_set(err, "the model has no embedding for the token '%s'",
					 tokenizer_word(w->data->tokenizer, tokens.items[i].id));
		add_token(w, tokens.items[i].id);
	}
	if (status == 0 && w->prompt_count == 0)
		return error_set(err, "the tokenizer has no tokens for the prompt '%s'", text);
	return status;
}

static int encode_prompt(struct writer *w, const char *prompt, struct error *err)
{
	const struct tokenizer *tokenizer = w->data->tokenizer;
	const uint32_t *prefix = tokenizer ? tokenizer_prefix(tokenizer, &w->hidden) : NULL;
	uint32_t newline = 0;

	for (size_t i = 0; prefix && i < w->hidden; i++)
		add_token(w, prefix[i]);
	if (prompt && prompt[0])
		return tokenizer ? add_text(w, prompt, err) : add_words(w, prompt, err);
	find_word(w, "\n", &newline);
	add_token(w, newline);
	return 0;
}

static void add_message(struct json *messages, const char *role, const char *content)
{
	struct json *message = json_add_object(messages, NULL);

	json_add_text(message, "role", role);
	json_add_text(message, "content", content);
}

static int encode_chat(struct writer *w, const struct generate *g, const struct job *job,
		       struct error *err)
{
	struct chat_template *template;
	SCOPED_JSON struct json *messages = NULL;
	SCOPED_BUF struct buf text = { 0 };
	int status;

	if (!w->data->tokenizer)
		return error_set(err, "--chat needs a model with a tokenizer and a chat template; "
				      "omit --chat to continue the prompt");
	template = chat_template_open(origin_tokenizer(job), chat_template_path(&job->data), err);
	if (!template)
		return -1;
	chat_template_default_token(template, "eos_token",
				    tokenizer_end_of_text(w->data->tokenizer));
	messages = json_array_new();
	if (g->system)
		add_message(messages, "system", g->system);
	add_message(messages, "user", g->prompt);
	status = chat_template_prompt(template, messages, &text, err);
	if (status == 0)
		status = add_text(w, buf_text(&text), err);
	w->hidden = w->prompt_count;
	chat_template_close(template);
	if (status == 0 && w->prompt_count > w->data->labels)
		return error_set(err,
				 "the conversation has %zu tokens, but the model's context is %zu; "
				 "shorten the prompt",
				 w->prompt_count, w->data->labels);
	return status;
}

static void append(struct writer *w, uint32_t word)
{
	if (w->count == w->context) {
		memmove(w->x, w->x + 1, (w->context - 1) * sizeof(*w->x));
		w->count--;
		w->done = 0; /* all positions have changed */
	}
	w->x[w->count++] = (float)word;
}

/* Scores of the token after the last one, from the tokens since the last call where the model keeps
 * the keys and values of those before. */
static const float *extend(struct writer *w)
{
	size_t done = w->done;

	w->done = w->count;
	return model_extend(w->frozen.model, w->frozen.weight, w->x + done, done, w->count - done);
}

/* The same from all tokens. Attention is causal, so that the padding has no effect. */
static const float *scores(struct writer *w)
{
	struct batch batch = { .x = w->x, .targets = w->targets, .count = 1, .total = 1 };
	struct score score;
	size_t outputs;
	const float *all;

	model_forward(w->frozen.model, w->frozen.weight, &batch, &score);
	all = model_outputs(w->frozen.model, &outputs);
	return all + (w->count - 1) * (outputs / w->context);
}

/* Partially sorts w->order: the k tokens with the highest scores first, in descending order. */
static void rank(struct writer *w, const float *score, size_t k)
{
	for (uint32_t i = 0; i < w->data->vocabulary; i++)
		w->order[i] = i;
	for (size_t place = 0; place < k; place++)
		for (size_t i = place + 1; i < w->data->vocabulary; i++)
			if (score[w->order[i]] > score[w->order[place]]) {
				uint32_t kept = w->order[i];

				w->order[i] = w->order[place];
				w->order[place] = kept;
			}
}

static uint32_t generate_draw(struct writer *w, const struct generate *g, const float *score,
			      size_t number)
{
	struct rng rng = rng_make(g->seed, RNG_DATA, 0, 0);
	size_t all = w->data->vocabulary, k = g->top_k && g->top_k < all ? g->top_k : all;
	double sum = 0, at;

	rank(w, score, g->temperature > 0 && k < all ? k : 1);
	if (g->temperature <= 0)
		return w->order[0];
	for (size_t i = 0; i < k; i++) {
		double distance = (double)score[w->order[i]] - score[w->order[0]];

		w->probabilities[i] = exp(distance / g->temperature);
		sum += w->probabilities[i];
	}
	at = rng_uniform(&rng, number) * sum;
	for (size_t i = 0; i < k; i++)
		if ((at -= w->probabilities[i]) < 0)
			return w->order[i];
	return w->order[0];
}

/* A pretrained model stops exactly where its export would. Others have no configuration. */
static bool is_end(const struct writer *w, const struct generate *g, uint32_t word)
{
	const struct json *ends = json_get(w->config, "eos_token_id");

	for (size_t i = 0; i < json_size(ends); i++)
		if (json_count(json_at(ends, i), UINT64_MAX) == word)
			return true;
	return !w->config && g->chat && tokenizer_is_special(w->data->tokenizer, word);
}

static int generate_run(struct writer *w, const struct generate *g, struct error *err)
{
	for (size_t i = 0; i < w->prompt_count; i++) {
		append(w, w->prompt[i]);
		if (i >= w->hidden)
			g->emit(g->arg, w->data->words[w->prompt[i]]);
	}
	for (size_t i = 0; i < g->tokens; i++) {
		const float *score = model_extends(w->frozen.model) ? extend(w) : scores(w);
		uint32_t word;

		if (model_check(w->frozen.model, err) < 0)
			return -1;
		word = generate_draw(w, g, score, i);
		if (is_end(w, g, word))
			break;
		append(w, word);
		g->emit(g->arg, w->data->words[word]);
	}
	return 0;
}

int generate_file(const struct generate *generate, const struct job *job, const char *path,
		  struct error *err)
{
	SCOPED(writer_release) struct writer w = { 0 };

	if (generate_load(&w, job, err) < 0 ||
	    (generate->chat ? encode_chat(&w, generate, job, err)
			    : encode_prompt(&w, generate->prompt, err)) < 0 ||
	    generate_build(&w, job, path, generate->tokens, err) < 0)
		return -1;
	return generate_run(&w, generate, err);
}
