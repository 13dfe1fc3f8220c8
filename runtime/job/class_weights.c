/* Weights of classes in the training loss. */
#include "runtime/job/class_weights.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/config/words.h"
#include "lib/protocol/class_scores.h"
#include "runtime/coll/coll.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/pooled.h"
#include "runtime/job/job.h"

#define KEY "train.class_weights"

struct class_weights {
	const struct dataset *train;
	float *weights;	     /* [train->classes]; NULL for masked data */
	struct batch one;    /* for masked data: room for a sample */
	double mean;	     /* over the training samples; only without `whole` */
	struct shard *whole; /* global batches; NULL: ranks have their own samples */
};

void class_weights_expand(struct settings *given)
{
	const struct setting *first = settings_first(given, KEY);
	struct setting *list;
	SCOPED(settings_release) struct settings items = { 0 };
	struct location place;

	if (!first || (strcmp(first->key, KEY) == 0 && first->kind != SETTING_SECTION))
		return;
	place = first->value_location;
	list = settings_add(&items, KEY, SETTING_LIST, place);
	for (size_t i = 0; i < given->count; i++) {
		const struct setting *entry = &given->entries[i];
		SCOPED_FREE char *item = NULL;

		if (strncmp(entry->key, KEY ".", strlen(KEY ".")) != 0)
			continue;
		item = xasprintf("%s=%s", entry->key + strlen(KEY "."),
				 entry->kind == SETTING_SCALAR ? entry->values[0] : "");
		setting_add_value(list, item, strlen(item));
	}
	settings_remove(given, KEY);
	settings_copy(given, KEY, list);
}

/* "yes=20": *name is the length of the class's name. */
static int parse_weight(const char *text, size_t *name, double *weight, struct error *err)
{
	const char *equals = strrchr(text, '=');

	if (!equals || units_real(weight, equals + 1, err) < 0 || !(*weight > 0) ||
	    !((float)*weight > 0) || *weight > 1e9)
		return error_set(err,
				 KEY ": invalid value '%s'; expected none, balanced or positive "
				     "weights by class, such as {no: 1, yes: 20}",
				 text);
	*name = (size_t)(equals - text);
	return 0;
}

bool class_weights_none(const struct opt_texts *texts)
{
	return texts->count == 0 || words_are_only(texts, "none") || words_are_only(texts, "");
}

void class_weights_check(const struct opt_texts *texts, const struct settings *resolved,
			 struct problems *problems)
{
	const struct setting *where = settings_find(resolved, KEY);
	struct error err;
	double weight;
	size_t name;

	if (class_weights_none(texts) || words_are_only(texts, "balanced"))
		return;
	for (size_t i = 0; i < texts->count; i++)
		if (parse_weight(texts->values[i], &name, &weight, &err) < 0)
			problems_add(problems, where->value_location, "%s", err.text);
}

static int refuse_class(const struct dataset *train, const struct json *names, const char *name,
			struct error *err)
{
	enum { LISTED = 10 };
	SCOPED_BUF struct buf list = { 0 };
	char text[CLASS_TEXT], other[CLASS_TEXT];

	for (size_t i = 0; i < train->classes && i < LISTED; i++) {
		SCOPED_FREE char *class = class_name(names, i);

		buf_addf(&list, "%s'%s'", i ? ", " : "", class_show(other, class));
	}
	error_set(err, KEY ": unknown class '%s'; the classes are %s%s", class_show(text, name),
		  buf_text(&list), train->classes > LISTED ? ", ..." : "");
	return -1;
}

/* Finds the class called `name`, or else the only class of equal value: 1 also names "1.0".
 * Returns `classes` if there is none. */
static size_t weighted_class(const struct json *names, size_t classes, const char *name)
{
	size_t found = classes, equal = 0;
	double wanted, value;

	for (size_t i = 0; i < classes; i++) {
		SCOPED_FREE char *known = class_name(names, i);

		if (strcmp(known, name) == 0)
			return i;
		if (units_real(&wanted, name, IGNORE_ERROR) == 0 &&
		    units_real(&value, known, IGNORE_ERROR) == 0 && value == wanted &&
		    fabs(value) < 1e15)
			found = equal++ ? classes : i;
	}
	return found;
}

/* Classes without a weight of their own have 1. */
static int take_given(struct class_weights *out, const struct opt_texts *texts, struct error *err)
{
	const struct dataset *train = out->train;
	const struct json *names = json_get(json_get(train->schema, "label"), "classes");

	for (size_t i = 0; i < texts->count; i++) {
		size_t length, class;
		double weight;
		SCOPED_FREE char *name = NULL;

		if (parse_weight(texts->values[i], &length, &weight, err) < 0)
			return -1;
		name = xstrndup(texts->values[i], length);
		class = weighted_class(names, train->classes, name);
		if (class == train->classes)
			return refuse_class(train, names, name, err);
		out->weights[class] = (float)weight;
	}
	return 0;
}

