/* Retransmission buffer of a connection. Copies leave it at the front, so that they are moved only
 * when the memory is used up to its end. */
#include "runtime/transport/resend.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/transport/frame.h"
#include "runtime/transport/mailbox.h"

enum { LEAST = 64 << 10 }; /* copied without asking how much is confirmed */

/* Moves the copies to the front of memory for twice as many. */
static void resend_fit(struct resend *resend, size_t length)
{
	size_t capacity = 2 * (length < LEAST ? LEAST : length);
	unsigned char *memory = resend->memory;

	if (capacity > resend->capacity || capacity <= resend->capacity / 4) {
		memory = xmalloc(capacity);
		resend->capacity = capacity;
	}
	if (resend->length)
		memmove(memory, resend->memory + resend->at, resend->length);
	if (memory != resend->memory)
		free(resend->memory);
	resend->memory = memory;
	resend->at = 0;
}

/* The header and the bytes of a message; valid until the next call. */
static void message_parts(struct resend *resend, const struct net_request *message,
			  struct iovec parts[2])
{
	const struct envelope envelope = { resend->view, message->tag, message->length };

	frame_put(&resend->header, FRAME_MESSAGE, &envelope);
	parts[0] = (struct iovec){ resend->header.data, FRAME_BYTES };
	parts[1] = (struct iovec){ message->bytes, message->length };
}

static bool is_borrowed(const struct resend *resend, const struct net_request *message)
{
	const struct net_request *one = resend->borrowed.first;

	while (one && one != message)
		one = one->next;
	return one;
}

void resend_copy(struct resend *resend, const struct iovec parts[2], size_t length)
{
	size_t second = numbers_min(length, parts[1].iov_len), first = length - second;
	unsigned char *end;

	if (resend->at + resend->length + length > resend->capacity)
		resend_fit(resend, resend->length + length);
	end = resend->memory + resend->at + resend->length;
	if (first)
		memcpy(end, (unsigned char *)parts[0].iov_base + parts[0].iov_len - first, first);
	if (second)
		memcpy(end + first, (unsigned char *)parts[1].iov_base + parts[1].iov_len - second,
		       second);
	resend->length += length;
}

void resend_borrow(struct resend *resend, struct net_request *message)
{
	queue_add(&resend->borrowed, message);
	resend->borrowed_bytes += FRAME_BYTES + message->length;
}

void resend_return(struct resend *resend, size_t unconfirmed, const struct net_request *until)
{
	bool copies = until && is_borrowed(resend, until);
	struct net_request *message;

	while ((message = resend->borrowed.first)) {
		size_t length = FRAME_BYTES + message->length;
		size_t later = resend->borrowed_bytes - length;
		size_t lacks = unconfirmed > later ? numbers_min(unconfirmed - later, length) : 0;
		struct iovec parts[2];

		if (lacks && !copies)
			return;
		if (lacks < length)
			resend_trim(resend, 0);
		if (lacks) {
			message_parts(resend, message, parts);
			resend_copy(resend, parts, lacks);
		}
		copies = copies && message != until;
		resend->borrowed_bytes = later;
		mailbox_finish(resend->box, queue_take(&resend->borrowed), NULL);
	}
}

bool resend_is_full(const struct resend *resend, size_t more)
{
	return resend->length + more > (resend->most ? resend->most : LEAST);
}

void resend_trim(struct resend *resend, size_t unconfirmed)
{
	size_t lacks =
		unconfirmed > resend->borrowed_bytes ? unconfirmed - resend->borrowed_bytes : 0;

	if (resend->length > lacks) {
		resend->at = lacks ? resend->at + resend->length - lacks : 0;
		resend->length = lacks;
	}
	resend->most = resend->length < LEAST / 2 ? LEAST : 2 * resend->length;
}

void resend_shrink(struct resend *resend)
{
	if (resend->capacity > 2 * LEAST)
		resend_fit(resend, resend->length);
}

size_t resend_length(const struct resend *resend)
{
	return resend->length + resend->borrowed_bytes;
}

const void *resend_bytes(struct resend *resend, size_t again, size_t *length)
{
	const struct net_request *message = resend->borrowed.first;
	size_t left = resend->borrowed_bytes; /* from the beginning of `message` */
	struct iovec parts[2];

	assert(again && again <= resend_length(resend));
	if (again > left) {
		*length = again - left;
		return resend->memory + resend->at + resend->length - *length;
	}
	while (left - again >= FRAME_BYTES + message->length) {
		left -= FRAME_BYTES + message->length;
		message = message->next;
	}
	message_parts(resend, message, parts);
	left -= again; /* bytes of the message that the peer has */
	if (left < FRAME_BYTES) {
		*length = FRAME_BYTES - left;
		return (unsigned char *)parts[0].iov_base + left;
	}
	*length = FRAME_BYTES + message->length - left;
	return (unsigned char *)parts[1].iov_base + (left - FRAME_BYTES);
}

void resend_release(struct resend *resend)
{
	struct net_request *message, *next;

	for (message = resend->borrowed.first; message; message = next) {
		next = message->next;
		if (message->detached)
			free(message);
	}
	buf_release(&resend->header);
	free(resend->memory);
	*resend = (struct resend){ 0 };
}
