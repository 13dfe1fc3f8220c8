/* Recognises checkpoints, and their order, by the names of a program's files. */
#include "lib/protocol/output_names.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "lib/base/path.h"
#include "lib/protocol/output_files.h"

#define DIGITS "0123456789"

bool output_is_loose(const char *name)
{
	static const char *const media[] = { ".png",  ".jpg",	".jpeg", ".gif", ".svg",
					     ".pdf",  ".wav",	".mp4",	 ".tmp", ".html",
					     ".lock", ".wandb", NULL };

	return output_is_log(name) || path_has_extension(name, media);
}

bool output_is_state(const char *name)
{
	static const char *const arrays[] = { ".bin", ".pkl", ".pickle", ".npz", ".joblib", NULL };

	return output_is_model(name) || path_has_extension(name, arrays) ||
	       (!output_is_loose(name) && (strstr(name, "ckpt") || strstr(name, "checkpoint")));
}

/* True if one of the words, perhaps in the plural, and separators come before name[at]. */
static bool follows(const char *name, size_t at, const char *const *words)
{
	while (at && strchr("-_=./", name[at - 1]))
		at--;
	if (at && name[at - 1] == 's')
		at--;
	for (; *words; words++)
		if (at >= strlen(*words) &&
		    strncasecmp(name + at - strlen(*words), *words, strlen(*words)) == 0)
			return true;
	return false;
}

static struct output_number number_at(const char *name, size_t at)
{
	static const char *const steps[] = { "step", "epoch", "iter", "iteration", NULL };
	static const char *const saves[] = { "checkpoint", "ckpt", NULL };
	struct output_number number = { .parent = at,
					.start = at,
					.end = at + strcspn(name + at, "/") };

	while (number.parent && name[number.parent - 1] != '/')
		number.parent--;
	for (const char *digit = name + at; isdigit((unsigned char)*digit); digit++)
		number.value = 10 * number.value + (uint64_t)(*digit - '0');
	number.is_directory = name[number.end] == '/';
	number.is_step = follows(name, at, steps);
	number.is_labelled =
		number.is_step || (follows(name, at, saves) &&
				   strncmp(name + at + strspn(name + at, DIGITS), "-of-", 4) != 0);
	return number;
}

/* DeepSpeed's checkpoint-5/global_step5/ is one checkpoint, but epochs-9/checkpoint-5/ is not. */
bool output_number_find(struct output_number *out, const char *name)
{
	static const char *const parts[] = { "rank", "shard", "part", "state", NULL };
	bool found = false;

	for (size_t at = strcspn(name, DIGITS); name[at]; at += strcspn(name + at, DIGITS)) {
		struct output_number number = number_at(name, at);
		bool is_better = number.is_labelled;

		if (found && out->is_labelled)
			is_better &= number.is_directory && number.parent > out->parent &&
				     number.value != out->value;
		else if (!found && !number.is_directory)
			is_better |= !follows(name, at, parts) && !strstr(name, "-of-") &&
				     strchr(name + at, '.');
		if (is_better)
			*out = number;
		found |= is_better;
		at += strspn(name + at, DIGITS);
	}
	return found;
}

bool output_same_checkpoint(const char *one, const char *other)
{
	struct output_number a, b;

	return output_number_find(&a, one) && output_number_find(&b, other) && a.value == b.value &&
	       a.parent == b.parent && strncmp(one, other, a.parent) == 0;
}

bool output_same_series(const char *one, const char *other)
{
	for (;; one++, other++) {
		one += strspn(one, DIGITS);
		other += strspn(other, DIGITS);
		if (*one != *other || !*one)
			return *one == *other;
	}
}

bool output_same_directory(const char *one, const char *other)
{
	size_t length = (size_t)(path_base(one) - one);

	return strncmp(one, other, length) == 0 && !strchr(other + length, '/');
}
