/* Serialises a parsed dataset to a file, so that other processes can map it instead of parsing
 * again. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_DATASET_IMAGE_H
#define DSTRAIN_RUNTIME_DATA_CORE_DATASET_IMAGE_H

struct dataset;
struct error;

/* Writes a dataset of a `parsed` format to an empty file, without its words and schema. */
int dataset_image_write(int fd, const struct dataset *dataset, struct error *err);
/* Maps a file from dataset_image_write. The descriptor may be closed afterwards. */
int dataset_image_map(struct dataset *out, int fd, struct error *err);

#endif
