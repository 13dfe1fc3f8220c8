/* A file of a checkpoint, before it is sent. */
#include "runtime/checkpoint/checkpoint_file.h"

#include <stdlib.h>

#include "lib/checkpoint/safetensors.h"

size_t checkpoint_file_bytes(const struct checkpoint_file *file)
{
	size_t bytes = file->head.length + file->spool.length;

	for (size_t i = 0; i < file->arrays.count; i++)
		bytes += file->arrays.entries[i].count * sizeof(float);
	return bytes;
}

void checkpoint_file_release(struct checkpoint_file *file)
{
	free(file->name);
	buf_release(&file->head);
	checkpoint_arrays_release(&file->arrays);
	state_spool_release(&file->spool);
}
