/* Arrays of fields of 1 to 16 bits, as a bit stream: the first field in the lowest bits of a
 * byte. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_BITS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_BITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BITS_MOST = 16 };

/* Bytes for `count` fields of `width` bits, padded with zeros to a whole byte. */
size_t bits_size(size_t count, unsigned width);

/* codes[i] < 2^width. Writes exactly bits_size() bytes. */
void bits_pack(unsigned char *out, const uint16_t *codes, size_t count, unsigned width);
void bits_unpack(uint16_t *codes, const unsigned char *bytes, size_t count, unsigned width);

/* True if the padding is zero. */
bool bits_end_well(const unsigned char *bytes, size_t count, unsigned width);

#endif
