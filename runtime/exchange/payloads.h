/* Framing of the payloads in a message: one for each piece of a vector, after its length. */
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
	bool as_sum; /* has the encoding of sums (runtime/compress/core/sums.h) */
};

/* Reader of a message. */
struct payloads {
	const unsigned char *next, *end;
	size_t length; /* bytes of the whole message */
};

/* Writes the header of a payload of at most 2 GiB. */
void payloads_put_prefix(unsigned char *out, size_t length, bool as_sum);

struct payloads payloads_of(const unsigned char *message, size_t length);
/* -1 and err if the next payload is incomplete, or if bytes follow the last one. */
int payloads_next(struct payloads *payloads, struct coded *payload, struct error *err);
int payloads_end(const struct payloads *payloads, struct error *err);

#endif
