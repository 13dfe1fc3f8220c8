/* Framing of the payloads in a message. */
#include "runtime/exchange/payloads.h"

#include <string.h>

#include "lib/base/error.h"

static const uint32_t AS_SUM = UINT32_C(1) << 31;

void payloads_put_prefix(unsigned char *out, size_t length, bool as_sum)
{
	uint32_t word = (uint32_t)length | (as_sum ? AS_SUM : 0);

	memcpy(out, &word, PAYLOADS_PREFIX);
}

struct payloads payloads_of(const unsigned char *message, size_t length)
{
	return (struct payloads){ .next = message, .end = message + length, .length = length };
}

int payloads_next(struct payloads *payloads, struct coded *payload, struct error *err)
{
	size_t left = (size_t)(payloads->end - payloads->next);
	uint32_t word = 0;

	if (left >= PAYLOADS_PREFIX)
		memcpy(&word, payloads->next, PAYLOADS_PREFIX);
	if (left < PAYLOADS_PREFIX || (word & ~AS_SUM) > left - PAYLOADS_PREFIX)
		return error_peer(err,
				  "a compressed message of %zu bytes is truncated (protocol error)",
				  payloads->length);
	*payload = (struct coded){ .bytes = payloads->next + PAYLOADS_PREFIX,
				   .length = word & ~AS_SUM,
				   .as_sum = word & AS_SUM };
	payloads->next = payload->bytes + payload->length;
	return 0;
}

int payloads_end(const struct payloads *payloads, struct error *err)
{
	if (payloads->next == payloads->end)
		return 0;
	return error_peer(err, "a compressed message of %zu bytes is too long (protocol error)",
			  payloads->length);
}
