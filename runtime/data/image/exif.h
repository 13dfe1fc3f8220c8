/* Reads the orientation from EXIF and XMP metadata. */
#ifndef DSTRAIN_RUNTIME_DATA_IMAGE_EXIF_H
#define DSTRAIN_RUNTIME_DATA_IMAGE_EXIF_H

#include <stddef.h>
#include <stdint.h>

enum { EXIF_UPRIGHT = 1 };

/* Returns the orientation, from 1 to 8, given the metadata from its TIFF header on. As in image
 * viewers, an invalid value means EXIF_UPRIGHT. Returns `fallback` if there is no value. */
unsigned exif_orientation(const uint8_t *tiff, size_t length, unsigned fallback);
/* Returns the first tiff:Orientation of an XMP packet, as Pillow finds it, or EXIF_UPRIGHT. */
unsigned exif_xmp_orientation(const uint8_t *xmp, size_t length);

#endif