/* Returns the training samples of each class, on all hosts, and sets their total. Caller frees. */
static size_t *count_by_class(const struct dataset *train, size_t *total)
{
	size_t *counts = xcalloc(train->classes, sizeof(*counts));

	for (size_t i = 0; !train->pooled && i < train->count; i++)
		counts[(size_t)train->targets[i]]++;
	if (train->pooled)
		memcpy(counts, train->pooled->class_counts, train->classes * sizeof(*counts));
	*total = 0;
	for (size_t i = 0; i < train->classes; i++)
		*total += counts[i];
	return counts;
}

/* The weight of a class is inversely proportional to its samples, and 1 on average over them: as
 * compute_class_weight("balanced") of scikit-learn. */
static void balance(struct class_weights *out)
{
	const struct dataset *train = out->train;
	size_t total, *counts = count_by_class(train, &total), present = 0;

	for (size_t i = 0; i < train->classes; i++)
		present += counts[i] > 0;
	for (size_t i = 0; i < train->classes; i++)
		if (counts[i])
			out->weights[i] =
				(float)((double)total / ((double)present * (double)counts[i]));
	free(counts);
}

int class_weights_new(struct class_weights **out, const struct job *job,
		      const struct dataset *train, bool names, struct error *err)
{
	const struct opt_texts *texts = &job->params.class_weights;
	bool none = class_weights_none(texts);
	struct class_weights *weights;
	int status = 0;

	*out = NULL;
	if (none && !train->masked)
		return 0;
	if (!none && (train->classes == 0 || !train->targets || train->labels != 1))
		return error_set(err, KEY ": class weights need a classification task, but %s",
				 train->classes ? "the targets are tokens"
						: "this is a regression task");
	weights = *out = xcalloc(1, sizeof(*weights));
	weights->train = train;
	if (job->shard.kind == SHARD_IID) {
		weights->whole =
			shard_new(&job->shard, train, job->params.batch, 0, 1, job->params.seed);
		if (job->loader_params.drop_last)
			shard_drop_last(weights->whole);
	}
	if (train->masked) {
		weights->one = (struct batch){ .x = xcalloc(train->labels, sizeof(float)),
					       .targets = xcalloc(train->labels, sizeof(float)),
					       .count = 1 };
		return 0;
	}
	weights->weights = xcalloc(train->classes, sizeof(*weights->weights));
	for (size_t i = 0; i < train->classes; i++)
		weights->weights[i] = 1;
	if (words_are_only(texts, "balanced"))
		balance(weights);
	else if (names)
		status = take_given(weights, texts, err);
	return status;
}

/* The mean weight over the training samples of all hosts. */
static double pooled_mean_weight(const struct class_weights *weights)
{
	size_t total, *counts = count_by_class(weights->train, &total);
	double sum = 0;

	for (size_t i = 0; i < weights->train->classes; i++)
		sum += (double)counts[i] * weights->weights[i];
	free(counts);
	return total ? sum / (double)total : 1;
}

/* Returns the sum of the weights of a training sample's targets. */
static double sample_weight(struct class_weights *weights, uint32_t sample)
{
	const struct dataset *train = weights->train;

	if (weights->weights)
		return weights->weights[(size_t)train->targets[sample]];
	dataset_gather(train, &sample, &weights->one);
	return (double)batch_count_targets(&weights->one, train->labels).count;
}

int class_weights_share(struct class_weights *weights, struct net *net, const struct group *world,
			struct error *err)
{
	const struct dataset *train = weights->train;

	if (weights->weights && coll_broadcast(net, world, group_index(world, 0), weights->weights,
					       train->classes * sizeof(*weights->weights), err) < 0)
		return -1;
	if (weights->whole)
		return 0;
	weights->mean = 0;
	for (uint32_t i = 0; i < train->count; i++)
		weights->mean += sample_weight(weights, i);
	weights->mean =
		train->pooled ? pooled_mean_weight(weights) : weights->mean / (double)train->count;
	return 0;
}

/* Ranks with samples of their own do not know those of others: the mean over all training samples
 * then stands for that over the batch, so that ranks with rare classes keep their weight. */
struct batch class_weights_add(struct class_weights *weights, const struct batch *batch)
{
	struct batch weighted = *batch;
	size_t count, first, total;
	const uint32_t *samples;

	weighted.class_weights = weights->weights;
	weighted.weight_sum = weights->mean * (double)batch->total;
	if (!weights->whole)
		return weighted;
	samples = shard_step(weights->whole, batch->step, &count, &first, &total);
	weighted.weight_sum = 0;
	for (size_t i = 0; i < count; i++)
		weighted.weight_sum += sample_weight(weights, samples[i]);
	return weighted;
}

void class_weights_free(struct class_weights *weights)
{
	if (!weights)
		return;
	shard_free(weights->whole);
	free(weights->weights);
	free(weights->one.x);
	free(weights->one.targets);
	free(weights);
}
