/* Reads an image, or all images below a folder, for predictions. Each record keeps its path. */
#ifndef DSTRAIN_RUNTIME_DATA_IMAGE_IMAGE_ROWS_H
#define DSTRAIN_RUNTIME_DATA_IMAGE_IMAGE_ROWS_H

#include "runtime/data/core/rows.h"

/* Implements rows_source.open. `background` is an enum picture_background. */
int image_rows_open(int background, bool xmp, const struct rows_env *env, struct rows_reader **out,
		    struct error *err);

#endif
