/* Sends a whole file in control messages. */
#ifndef DSTRAIN_TESTS_SUPPORT_CONTROL_FILE_H
#define DSTRAIN_TESTS_SUPPORT_CONTROL_FILE_H

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/protocol/control.h"

static inline void control_put_file(struct buf *out, unsigned rank, uint64_t step, const char *name,
				    const void *bytes, size_t length)
{
	char *copy = xstrdup(name);
	struct control_chunk chunk = { .step = step, .size = length, .name = copy };

	do {
		chunk.bytes = (const char *)bytes + chunk.offset;
		chunk.length = length - chunk.offset;
		if (chunk.length > CONTROL_CHUNK)
			chunk.length = CONTROL_CHUNK;
		control_put_chunk(out, rank, &chunk);
		chunk.offset += chunk.length;
	} while (chunk.offset < length);
	free(copy);
}

#endif
