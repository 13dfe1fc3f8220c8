/* Output queue of a worker: any thread queues frames, and one thread writes them to stdout. */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_OUTBOX_H
#define DSTRAIN_RUNTIME_CHECKPOINT_OUTBOX_H

#include <stddef.h>

struct buf;
struct error;
struct outbox;

struct outbox *outbox_new(int fd, struct error *err); /* borrows fd */
/* Queues the bytes of `frames` and empties it. Does not block. */
void outbox_send(struct outbox *outbox, struct buf *frames);
/* Blocks until at most `bytes` are queued, or until the deadline: bounds the memory of large
 * senders. */
void outbox_wait(struct outbox *outbox, size_t bytes, double deadline);

/* From here on, a write error does not end the process: all later frames are dropped. */
void outbox_outlive(struct outbox *outbox);
/* Drops all frames from here on, and ends every wait: nobody reads the stream any more. */
void outbox_close(struct outbox *outbox);
/* Forgets what is queued of checkpoints. */
void outbox_drop_files(struct outbox *outbox);

#endif
