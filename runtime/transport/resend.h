/*
 * A connection's retransmission buffer, which retains unacknowledged bytes in case the connection
 * breaks. It borrows the buffers of complete messages, and copies their unacknowledged bytes only
 * when their owners need the buffers back.
 */
#ifndef DSTRAIN_RUNTIME_RESEND_H
#define DSTRAIN_RUNTIME_RESEND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "lib/base/buf.h"
#include "runtime/transport/queue.h"

struct mailbox;

/* Set `box` and `view` and zero the rest. */
struct resend {
	struct mailbox *box;
	uint32_t view;
	struct buf header;

	/* Copied bytes, which precede the bytes of borrowed messages. */
	unsigned char *memory;
	size_t capacity;
	size_t at, length;
	size_t most; /* length above which resend_is_full */

	struct queue borrowed;
	size_t borrowed_bytes; /* with headers */
};

/* Appends a complete message that is lent. */
void resend_borrow(struct resend *resend, struct net_request *message);
/* Returns borrowed messages to their owners if they lie before the last `unconfirmed` bytes. Also
 * copies and returns all messages up to `until`, unless that is NULL or already returned. */
void resend_return(struct resend *resend, size_t unconfirmed, const struct net_request *until);
/* Copies the last `length` bytes of the two parts, while no message is borrowed. */
void resend_copy(struct resend *resend, const struct iovec parts[2], size_t length);
/* True if resend_trim must be called before copying `more` bytes. Rare for short messages. */
bool resend_is_full(const struct resend *resend, size_t more);
/* Drops acknowledged copies. */
void resend_trim(struct resend *resend, size_t unconfirmed);
void resend_shrink(struct resend *resend); /* frees unused capacity */

size_t resend_length(const struct resend *resend);
/* Returns the bytes starting `again` bytes before the end, and sets *length to the contiguous
 * count. Valid until the next call. */
const void *resend_bytes(struct resend *resend, size_t again, size_t *length);
void resend_release(struct resend *resend); /* once no thread waits for messages */

#endif
