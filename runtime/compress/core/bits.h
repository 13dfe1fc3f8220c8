/* Packs arrays of 1- to 16-bit fields into a bit stream, least significant bit first. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_BITS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_BITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BITS_MOST = 16 };

/* Returns the bytes needed for `count` fields of `width` bits, zero-padded to a whole byte. */
size_t bits_size(size_t count, unsigned width);

/* codes[i] < 2^width. Writes exactly bits_size() bytes. */
void bits_pack(unsigned char *out, const uint16_t *codes, size_t count, unsigned width);
void bits_unpack(uint16_t *codes, const unsigned char *bytes, size_t count, unsigned width);

/* Returns true if the padding is zero. */
bool bits_end_well(const unsigned char *bytes, size_t count, unsigned width);

#endif
