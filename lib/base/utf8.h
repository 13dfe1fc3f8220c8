/* Decodes and encodes UTF-8. */
#ifndef DSTRAIN_LIB_BASE_UTF8_H
#define DSTRAIN_LIB_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { UTF8_MOST = 0x10ffff }; /* the largest code point */

/* Returns the length of the character at `text`, which has `length` bytes, and its code point; 0 if
 * it is invalid. */
size_t utf8_next(const unsigned char *text, size_t length, uint32_t *code);
size_t utf8_put(unsigned char out[4], uint32_t code); /* its length */
bool utf8_is_valid(const char *text, size_t length);
/* Length of the longest prefix that is valid UTF-8 without control characters (C0, DEL, C1). */
size_t utf8_printable(const char *text, size_t length);
/* Replaces white space by ' ', and each byte of other control characters and of invalid UTF-8 by
 * '?'. */
void utf8_mask_controls(char *text);

#endif
