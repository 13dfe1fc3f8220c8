/* Vocabulary: maps words to IDs, most frequent first. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_VOCABULARY_H
#define DSTRAIN_RUNTIME_DATA_TEXT_VOCABULARY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zeroed is valid and empty. */
struct vocabulary {
	struct word {
		char *text; /* owned */
		size_t length, times;
	} * words;	 /* [count], indexed by ID */
	uint32_t *slots; /* hash table [capacity], a power of two: word ID + 1; 0: free */
	size_t count, capacity;
};

#define VOCABULARY_NONE UINT32_MAX

/* Counts an occurrence of a word, and returns its ID. A new word gets the next ID. */
uint32_t vocabulary_add(struct vocabulary *vocabulary, const char *text, size_t length);
/* Assigns IDs by descending frequency, breaking ties by byte order, and keeps the first `most`
 * words. */
void vocabulary_rank(struct vocabulary *vocabulary, size_t most);
/* Copies the `most` most frequent words to an empty vocabulary, without those of count 0. */
void vocabulary_copy_ranked(struct vocabulary *out, const struct vocabulary *counted, size_t most);
/* Returns VOCABULARY_NONE for an unknown word. */
uint32_t vocabulary_find(const struct vocabulary *vocabulary, const char *text, size_t length);
bool vocabulary_has(const struct vocabulary *vocabulary, const char *text);
void vocabulary_release(struct vocabulary *vocabulary);

/* Returns the next word, a run of letters and digits in any script, case-folded in place. Returns
 * NULL at the end of the text. */
char *vocabulary_word(char **next, size_t *length);
/* Word splitter since data.version 4. Chinese and Japanese are written without spaces, so each of
 * their characters is a word. */
char *vocabulary_word_cjk(char **next, size_t *length);
/* Word splitter for data.version 1: lower-cases only ASCII, and treats all non-ASCII characters as
 * letters. */
char *vocabulary_word_ascii(char **next, size_t *length);

/* Receives a word or an n-gram, which is not terminated. */
typedef void vocabulary_visit(void *arg, const char *term, size_t length);
/* Visits the character n-grams of 1 to `longest` characters. The text is case-folded, and has one
 * space at each end and in place of each run of white space. A blank text has none. */
void vocabulary_ngrams(const char *text, size_t longest, vocabulary_visit *visit, void *arg);

#endif
