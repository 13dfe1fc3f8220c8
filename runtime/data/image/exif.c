/* EXIF metadata is a TIFF file: the byte order ("II" or "MM"), the number 42, and the offset of a
 * directory. Each entry of the directory has a tag, a type, a count and a value. */
#include "runtime/data/image/exif.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

enum { HEADER = 8, ENTRY = 12, TAG_ORIENTATION = 274, TYPE_SHORT = 3, TYPE_LONG = 4 };

static uint32_t integer_at(const uint8_t *at, size_t width, bool big_endian)
{
	uint32_t value = 0;

	for (size_t i = 0; i < width; i++)
		value = value << 8 | at[big_endian ? i : width - 1 - i];
	return value;
}

static unsigned valid_or_upright(uint32_t value)
{
	return value >= 1 && value <= 8 ? value : EXIF_UPRIGHT;
}

unsigned exif_orientation(const uint8_t *tiff, size_t length, unsigned fallback)
{
	bool big = length >= HEADER && memcmp(tiff, "MM\0*", 4) == 0;
	size_t at, count;

	if (length < HEADER || (!big && memcmp(tiff, "II*\0", 4) != 0))
		return fallback;
	at = integer_at(tiff + 4, 4, big);
	if (at > length - 2)
		return fallback;
	count = integer_at(tiff + at, 2, big);
	for (at += 2; count > 0 && length - at >= ENTRY; count--, at += ENTRY) {
		uint32_t type = integer_at(tiff + at + 2, 2, big);
		uint32_t value = integer_at(tiff + at + 8, type == TYPE_LONG ? 4 : 2, big);

		if (integer_at(tiff + at, 2, big) == TAG_ORIENTATION)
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
