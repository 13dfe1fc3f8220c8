/* EXIF metadata, from its TIFF header on. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "runtime/data/image/exif.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	unsigned orientation = exif_orientation(bytes, length, exif_xmp_orientation(bytes, length));

	assert(orientation >= 1 && orientation <= 8);
	return 0;
}
