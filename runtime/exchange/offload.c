/* Sums of gradients that a GPU encodes and decodes. */
#include "runtime/exchange/offload.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/config/registry.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"
#include "runtime/compress/core/rules.h"
#include "runtime/compress/core/sums.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/payloads.h"

/* Fewer than 4 bits cost steps, which runtime/train/sketcher.c measures from the floats. */
static bool only_sums_levels(const struct exchange_env *env, const struct part *scheme)
{
	const struct levels *levels = scheme->params;

	return PART_AS(scheme, struct compressor)->sends_levels && levels->norm == LEVELS_INF &&
	       levels->width >= 4 && levels->block >= 8 && CODER_GRID % levels->block == 0 &&
	       !env->coder.rules->count && env->algorithm != COLL_HIERARCHICAL &&
	       exchange_feedback(&env->params, scheme) == FEEDBACK_NONE &&
	       (env->params.collective == EXCHANGE_GATHER ||
		env->params.collective == EXCHANGE_OWNERS);
}

const struct offload *offload_begin(struct exchange *exchange, const struct group *group,
				    unsigned char *memory, size_t bytes)
{
	const struct part *scheme = exchange->env.coder.compressor;
	const struct levels *own = scheme->params;
	bool gathers = exchange->env.params.collective == EXCHANGE_GATHER;
	size_t terms = gathers ? (size_t)group->count : 1, padded = coder_padded(exchange->coder);
	struct levels term = { .block = SUMS_BLOCK };

	exchange->on_grid = group->count > 1 && only_sums_levels(&exchange->env, scheme);
	if (!exchange->on_grid)
		return NULL;
	term.width = (size_t)sums_of(PART_AS(scheme, struct compressor), own, NULL, 0).width;
	if (gathers || !term.width)
		term = *own;
	if (levels_length(own, padded) + levels_length(&term, terms * padded) > bytes)
		return NULL;
	coder_offload(exchange->coder, memory);
	exchange->offload =
		(struct offload){ { own->width, own->block, term.width, term.block, terms },
				  .factor = 1,
				  .terms = memory + levels_length(own, padded),
				  .padded = padded };
	return &exchange->offload;
}

int offload_store(const struct exchange *exchange, const struct vector *sum, int term,
		  const unsigned char *message, size_t length, struct error *err)
{
	const struct offload *offload = &exchange->offload;
	struct levels levels = { offload->layout.term_width, offload->layout.term_block };
	struct payloads rest = payloads_of(message, length);
	struct coder_piece piece;
	struct coded payload;
	size_t span = 0;

	while (coder_next(exchange->coder, sum->offset, sum->count, &span, &piece)) {
		size_t bytes = levels_length(&levels, piece.count);
		size_t at = levels_length(&levels, (size_t)term * offload->padded + piece.padded);

		if (payloads_next(&rest, &payload, err) < 0)
			return -1;
		if (!piece.encoded)
			continue;
		if (codes_check_length(payload.length, payload.as_sum + bytes, err) < 0)
			return -1;
		/* A sum begins with its width. */
		memcpy(offload->terms + at, payload.bytes + payload.as_sum, bytes);
		if (!levels_scale(&levels, offload->terms + at, piece.count, 1))
			return error_set(err, "invalid compressed payload: bad scale");
	}
	return payloads_end(&rest, err);
}
