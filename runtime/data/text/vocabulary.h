/* Vocabulary: words and their numbers, the most frequent first. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_VOCABULARY_H
#define DSTRAIN_RUNTIME_DATA_TEXT_VOCABULARY_H

#include <stddef.h>
#include <stdint.h>

/* Zeroed is valid and empty. */
struct vocabulary {
	struct word {
		char *text; /* owned */
		size_t length, times;
	} * words;	 /* [count]; by number after ranking */
	uint32_t *slots; /* [room], a power of two: 1 + the number of a word; 0: free */
	size_t count, room;
};

#define VOCABULARY_NONE UINT32_MAX

/* Counts an occurrence of a word. */
void vocabulary_add(struct vocabulary *vocabulary, const char *text, size_t length);
/* Numbers the words by descending frequency, equally frequent ones by their bytes; drops all from
 * number `most` on. */
void vocabulary_rank(struct vocabulary *vocabulary, size_t most);
/* Returns VOCABULARY_NONE for an unknown word. */
uint32_t vocabulary_find(const struct vocabulary *vocabulary, const char *text, size_t length);
void vocabulary_release(struct vocabulary *vocabulary);

/* The next word of a text: letters and digits of any script, folded to lower case in place. NULL:
 * end of text. */
char *vocabulary_word(char **next, size_t *length);
/* As in version 1 of a recipe: only ASCII letters change their case, and all other characters count
 * as letters. */
char *vocabulary_word_ascii(char **next, size_t *length);

#endif
