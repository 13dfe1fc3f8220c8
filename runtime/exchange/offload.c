/* Gradients and weights that a GPU quantises. */
#include "runtime/exchange/offload.h"

#include <string.h>

#include "lib/config/registry.h"
#include "runtime/compress/core/levels.h"
#include "runtime/compress/core/rules.h"
#include "runtime/compress/core/sums.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/residual.h"
#include "runtime/exchange/scaled_factors.h"

/* Fewer than 4 bits cost steps, which runtime/train/sketcher.c measures from the floats. */
static bool sends_levels(const struct exchange_env *env)
{
	const struct levels *levels = env->coder.compressor->params;

	return PART_AS(env->coder.compressor, struct compressor)->sends_levels &&
	       levels->norm == LEVELS_INF && levels->width >= 4 && levels->block >= 8 &&
	       CODER_GRID % levels->block == 0 && !env->coder.rules->count;
}

static bool only_sums_levels(const struct exchange_env *env)
{
	return sends_levels(env) && env->algorithm != COLL_HIERARCHICAL &&
	       exchange_feedback(&env->params, env->coder.compressor) == FEEDBACK_NONE &&
	       (env->params.collective == EXCHANGE_GATHER ||
		env->params.collective == EXCHANGE_OWNERS);
}

/* The result is the same on all members, whose order of sums depends on it. */
static const struct offload *offload_factors(struct exchange *exchange,
					     const struct offload_device *device)
{
	const struct exchange_env *env = &exchange->env;
	struct offload *offload = &exchange->offload;

	offload->factor = 1;
	if (offload->layout.rank)
		return offload;
	if (!env->coder.rules->count &&
	    exchange_feedback(&env->params, env->coder.compressor) == FEEDBACK_CLASSIC)
		offload->layout.rank = scaled_factors_offload(exchange->scaled, device);
	if (!offload->layout.rank)
		return NULL;
	residual_free(exchange->residual);
	exchange->residual = residual_new(FEEDBACK_NONE, &(struct optim_momentum){ 0 }, env->count);
	return offload;
}

const struct offload *offload_gradients(struct exchange *exchange, const struct group *group,
					const struct offload_device *device)
{
	const struct part *scheme = exchange->env.coder.compressor;
	const struct levels *own = scheme->params;
	bool gathers = exchange->env.params.collective == EXCHANGE_GATHER;
	size_t terms = gathers ? (size_t)group->count : 1, padded = coder_padded(exchange->coder);
	struct levels term = { .block = SUMS_BLOCK };

	if (exchange->scaled && group->count > 1 && device)
		return offload_factors(exchange, device);
	exchange->on_grid = group->count > 1 && only_sums_levels(&exchange->env);
	if (!exchange->on_grid || !device)
		return NULL;
	term.width = (size_t)sums_of(PART_AS(scheme, struct compressor), own, NULL, 0).width;
	if (gathers || !term.width)
		term = *own;
	if (levels_length(own, padded) + levels_length(&term, terms * padded) > device->bytes)
		return NULL;
	coder_offload(exchange->coder, device->memory);
	exchange->offload =
		(struct offload){ { own->width, own->block, term.width, term.block, terms },
				  .factor = 1,
				  .terms = device->memory + levels_length(own, padded),
				  .padded = padded };
	return &exchange->offload;
}

/* Only the first call writes, because averages may be running during later ones. */
const struct offload *offload_weights(struct exchange *exchange, bool encodes,
				      const struct offload_device *device)
{
	const struct levels *own = exchange->env.coder.compressor->params;
	size_t padded = coder_padded(exchange->coder);

	if (offload_has_weights(exchange))
		return &exchange->offload;
	if (!exchange->on_grid && encodes && sends_levels(&exchange->env))
		exchange->on_grid = true;
	if (!device || !coder_is_lossy(exchange->coder, 0, exchange->env.count))
		return NULL;
	if (exchange->on_grid && levels_length(own, padded) <= device->bytes) {
		coder_offload(exchange->coder,
			      memset(device->memory, 0, levels_length(own, padded)));
		exchange->offload = (struct offload){ .layout = { own->width, own->block,
								  own->width, own->block } };
	}
	exchange->offload.device = *device;
	return &exchange->offload;
}

bool offload_has_weights(const struct exchange *exchange)
{
	return exchange->offload.device.request;
}

bool offload_encodes(const struct exchange *exchange)
{
	return exchange->offload.layout.width;
}

int offload_send(const struct exchange *exchange, size_t offset, size_t count,
		 const float *reference, float factor, struct error *err)
{
	const struct offload_device *device = &exchange->offload.device;
	enum offload_action action = offload_encodes(exchange) ? OFFLOAD_ENCODE : OFFLOAD_FETCH;
	struct offload_request request = { offset, count, (double)factor, action, reference };

	return device->request ? device->request(device->arg, &request, err) : 0;
}

int offload_add(const struct exchange *exchange, size_t offset, size_t count, const float *change,
		struct error *err)
{
	const struct offload_device *device = &exchange->offload.device;
	struct offload_request request = { offset, count, 1, OFFLOAD_ADD, change };

	return device->request(device->arg, &request, err);
}
