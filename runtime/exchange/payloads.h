/* Message framing: one length-prefixed payload for each piece of a vector. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_PAYLOADS_H
#define DSTRAIN_RUNTIME_EXCHANGE_PAYLOADS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;

enum { PAYLOADS_PREFIX = sizeof(uint32_t) };

struct coded {
	const unsigned char *bytes; /* points into the message */
	size_t length;
	bool as_sum; /* encoded as a sum (runtime/compress/core/sums.h) */
};

/* A message reader. */
struct payloads {
	const unsigned char *next, *end;
	size_t length; /* bytes of the whole message */
};

/* Writes the header of a payload of at most 2 GiB. */
void payloads_put_prefix(unsigned char *out, size_t length, bool as_sum);

struct payloads payloads_of(const unsigned char *message, size_t length);
/* Fail if the next payload is truncated, or if bytes follow the last payload. */
int payloads_next(struct payloads *payloads, struct coded *payload, struct error *err);
int payloads_end(const struct payloads *payloads, struct error *err);

#endif
