/* Lists the state of error feedback, of adaptive schemes and of low-rank factors. */
#include "runtime/exchange/exchange_state.h"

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
