/* A worker's output queue. Any thread may queue frames; one thread writes them to stdout. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_OUTBOX_H
#define DSTRAIN_RUNTIME_CHECKPOINT_OUTBOX_H

#include <stddef.h>

#include "lib/protocol/control.h"

struct buf;
struct error;
struct outbox;

struct outbox *outbox_new(int fd, struct error *err); /* borrows fd */
/* Queues the bytes of `frames` and empties it. Does not block. */
void outbox_send(struct outbox *outbox, struct buf *frames);
/* Queue one frame whose payload is a string or a number. */
void outbox_send_text(struct outbox *outbox, enum control_type type, unsigned rank,
		      const char *text);
void outbox_send_number(struct outbox *outbox, enum control_type type, unsigned rank,
			uint64_t number);
/* Queues the next chunk of a file. Blocks while more than OUTBOX_FILE_BYTES are queued. */
enum { OUTBOX_FILE_BYTES = 4 << 20 };
void outbox_send_chunk(struct outbox *outbox, unsigned rank, const struct control_chunk *chunk);
/* Blocks until at most `bytes` are queued, or until the deadline. Limits the memory of large
 * transfers. */
void outbox_wait(struct outbox *outbox, size_t bytes, double deadline);

/* Makes write errors non-fatal. After an error, all frames are dropped. */
void outbox_outlive(struct outbox *outbox);
/* Drops all further frames and wakes all waiters. Call it when the reader is gone. */
void outbox_close(struct outbox *outbox);
/* Discards queued checkpoint data. */
void outbox_drop_files(struct outbox *outbox);

#endif
