/* Distinguishes training, validation and test data. */
#include "cmd/train/split.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cmd/cli/flags.h"
#include "cmd/train/job_load.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/best.h"
#include "lib/orchestrator/result.h"
#include "lib/protocol/eval_metrics.h"

static bool is_same_file(const char *one, const char *two)
{
	struct stat a, b;

	return strcmp(one, two) == 0 || (stat(one, &a) == 0 && stat(two, &b) == 0 &&
					 a.st_dev == b.st_dev && a.st_ino == b.st_ino);
}

static bool is_listed(const char *path, char ***files, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (is_same_file(path, *files[i]))
			return true;
	return false;
}

static const char *compare_files(struct job *job, struct job *recorded, bool selects)
{
	size_t count, known_count;
	char ***files = job_files(job, &count), ***known = job_files(recorded, &known_count);
	bool repeated = false, unseen = false;

	for (size_t i = 0; i < count; i++) {
		repeated |= is_listed(*files[i], files, i);
		unseen |= !is_listed(*files[i], known, known_count);
	}
	free(files);
	free(known);
	return repeated ? "training" : eval_split(selects && !unseen);
}

static bool is_of_sweep(const char *recipe)
{
	const char *slash = strrchr(recipe, '/');
	char *dir = slash ? xstrndup(recipe, (size_t)(slash - recipe)) : xstrdup(".");
	bool found = result_in_sweep(dir);

	free(dir);
	return found;
}

const char *split_name(const char *recipe, const struct flags *flags)
{
	struct job_load recorded = { .trained = true, .recorded = !flags->recipe, .alone = true };
	struct job_load changed = recorded;
	const char *name = eval_split(false);
	const struct flags none = { 0 };

	if (job_load(&recorded, recipe, &none) == 0 && job_load(&changed, recipe, flags) == 0)
		name = compare_files(&changed.job, &recorded.job,
				     recorded.job.params.best != BEST_NONE || is_of_sweep(recipe));
	job_load_release(&changed);
	job_load_release(&recorded);
	return name;
}
