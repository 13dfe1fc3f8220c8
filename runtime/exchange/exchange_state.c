/* Lists the state of error feedback, of adaptive schemes and of low-rank factors. */
#include "runtime/exchange/exchange_state.h"

#include <string.h>

#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/residual.h"
#include "runtime/exchange/scaled_factors.h"

size_t exchange_state(struct exchange *exchange, struct state_array *arrays)
{
	size_t count = residual_state(exchange->residual, arrays), learnt;
	float *scheme = coder_state(exchange->coder, &learnt);

	if (scheme)
		arrays[count++] = (struct state_array){ "compress", scheme, learnt };
	count += scaled_factors_state(exchange->scaled, arrays + count);
	return count + exchange_factors_state(exchange->factors, arrays + count);
}

void exchange_copy_state(struct exchange *to, struct exchange *from)
{
	struct state_array targets[STATE_ARRAYS], sources[STATE_ARRAYS];
	size_t wanted = exchange_state(to, targets), given = exchange_state(from, sources);

	for (size_t i = 0; i < wanted && i < given; i++)
		if (strcmp(targets[i].name, sources[i].name) == 0 &&
		    targets[i].count == sources[i].count)
			memcpy(targets[i].x, sources[i].x, sources[i].count * sizeof(float));
}
