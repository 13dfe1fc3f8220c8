/* Reads llm.c's GPT-2 checkpoints, such as gpt2_124M.bin. */
#ifndef DSTRAIN_LIB_CHECKPOINT_LLMC_H
#define DSTRAIN_LIB_CHECKPOINT_LLMC_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct safetensors;

bool llmc_found(const void *bytes, size_t length); /* true if the magic number matches */
/* Reads the tensors under nanoGPT's names, without the vocabulary padding. They point into `bytes`,
 * which must outlive them. Sets *heads to the number of attention heads. */
int llmc_read(struct safetensors *out, size_t *heads, const void *bytes, size_t length,
	      struct error *err);

#endif
