/* The weights of a pretrained model: one or more safetensors files, mapped read-only. */
#ifndef DSTRAIN_LIB_CHECKPOINT_PRETRAINED_H
#define DSTRAIN_LIB_CHECKPOINT_PRETRAINED_H

#include <stddef.h>

#include "lib/checkpoint/safetensors.h"

struct error;

struct pretrained_file {
	void *bytes;
	size_t length;
};

/* Maps one file of any format. */
int pretrained_map(struct pretrained_file *out, const char *path, struct error *err);
void pretrained_unmap(const struct pretrained_file *file);

struct pretrained {
	/* The tensors of all files, with the names and shapes that the files give them. Their
	 * `bytes` point into the mappings and may be unaligned. See safetensors_find. */
	struct safetensors tensors;
	struct pretrained_file *files;
	size_t file_count;
};

/* Maps the files. Fails if two of them have a tensor of the same name. */
int pretrained_open(struct pretrained *out, char *const *paths, size_t count, struct error *err);
/* Lets the kernel reclaim the pages that this process has read. The tensors remain valid. */
void pretrained_evict(const struct pretrained *pretrained);
void pretrained_release(struct pretrained *pretrained);

#endif
