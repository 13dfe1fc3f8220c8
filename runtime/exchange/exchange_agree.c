/* Agreement of all members on the sizes that votes depend on. */
#include "runtime/exchange/exchange_internal.h"

#include <string.h>

#include "lib/base/error.h"

/* largest[count] becomes the maximum over the group. */
static int agree_on_maximum(struct exchange *exchange, const struct group *group, float *largest,
			    size_t count, struct error *err)
{
	struct coll_round *round = exchange->agreement;
	size_t bytes = count * sizeof(*largest), *most = exchange->numbers, length;

	for (int i = 0; i < group->count; i++)
		most[i] = bytes;
	coll_round_begin(round, exchange->env.net, group, COLL_SAME_DIRECT, 0, most, most);
	memcpy(coll_round_buffer(round, group->index), largest, bytes);
	coll_round_send(round, group->index, bytes);
	for (int i = 0; i < group->count; i++) {
		const unsigned char *sizes = coll_round_take(round, i, &length, err);
		float other;

		if (!sizes)
			return -1;
		if (length != bytes)
			return error_peer(err,
					  "rank %d sent %zu bytes of scale factors, expected %zu "
					  "(protocol error)",
					  group->ranks[i], length, bytes);
		for (size_t k = 0; k < count; k++) {
			memcpy(&other, sizes + k * sizeof(other), sizeof(other));
			largest[k] = other > largest[k] ? other : largest[k];
		}
	}
	return coll_round_end(round, err);
}

int exchange_agree(struct exchange *exchange, const struct transfer *transfers, size_t count,
		   struct error *err)
{
	size_t first, end;
	bool needed = false;
	float *sizes;

	coder_sizes(exchange->coder, &first);
	for (size_t i = 0; i < count; i++) {
		const struct vector *due = &transfers[i].due;

		needed |= coder_measure(exchange->coder, due->offset, due->x, due->count);
	}
	if (!needed)
		return 0;
	sizes = coder_sizes(exchange->coder, &end);
	return agree_on_maximum(exchange, transfers->due.group, sizes + first, end - first, err);
}
