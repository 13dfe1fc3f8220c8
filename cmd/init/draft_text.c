/* Recognises prose and source code, the only text for which init chooses a language model, and
 * chooses the features of a table's text columns. */
#include <ctype.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/cells.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/text/signature.h"

enum { SAMPLED_BYTES = 200000, LONGEST_NGRAM = 6 };

/* Counts of bytes, except for words and lines. */
struct text_counts {
	size_t visible, letters, digits, foreign; /* foreign: not ASCII */
	size_t words, lines;
	size_t numbered; /* lines that begin or end with a number, as labelled samples do */
};

static bool is_label(const char *word, size_t length)
{
	return length > 0 && strspn(word, "+-0123456789") >= length &&
	       isdigit((unsigned char)word[length - 1]);
}

static void count_line(struct text_counts *counts, const char *at, const char *end)
{
	bool first = true, numbered = false, last = false;

	for (size_t length; (at += strspn(at, " \t\r")) < end; at += length, first = false) {
		length = strcspn(at, " \t\r\n");
		last = is_label(at, length);
		numbered = numbered || (first && last);
		counts->words++;
		counts->visible += length;
		for (size_t i = 0; i < length; i++) {
			unsigned char c = (unsigned char)at[i];

			counts->letters += c >= 0x80 || isalpha(c) || c == '_';
			counts->digits += isdigit(c) != 0;
			counts->foreign += c >= 0x80;
		}
	}
	counts->lines += !first;
	counts->numbered += numbered || last;
}

bool draft_is_text(const struct head *head)
{
	struct text_counts counts = { 0 };
	SCOPED_BUF struct buf text = { 0 };

	if (head->signature->kind != FILE_TEXT || head->signature->remedy)
		return false;
	for (size_t i = 0; i < head->length; i++) /* UTF-16 has a zero in each ASCII character */
		buf_add(&text, head->bytes + i, head->bytes[i] != 0);
	for (const char *at = buf_text(&text), *end; *at; at = end + (*end != '\0')) {
		end = at + strcspn(at, "\n");
		count_line(&counts, at, end);
	}
	if (2 * counts.letters <= counts.visible || 8 * counts.digits > counts.visible ||
	    (counts.lines >= 10 && 10 * counts.numbered >= 9 * counts.lines))
		return false;
	/* Some scripts have no spaces between words. */
	return 2 * counts.foreign > counts.visible ||
	       (counts.words >= 2 * counts.lines && counts.visible <= 20 * counts.words);
}

int draft_write_text(struct draft *draft, struct error *err)
{
	(void)err;
	draft->lines = true;
	draft_add_files(draft, "0.1");
	draft_jsonl_fields(draft, "use --label FIELD");
	draft_add(&draft->data, "context length, in characters", "  context: 64");
	draft_add(&draft->data, "characters between sequence starts", "  stride: 16");
	return 0;
}

static struct text_counts count_column(const struct profile *profile, size_t column)
{
	struct text_counts counts = { 0 };

	for (size_t i = 0; i < profile_sampled(profile); i++) {
		const char *cell = profile_cell(profile, i, column);

		count_line(&counts, cell, cell + strcspn(cell, "\n"));
	}
	return counts;
}

static bool is_feature(const struct profile *profile, size_t column, enum cell_kind kind)
{
	return column != profile->label && profile->columns[column].kind == kind;
}

static bool has_features(const struct profile *profile, enum cell_kind kind)
{
	for (size_t i = 0; i < profile->width; i++)
		if (is_feature(profile, i, kind))
			return true;
	return false;
}

/* With other features, only long runs of letters qualify, such as DNA or Thai. Codes and file
 * names may reveal the label. */
void draft_find_texts(struct profile *profile)
{
	bool others = has_features(profile, CELL_NUMBER) || has_features(profile, CELL_CATEGORY) ||
		      has_features(profile, CELL_TEXT);

	for (size_t i = 0; i < profile->width; i++) {
		struct text_counts counts;

		if (!is_feature(profile, i, CELL_OMITTED) || !profile->columns[i].unspaced)
			continue;
		counts = count_column(profile, i);
		if (!others || (counts.visible >= 20 * counts.lines &&
				20 * counts.letters >= 19 * counts.visible))
			profile->columns[i].kind = CELL_TEXT;
	}
}

/* True if every text has several short words in ASCII, as people's names and addresses do. */
static bool has_spaced_words(const struct profile *profile)
{
	for (size_t i = 0; i < profile->width; i++) {
		struct text_counts counts;

		if (!is_feature(profile, i, CELL_TEXT))
			continue;
		counts = count_column(profile, i);
		if (counts.words < 2 * counts.lines || counts.visible > 15 * counts.words ||
		    2 * counts.foreign > counts.visible)
			return false;
	}
	return true;
}

static void count_term(void *terms, const char *term, size_t length)
{
	vocabulary_add(terms, term, length);
}

/* Returns the fraction of a sample of the texts that is in words or n-grams that occur once. */
static double rare_fraction(const struct profile *profile, size_t ngrams, size_t *bytes)
{
	SCOPED(vocabulary_release) struct vocabulary terms = { 0 };
	const struct schema_table schema = { .ngrams = ngrams };
	size_t rare = 0, all = 0;

	*bytes = 0;
	for (size_t i = 0; i < profile_sampled(profile) && *bytes < SAMPLED_BYTES; i++)
		for (size_t k = 0; k < profile->width; k++) {
			const char *cell = profile_cell(profile, i, k);
			SCOPED_FREE char *text = NULL;

			if (!is_feature(profile, k, CELL_TEXT))
				continue;
			text = xstrndup(cell, strnlen(cell, SAMPLED_BYTES / 100));
			*bytes += strlen(text);
			/* Version 3 does not split Chinese and Japanese into characters. */
			cells_split(text, &schema, 3, count_term, &terms);
		}
	for (size_t i = 0; i < terms.count; i++) {
		rare += terms.words[i].times == 1 ? terms.words[i].length : 0;
		all += terms.words[i].times * terms.words[i].length;
	}
	return all ? (double)rare / (double)all : 0;
}

void draft_add_text_keys(struct draft *draft, const struct profile *profile)
{
	bool mixed = has_features(profile, CELL_NUMBER) || has_features(profile, CELL_CATEGORY);
	size_t ngrams = 0, bytes;

	if (!has_features(profile, CELL_TEXT))
		return;
	/* The n-grams of a name would only help a model to memorise the rows of a table. */
	if (rare_fraction(profile, 0, &bytes) > 0.4 && !(mixed && has_spaced_words(profile))) {
		/* The longest that mostly recur: about 4 characters of Thai, and 6 of DNA. */
		for (ngrams = 2; ngrams < LONGEST_NGRAM; ngrams++)
			if (rare_fraction(profile, ngrams + 1, &bytes) > 0.2)
				break;
		draft_add(&draft->data, "character n-grams, because few words recur",
			  "  ngrams: %zu", ngrams);
	}
	draft_add(&draft->data, "give long and short texts the same weight", "  normalise: yes");
	/* A small corpus needs its rare words. */
	if (ngrams || mixed || bytes >= SAMPLED_BYTES)
		draft_add(&draft->data, "ignore terms that occur once", "  min_frequency: 2");
}
