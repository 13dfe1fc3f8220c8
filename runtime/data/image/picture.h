/* One JPEG or PNG file, and the sample that it becomes: upright, opaque, resized and cropped. */
#ifndef DSTRAIN_RUNTIME_DATA_IMAGE_PICTURE_H
#define DSTRAIN_RUNTIME_DATA_IMAGE_PICTURE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/error.h"

enum { PICTURE_MOST_SIZE = 2048 };

enum picture_background { PICTURE_WHITE, PICTURE_BLACK };

struct picture_params {
	size_t size;	 /* side of the sample, in pixels */
	size_t channels; /* 1 or 3 */
	int background;	 /* enum picture_background */
	bool xmp;	 /* use the XMP orientation if EXIF has none */
};

enum picture_status {
	PICTURE_READ,
	PICTURE_UNSUPPORTED, /* neither JPEG nor PNG */
	PICTURE_INVALID,     /* unreadable, corrupt, truncated or too large */
	PICTURE_DEFERRED,    /* see picture.shares_memory */
};

/* Properties of an image that the user should know about. */
enum picture_trait {
	PICTURE_TRANSPARENT, /* some pixels were blended with the background */
	PICTURE_DEEP,	     /* 16 bits were reduced to 8 */
	PICTURE_DECOLOURED,  /* colour was reduced to one channel */
	PICTURE_STRAY_BYTES, /* the JPEG decoder skipped bytes */
	PICTURE_TRAITS,
};

/* The caller sets the first four fields and zeroes the others. */
struct picture {
	const char *path;
	const struct picture_params *params; /* NULL: read only the header */
	uint8_t *sample;		     /* [channels][size][size] */
	bool shares_memory; /* other threads are decoding: defer an image that needs much memory */

	enum picture_status status;
	const char *type; /* file type, such as "JPEG" or "WebP"; NULL: unknown */
	uint64_t file_bytes;
	size_t width, height; /* as stored */
	bool grey;
	bool traits[PICTURE_TRAITS];
	struct error err; /* for PICTURE_UNSUPPORTED and PICTURE_INVALID; lacks the file name */
};

/* Returns the size of a sample. */
static inline size_t picture_bytes(const struct picture_params *params)
{
	return params->channels * params->size * params->size;
}

#endif
