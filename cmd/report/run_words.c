/* Expands operands that name directories of runs, such as that of a sweep. */
#define _DEFAULT_SOURCE /* alphasort, scandir */
#include "cmd/report/run_words.h"

#include <dirent.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"

static void add_word(struct run_words *runs, char *word)
{
	runs->words = xgrow(runs->words, runs->count, sizeof(*runs->words));
	runs->words[runs->count++] = word;
}

static bool is_run(const char *dir)
{
	char *recipe = path_join(dir, RUNDIR_RECIPE);
	bool found = file_exists(recipe);

	free(recipe);
	return found;
}

/* Adds the runs in a directory that is no run itself, such as that of a sweep. */
static void add_within(struct run_words *runs, const char *dir)
{
	struct dirent **entries;
	int count = is_run(dir) ? 0 : scandir(dir, &entries, NULL, alphasort);

	for (int i = 0; i < count; i++) {
		char *path = path_join(dir, entries[i]->d_name);

		if (entries[i]->d_name[0] != '.' && is_run(path))
			add_word(runs, path);
		else
			free(path);
		free(entries[i]);
	}
	if (count > 0)
		free(entries);
}

struct run_words run_words_expand(const char *const *operands, size_t count)
{
	struct run_words runs = { 0 };

	for (size_t i = 0; i < count; i++) {
		size_t before = runs.count;

		add_within(&runs, operands[i]);
		if (runs.count == before)
			add_word(&runs, xstrdup(operands[i]));
	}
	return runs;
}

void run_words_release(struct run_words *runs)
{
	for (size_t i = 0; i < runs->count; i++)
		free(runs->words[i]);
	free(runs->words);
	*runs = (struct run_words){ 0 };
}
