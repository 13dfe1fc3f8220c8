/* Finds the files that belong to a data file, and writes their keys. */
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/config/registry.h"
#include "lib/system/file.h"
#include "runtime/data/core/data.h"

/* Returns the last occurrence of `part`, or NULL. */
static const char *find_last(const char *name, const char *part)
{
	const char *found = NULL;

	for (const char *at = name; (at = strstr(at, part)); at++)
		found = at;
	return found;
}

char *draft_find_sibling(const char *path, const struct swap *swaps, size_t count)
{
	const char *name = path_base(path);
	size_t stem = draft_stem(name);

	for (size_t i = 0; i < count; i++) {
		const char *from = swaps[i].from[0] ? find_last(name, swaps[i].from) : name + stem;
		SCOPED_FREE char *other = NULL;

		if (!from)
			continue;
		other = xasprintf("%.*s%s%s", (int)(from - path), path, swaps[i].to,
				  from + strlen(swaps[i].from));
		if (strcmp(other, path) != 0 && file_exists(other))
			return TAKE(other);
	}
	return NULL;
}

/* Training selects a checkpoint on data.test, so a validation file is preferred. */
char *draft_find_test(const struct draft *draft, const char *path)
{
	static const struct swap swaps[] = { { "train", "val" },
					     { "train", "valid" },
					     { "train", "validation" },
					     { "train", "dev" },
					     { "training", "validation" },
					     { "training", "dev" },
					     { "Train", "Val" },
					     { "Train", "Valid" },
					     { "Train", "Dev" },
					     { "TRAIN", "DEV" },
					     { "train", "test" },
					     { "train", "t10k" },
					     { "Train", "Test" },
					     { "TRAIN", "TEST" },
					     { "", "-test" },
					     { "", "_test" },
					     { "", ".test" },
					     { ".data", ".test" },
					     { ".trn", ".tst" },
					     { "data_batch_1", "test_batch" } };
	SCOPED_FREE char *appended = xasprintf("%s.t", path); /* as in LIBSVM's collection */
	char *found;

	if (draft->shards.count)
		return draft_shards_test(draft);
	if (draft->alone)
		return NULL;
	found = draft_find_sibling(path, swaps, ARRAY_SIZE(swaps));
	return !found && file_exists(appended) ? TAKE(appended) : found;
}

void draft_add_test_share(struct draft *draft, const char *share)
{
	const struct entry *format = registry_find(&data_formats, draft->format);

	if (recipe_option(format->options, "test_share") &&
	    !settings_has(&draft->given, "data.test"))
		draft_add(&draft->data, "fraction held out for evaluation", "  test_share: %s",
			  share);
}

void draft_add_test(struct draft *draft, const char *share)
{
	draft->test = draft_find_test(draft, draft->path);
	if (draft->test)
		draft_add_path(draft, "test", draft->test, "evaluation data");
	else
		draft_add_test_share(draft, share);
}

void draft_add_files(struct draft *draft, const char *share)
{
	draft_add_path(draft, "train", draft->path, NULL);
	draft_add_test(draft, share);
}

char *draft_find_labels(const struct draft *draft, const struct swap *swaps, size_t count)
{
	if (draft->label && draft->shards.count)
		return draft_shards_first(draft->label);
	return draft->label ? xstrdup(draft->label) : draft_find_sibling(draft->path, swaps, count);
}

int draft_add_pairs(struct draft *draft, const struct swap *swaps, size_t count,
		    const char *const key[2], struct error *err)
{
	SCOPED_FREE char *labels = NULL;
	SCOPED_FREE char *test_labels = NULL;

	if (draft->shards.count)
		return draft_shards_add_pairs(draft, swaps, count, key, err);
	labels = draft_find_labels(draft, swaps, count);
	if (!labels)
		return error_set(err,
				 "no label file found for '%s'; specify one with --label FILE "
				 "(data.train.%s in a recipe)",
				 draft->path, key[1] + strspn(key[1], " "));
	if (!file_exists(labels))
		return error_set(
			err,
			"label file '%s' does not exist; for %s data, --label takes a file, not "
			"a column",
			labels, draft->format);
	draft_add(&draft->data, NULL, "  train:");
	draft_add_path(draft, key[0], draft->path, NULL);
	draft_add_path(draft, key[1], labels, NULL);
	draft->test = draft_find_test(draft, draft->path);
	if (draft->test)
		test_labels = draft->label ? draft_find_test(draft, labels)
					   : draft_find_sibling(draft->test, swaps, count);
	if (test_labels) {
		draft_add(&draft->data, "evaluation data", "  test:");
		draft_add_path(draft, key[0], draft->test, NULL);
		draft_add_path(draft, key[1], test_labels, NULL);
	} else {
		draft_add_test_share(draft, "0.2");
	}
	return 0;
}
