/* Gradients of a loss scaler: unscaling, agreement on overflows, and rollback. */
#include "runtime/exchange/overflow.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/buckets.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/exchange_state.h"
#include "runtime/exchange/scaled_factors.h"
#include "runtime/transport/transport.h"

enum { FLAGS = 1 << 13 }; /* group id, so that flags do not mix with the gradients */
enum { CHUNK = 8192 };	  /* floats that stay in the cache between two passes */
enum { LONGEST_STREAK = 200 };

struct overflow {
	float scale; /* 0 between steps */
	bool found;
	size_t streak;				/* consecutive overflows at a scale of 1 */
	struct state_array state[STATE_ARRAYS]; /* [saved] of the exchange */
	float *before[STATE_ARRAYS];		/* their values before this step */
	size_t saved;
	struct group group; /* exchanges flags in this step; count 0: none */
	struct coll_round *round;
};

/* Multiplies block[start .. end) by `factor`, except for running statistics, which have no loss
 * scale. Returns false if any result is not finite. */
static bool multiply(const struct exchange *exchange, float *block, size_t start, size_t end,
		     float factor)
{
	struct coder_piece piece;
	bool finite = true;

	for (size_t span = 0; coder_next(exchange->coder, start, end - start, &span, &piece);) {
		if (piece.encoded)
			finite &= levels_scale(piece.params, piece.encoded, piece.count, factor);
		for (size_t at = 0; at < piece.count && !piece.encoded; at += CHUNK) {
			size_t count = numbers_min(CHUNK, piece.count - at);
			float *x = block + piece.offset + at;

			if (!piece.span->exact && factor != 1)
				cpu_scale(x, factor, count);
			finite = finite && codes_finite(x, count);
		}
	}
	return finite;
}

int overflow_unscale(struct exchange *exchange, double scale, const struct buckets *batch,
		     struct error *err)
{
	size_t start = buckets_start(batch), end = buckets_end(batch);
	struct overflow *overflow;

	if (scale == 0)
		return 0;
	if (!(scale >= FLT_MIN && scale <= FLT_MAX))
		return error_as(err, ERROR_DIVERGED,
				"the loss scale reached %g because the gradient is NaN or "
				"infinite at every "
				"scale; try a lower learning rate or gradient clipping",
				scale);
	if (!exchange->overflow) {
		exchange->overflow = xcalloc(1, sizeof(*overflow));
		exchange->overflow->round = coll_round_new(net_world(exchange->env.net));
	}
	overflow = exchange->overflow;
	if (overflow->streak >= LONGEST_STREAK)
		return error_as(err, ERROR_DIVERGED,
				"the gradient was NaN or infinite in %d consecutive steps; "
				"check the data, or try a lower learning rate",
				LONGEST_STREAK);
	overflow->scale = (float)scale;
	if (exchange->offload.layout.rank) { /* the script has divided it */
		overflow->found |= scaled_factors_drop_overflow(exchange->scaled, start, end);
		return 0;
	}
	if (multiply(exchange, batch->block, start, end, 1 / overflow->scale))
		return 0;
	overflow->found = true;
	memset(batch->block + start, 0, (end - start) * sizeof(*batch->block));
	return 0;
}

static void save_state(struct exchange *exchange, struct overflow *overflow)
{
	overflow->saved = exchange_state(exchange, overflow->state);
	for (size_t i = 0; i < overflow->saved; i++) {
		size_t bytes = overflow->state[i].count * sizeof(float);

		if (!overflow->before[i])
			overflow->before[i] = xmalloc(bytes);
		memcpy(overflow->before[i], overflow->state[i].x, bytes);
	}
}

static void restore_state(struct exchange *exchange, struct overflow *overflow)
{
	exchange_state(exchange, overflow->state); /* flushes what adaptive schemes have measured */
	for (size_t i = 0; i < overflow->saved; i++)
		memcpy(overflow->state[i].x, overflow->before[i],
		       overflow->state[i].count * sizeof(float));
}

static void send_flag(struct exchange *exchange, struct overflow *overflow,
		      const struct group *group)
{
	SCOPED_FREE size_t *lengths = xcalloc((size_t)group->count, sizeof(*lengths));

	overflow->group = *group;
	overflow->group.id = FLAGS;
	for (int i = 0; i < group->count; i++)
		lengths[i] = 1;
	coll_round_begin(overflow->round, exchange->env.net, &overflow->group, COLL_SAME_DIRECT, 0,
			 lengths, lengths);
	*coll_round_buffer(overflow->round, group->index) = overflow->found;
	coll_round_send(overflow->round, group->index, 1);
}

static int receive_flags(struct overflow *overflow, struct error *err)
{
	for (int i = 0; i < overflow->group.count; i++) {
		size_t length;
		const unsigned char *flag = coll_round_take(overflow->round, i, &length, err);

		if (!flag)
			return -1;
		overflow->found |= length != 1 || *flag;
	}
	return coll_round_end(overflow->round, err);
}

void overflow_announce(struct exchange *exchange, const struct group *group,
		       const struct buckets *batch)
{
	struct overflow *overflow = exchange->overflow;

	if (overflow && overflow->scale != 0 && buckets_start(batch) == 0 && group->count > 1)
		send_flag(exchange, overflow, group);
}

void overflow_share(struct exchange *exchange, const struct group *group,
		    const struct buckets *batch)
{
	struct overflow *overflow = exchange->overflow;

	if (!overflow || overflow->scale == 0)
		return;
	if (buckets_end(batch) == exchange->env.count)
		save_state(exchange, overflow);
	overflow_announce(exchange, group, batch);
}

int overflow_rescale(struct exchange *exchange, double scale, const struct buckets *batch,
		     int status, struct error *err)
{
	struct overflow *overflow = scale != 0 ? exchange->overflow : NULL;

	if (!overflow || buckets_start(batch) > 0)
		return status;
	if (overflow->group.count && (status < 0 || receive_flags(overflow, err) < 0)) {
		net_revoke(exchange->env.net, err->text);
		coll_round_abandon(overflow->round);
		return -1;
	}
	/* The sum itself may overflow, on all ranks alike. */
	if (exchange->offload.terms || exchange->offload.layout.rank) {
		exchange->offload.factor = overflow->found ? NAN : overflow->scale;
	} else if (overflow->found ||
		   !multiply(exchange, batch->block, 0, exchange->env.count, overflow->scale)) {
		multiply(exchange, batch->block, 0, exchange->env.count, NAN);
		overflow->found = true;
	}
	if (overflow->found && overflow->saved)
		restore_state(exchange, overflow);
	overflow->streak = overflow->found && scale == 1 ? overflow->streak + 1 : 0;
	overflow->scale = 0;
	overflow->found = false;
	overflow->saved = 0;
	overflow->group.count = 0;
	return status;
}

bool overflow_is_unscaled(const struct exchange *exchange)
{
	return exchange->overflow && exchange->overflow->streak > 0;
}

void overflow_free(struct overflow *overflow)
{
	if (!overflow)
		return;
	for (size_t i = 0; i < STATE_ARRAYS; i++)
		free(overflow->before[i]);
	coll_round_free(overflow->round);
	free(overflow);
}
