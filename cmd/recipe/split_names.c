/*
 * Words such as "test" also occur in ordinary names, so splits are certain only in two cases:
 * - A name is plain: it has no other meaningful word, as in "test-01.csv" or "split=train".
 * - Two names differ only in that word, as "seg_train" and "seg_test" do.
 * Names that are not plain, and the words "valid" and "dev", also need a name with "train".
 */
#include "cmd/recipe/split_names.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"

static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

struct split_word {
	const char *word;
	enum shard_split split;
	bool needs_train;
};

struct split_name {
	const struct split_word *word; /* NULL: none */
	const char *start, *at;	       /* of the path's component, and of the word in it */
	bool plain;
};

static const struct split_word *find_split_word(const char *text, size_t length)
{
	static const struct split_word words[] = {
		{ "train", SPLIT_TRAIN, true },	     { "training", SPLIT_TRAIN, true },
		{ "test", SPLIT_TEST, false },	     { "testing", SPLIT_TEST, false },
		{ "val", SPLIT_VALIDATION, false },  { "validation", SPLIT_VALIDATION, false },
		{ "valid", SPLIT_VALIDATION, true }, { "dev", SPLIT_VALIDATION, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (split_is_word(text, length, words[i].word))
			return &words[i];
	return NULL;
}

static bool is_filler(const char *text, size_t length)
{
	static const char *const words[] = { "data",  "dataset", "set",	  "subset", "split",
					     "batch", "part",	 "shard", "images" };

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (split_is_word(text, length, words[i]))
			return true;
	return false;
}

/* Returns the length of the text before any number, extension or further component. */
static size_t suffix_length(const char *text)
{
	return strcspn(text, "0123456789./");
}

static struct split_name read_component(const char *start)
{
	struct split_name name = { .start = start, .plain = true };
	const char *end = start + strcspn(start, "/");

	for (const char *at = start; (at += strcspn(at, letters)) < end;) {
		size_t length = strspn(at, letters);

		if (!name.word && (name.word = find_split_word(at, length))) {
			name.at = at;
			end = at + suffix_length(at);
		} else if (!is_filler(at, length)) {
			name.plain = false;
		}
		at += length;
	}
	name.plain = name.plain && name.word;
	return name;
}

/* Prefers the first plain component. */
static struct split_name read_split_name(const char *path)
{
	struct split_name best = { 0 };

	for (; *path && !best.plain; path += strspn(path, "/")) {
		struct split_name name = read_component(path);

		if (!best.word || name.plain)
			best = name;
		path += strcspn(path, "/");
	}
	return best;
}

/* Adds the name, without its word, to `own`. Returns true if `other` has it too. */
static bool has_twin(const struct split_name *name, struct opt_texts *own,
		     const struct opt_texts *other)
{
	const char *suffix = name->at + strlen(name->word->word);
	SCOPED_FREE char *rest = xasprintf("%.*s/%.*s", (int)(name->at - name->start), name->start,
					   (int)suffix_length(suffix), suffix);
	bool found = opt_texts_contain(other, rest);

	if (!opt_texts_contain(own, rest))
		opt_texts_add(own, rest);
	return found;
}

enum shard_split *split_names_find(char *const *paths, size_t count, size_t root)
{
	enum shard_split *splits = xcalloc(count, sizeof(*splits));
	SCOPED_FREE struct split_name *names = xcalloc(count, sizeof(*names));
	struct opt_texts seen[2] = { 0 }; /* [is training data] */
	bool certain = false;

	for (size_t i = 0; i < count; i++) {
		bool train;

		names[i] = read_split_name(paths[i] + root);
		if (!names[i].word)
			continue;
		train = names[i].word->split == SPLIT_TRAIN;
		if (has_twin(&names[i], &seen[train], &seen[!train]) || names[i].plain)
			certain = true;
	}
	for (size_t i = 0; certain && i < count; i++)
		if (names[i].word &&
		    (seen[true].count || (names[i].plain && !names[i].word->needs_train)))
			splits[i] = names[i].word->split;
	opt_texts_release(&seen[false]);
	opt_texts_release(&seen[true]);
	return splits;
}

/* Returns the length of the first word, which is 4 in "loanTest" and in "testdata". */
static size_t word_length(const char *text)
{
	size_t length = strspn(text, letters);

	for (size_t i = 1; i < length; i++)
		if ((islower((unsigned char)text[i - 1]) && isupper((unsigned char)text[i])) ||
		    (find_split_word(text, i) && is_filler(text + i, length - i)))
			return i;
	return length ? length : 1;
}

/* Separates joined words and replaces synonyms before it reads the name. */
static enum shard_split guess_split(const char *path)
{
	static const struct {
		const char *from, *to;
	} synonyms[] = {
		{ "eval", "val" },     { "evaluation", "val" }, { "holdout", "test" },
		{ "heldout", "test" }, { "t10k", "test" },
	};
	SCOPED_BUF struct buf words = { 0 };
	const struct split_word *word;

	for (size_t length; *path; path += length) {
		length = word_length(path);
		if (split_is_word(path, length, "the")) /* a title, such as "The Test of Time" */
			break;
		for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++)
			if (length <= strlen(synonyms[i].from) &&
			    split_is_word(path, strlen(synonyms[i].from), synonyms[i].from))
				buf_addf(&words, "%s_", synonyms[i].to);
		buf_addf(&words, "%.*s_", (int)length, path);
	}
	word = read_split_name(buf_text(&words)).word;
	return word ? word->split : SPLIT_NONE;
}

/* True if all names include the stem of `path`, as "loans_test.csv" does for "loans.csv". */
static bool is_common_stem(const char *path, char *const *paths, size_t count, size_t root)
{
	SCOPED_FREE char *stem = xstrndup(path + root, strcspn(path + root, "."));

	for (size_t i = 0; i < count; i++)
		if (!strstr(paths[i] + root, stem))
			return false;
	return true;
}

enum shard_split *split_names_guess(char *const *paths, size_t count, size_t root)
{
	SCOPED_FREE enum shard_split *splits = xcalloc(count, sizeof(*splits));
	size_t found[SPLIT_COUNT] = { 0 }, unnamed = 0;

	for (size_t i = 0; i < count; i++) {
		splits[i] = guess_split(paths[i] + root);
		found[splits[i]]++;
		if (splits[i] == SPLIT_NONE)
			unnamed = i;
	}
	if (found[SPLIT_TEST] + found[SPLIT_VALIDATION] == 0 || 2 * found[SPLIT_NONE] > count)
		return split_names_find(paths, count, root);
	if (found[SPLIT_TRAIN])
		return TAKE(splits);
	if (found[SPLIT_NONE] != 1 || !is_common_stem(paths[unnamed], paths, count, root))
		return split_names_find(paths, count, root);
	splits[unnamed] = SPLIT_TRAIN;
	return TAKE(splits);
}

bool split_names_suggests_test(const char *path)
{
	return guess_split(path) > SPLIT_TRAIN;
}

bool split_is_word(const char *text, size_t length, const char *word)
{
	return length == strlen(word) && strncasecmp(text, word, length) == 0;
}
