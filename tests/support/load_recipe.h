/* Loads recipes as `dstrain check` does, without starting a process. */
#ifndef DSTRAIN_TESTS_SUPPORT_LOAD_RECIPE_H
#define DSTRAIN_TESTS_SUPPORT_LOAD_RECIPE_H

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "lib/base/memory.h"

#define VALID_RECIPE "data: synthetic\nmodel: softmax\n"

/* Loads `text` as r.yaml. `words` has --auto and the values of --set, separated by spaces. */
static inline int load_recipe(struct job_load *load, const char *text, const char *words)
{
	char *copy = xstrdup(words), *rest;
	struct job_flags flags = { 0 };
	int status;

	for (char *word = strtok_r(copy, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
		if (strcmp(word, "--auto") == 0)
			flags.adapts = true;
		else
			opt_texts_add(&flags.set, word);
	}
	status = job_load_text(load, text, "r.yaml", &flags);
	opt_texts_release(&flags.set);
	free(copy);
	return status;
}

/* Returns the problems of the recipe and of its model on three ranks. The caller frees them. */
static inline char *recipe_problems(const char *text, const char *words)
{
	struct job_load load = { .small_data = true };
	char *problems;

	if (load_recipe(&load, text, words) == 0)
		job_load_has_model(&load, 3);
	problems = xstrdup(buf_text(&load.problems.text));
	job_load_release(&load);
	return problems;
}

struct refusal_case {
	const char *words, *message; /* a part of the message; NULL: the recipe is valid */
};

static inline void assert_refusals(const char *text, const struct refusal_case *cases, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		char *problems = recipe_problems(text, cases[i].words);

		if (cases[i].message ? !strstr(problems, cases[i].message) : problems[0] != '\0')
			fail_msg("with '%s', expected \"%s\", but got: %s", cases[i].words,
				 cases[i].message ? cases[i].message : "", problems);
		free(problems);
	}
}

#endif
