/* A parsed dataset as the bytes of a file, which other processes map instead of parsing again. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_DATASET_IMAGE_H
#define DSTRAIN_RUNTIME_DATA_CORE_DATASET_IMAGE_H

struct dataset;
struct error;

/* Writes to an empty file. Of formats that are `parsed`; without words and schema. */
int dataset_image_write(int fd, const struct dataset *dataset, struct error *err);
/* Maps what dataset_image_write wrote; the descriptor may be closed then. */
int dataset_image_map(struct dataset *out, int fd, struct error *err);

#endif
