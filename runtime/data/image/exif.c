/* EXIF metadata is a TIFF file: the byte order ("II" or "MM"), the number 42, and the offset of a
 * directory. Each entry of the directory has a tag, a type, a count and a value. */
#include "runtime/data/image/exif.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

#include "lib/base/bytes.h"

enum { HEADER = 8, ENTRY = 12, TAG_ORIENTATION = 274, TYPE_SHORT = 3, TYPE_LONG = 4 };

static unsigned valid_or_upright(uint64_t value)
{
	return value >= 1 && value <= 8 ? (unsigned)value : EXIF_UPRIGHT;
}

unsigned exif_orientation(const uint8_t *tiff, size_t length, unsigned fallback)
{
	bool big = length >= HEADER && memcmp(tiff, "MM\0*", 4) == 0;
	size_t at, count;

	if (length < HEADER || (!big && memcmp(tiff, "II*\0", 4) != 0))
		return fallback;
	at = bytes_integer(tiff + 4, 4, big);
	if (at > length - 2)
		return fallback;
	count = bytes_integer(tiff + at, 2, big);
	for (at += 2; count > 0 && length - at >= ENTRY; count--, at += ENTRY) {
		uint64_t type = bytes_integer(tiff + at + 2, 2, big);
		uint64_t value = bytes_integer(tiff + at + 8, type == TYPE_LONG ? 4 : 2, big);

		if (bytes_integer(tiff + at, 2, big) == TAG_ORIENTATION)
			return type == TYPE_SHORT || type == TYPE_LONG ? valid_or_upright(value)
								       : EXIF_UPRIGHT;
	}
	return fallback;
}

unsigned exif_xmp_orientation(const uint8_t *xmp, size_t length)
{
	static const char *const forms[] = { "tiff:Orientation=\"", "tiff:Orientation>", NULL };

	for (size_t at = 0; at < length; at++)
		for (const char *const *form = forms; xmp[at] == 't' && *form; form++) {
			size_t digit = at + strlen(*form);

			if (digit < length && memcmp(xmp + at, *form, digit - at) == 0 &&
			    isdigit(xmp[digit]))
				return valid_or_upright((uint32_t)(xmp[digit] - '0'));
		}
	return EXIF_UPRIGHT;
}
