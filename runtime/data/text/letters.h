/* Letters and digits of any script, independent of the host's locales, on which those of the C
 * library depend. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_LETTERS_H
#define DSTRAIN_RUNTIME_DATA_TEXT_LETTERS_H

#include <stdbool.h>
#include <stdint.h>

bool letters_has(uint32_t code);       /* a letter or a digit */
bool letters_is_number(uint32_t code); /* a digit, or another sign for a number */
bool letters_joins(
	uint32_t code); /* an accent, a vowel sign or a joiner: part of the preceding letter */
/* Case folding: one result for all cases of a letter, never longer in UTF-8 than `code`. */
uint32_t letters_small(uint32_t code);

#endif
