/* Nearest known name to a mistyped one, and comparison of spellings. */
#include "lib/base/suggest.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"

enum { LONGEST = 48 };

static bool differ(char a, char b, bool folds)
{
	return folds ? suggest_fold(a) != suggest_fold(b) : a != b;
}

/* Optimal string alignment distance: edits plus swaps of neighbours ("sycn" is 1 from "sync"). */
static size_t suggest_distance(const char *a, const char *b, bool folds)
{
	size_t row[3][LONGEST + 1] = { { 0 } };
	size_t m = strlen(a), n = strlen(b);

	if (m > LONGEST || n > LONGEST)
		return LONGEST;
	for (size_t j = 0; j <= n; j++)
		row[1][j] = j;
	for (size_t i = 1; i <= m; i++) {
		row[2][0] = i;
		for (size_t j = 1; j <= n; j++) {
			size_t best = row[1][j - 1] + differ(a[i - 1], b[j - 1], folds);

			best = numbers_min(best, row[1][j] + 1);
			best = numbers_min(best, row[2][j - 1] + 1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
			    row[0][j - 2] + 1 < best)
				best = row[0][j - 2] + 1;
			row[2][j] = best;
		}
		memcpy(row[0], row[1], sizeof(row[0]));
		memcpy(row[1], row[2], sizeof(row[1]));
	}
	return row[1][n];
}

/* True if other tools use `word` for what dstrain calls `name`. */
static bool is_synonym(const char *word, const char *name)
{
	static const char *const synonyms[][2] = {
		{ "gpu", "cuda" },
		{ "train", "run" },
		{ "fit", "run" },
		{ "evaluate", "eval" },
		{ "infer", "predict" },
		{ "generate", "sample" },
		{ "strategy", "sync" },
		{ "compressor", "compress" },
		{ "dataset", "data" },
		{ "ip", "address" },
		{ "hostname", "address" },
		{ "host", "address" },
		{ "username", "user" },
		{ "key", "identity" },
		{ "rack", "group" },
		{ "workers", "slots" },
		{ "identity_file", "identity" },
		{ "identityfile", "identity" },
		{ "key_file", "identity" },
		{ "target", "label" },
		{ "test_size", "test_share" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++)
		if (suggest_same(word, synonyms[i][0]) && strcmp(name, synonyms[i][1]) == 0)
			return true;
	return false;
}

const char *suggest(const char *word, const char *const *names, size_t count)
{
	size_t nearest = strlen(word) / 3 + 2; /* one edit in a short word, more in a long one */
	const char *found = NULL;

	for (size_t i = 0; i < count; i++) {
		size_t d = suggest_distance(word, names[i], true);
		/* Case and separators only break ties. */
		bool wins_tie = found && d == nearest &&
				suggest_distance(word, names[i], false) <
					suggest_distance(word, found, false);

		if (is_synonym(word, names[i]))
			return names[i];
		if ((d < nearest || wins_tie) && d < strlen(names[i])) {
			nearest = d;
			found = names[i];
		}
	}
	return found;
}

char suggest_fold(char c)
{
	return c && strchr("_-.", c) ? ' ' : (char)tolower((unsigned char)c);
}

bool suggest_same(const char *a, const char *b)
{
	for (; *a && *b; a++, b++)
		if (suggest_fold(*a) != suggest_fold(*b))
			return false;
	return *a == *b;
}
