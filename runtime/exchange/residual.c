/* Error feedback: the residual of a rank. */
#include "runtime/exchange/residual.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/coder.h"

struct residual {
	enum feedback kind;
	struct optim_momentum momentum;
	size_t count;
	float *values;	 /* [count] residual; NULL: no feedback */
	float *velocity; /* [count]; NULL: no momentum */
	float *sent;	 /* [count], scratch for resetting velocities */
};

struct residual *residual_new(enum feedback kind, const struct optim_momentum *momentum,
			      size_t count)
{
	struct residual *residual = xcalloc(1, sizeof(*residual));
	size_t bytes = count * sizeof(float);

	residual->kind = kind;
	residual->momentum = *momentum;
	residual->count = count;
	if (kind == FEEDBACK_CLASSIC || kind == FEEDBACK_MOMENTUM_CORRECTED)
		residual->values = xcalloc(count, sizeof(float)); /* a script may keep its own */
	if (kind == FEEDBACK_MOMENTUM || kind == FEEDBACK_MOMENTUM_CORRECTED)
		residual->velocity = xaligned(bytes);
	if (kind == FEEDBACK_MOMENTUM_CORRECTED)
		residual->sent = xaligned(bytes);
	return residual;
}

unsigned residual_copies(enum feedback kind)
{
	return kind == FEEDBACK_MOMENTUM_CORRECTED ? 3 : kind != FEEDBACK_NONE;
}

void residual_free(struct residual *residual)
{
	if (!residual)
		return;
	free(residual->values);
	free(residual->velocity);
	free(residual->sent);
	free(residual);
}

float *residual_values(struct residual *residual)
{
	return residual->values;
}

size_t residual_state(struct residual *residual, struct state_array *arrays)
{
	size_t count = 0;

	if (residual->values)
		arrays[count++] =
			(struct state_array){ "residual", residual->values, residual->count };
	if (residual->velocity)
		arrays[count++] =
			(struct state_array){ "velocity", residual->velocity, residual->count };
	return count;
}

/* Running mean: velocity = m velocity + (1 - m) x, which is encoded in place of x. */
static void run_mean(const struct residual *residual, size_t offset, float *x, size_t count)
{
	float *velocity = residual->velocity + offset, m = (float)residual->momentum.keep;

	for (size_t i = 0; i < count; i++) {
		velocity[i] = m * velocity[i] + (1 - m) * x[i];
		x[i] = velocity[i];
	}
}

/* Adds the velocity, by which the optimizer would have stepped, to the residual. */
static void add_velocity(const struct residual *residual, size_t offset, const float *x,
			 size_t count)
{
	const struct optim_momentum *momentum = &residual->momentum;
	float *velocity = residual->velocity + offset, *values = residual->values + offset;

	cpu_scale(velocity, (float)momentum->keep, count);
	cpu_axpy(velocity, (float)(1 - momentum->dampening), x, count);
	if (momentum->nesterov)
		cpu_add(values, x, count);
	cpu_axpy(values, momentum->nesterov ? (float)momentum->keep : 1, velocity, count);
}

float *residual_due(struct residual *residual, size_t offset, float *x, size_t count)
{

	switch (residual->kind) {
	case FEEDBACK_NONE: return x;
	case FEEDBACK_MOMENTUM: run_mean(residual, offset, x, count); return x;
	case FEEDBACK_CLASSIC: cpu_add(residual->values + offset, x, count); break;
	case FEEDBACK_MOMENTUM_CORRECTED: add_velocity(residual, offset, x, count); break;
	}
	return residual->values + offset;
}

/* Momentum factor masking: resets the momentum of coordinates in a sparse message, which has been
 * applied. Dense messages keep it. Statistics have none. */
static int restart_momentum(struct residual *residual, const struct coder *coder,
			    const unsigned char *message, size_t length, size_t offset,
			    size_t count, struct error *err)
{
	float *sent = residual->sent + offset;
	struct coder_piece piece;
	size_t span = 0;

	memset(sent, 0, count * sizeof(*sent));
	if (coder_decode(coder, message, length, 1, offset, sent, count, err) < 0)
		return -1;
	while (coder_next(coder, offset, count, &span, &piece))
		for (size_t i = piece.offset; i < piece.offset + piece.count; i++)
			if (!isfinite(residual->velocity[i]) || piece.span->exact ||
			    (piece.compressor->sparse && residual->sent[i] != 0))
				residual->velocity[i] = 0;
	return 0;
}

static void forget_overflow(float *x, size_t count)
{
	for (size_t i = 0; i < count; i++)
		x[i] = isfinite(x[i]) ? x[i] : 0;
}

void residual_settled(struct residual *residual, size_t offset, size_t count)
{
	if (residual->values)
		forget_overflow(residual->values + offset, count);
	if (residual->kind == FEEDBACK_MOMENTUM_CORRECTED)
		forget_overflow(residual->velocity + offset, count);
}

int residual_settle(struct residual *residual, const struct coder *coder,
		    const unsigned char *message, size_t length, size_t offset, size_t count,
		    struct error *err)
{
	float *values = residual->values;

	if (!values)
		return 0;
	values += offset;
	if (coder_decode(coder, message, length, -1, offset, values, count, err) < 0)
		return -1;
	forget_overflow(values, count);
	if (residual->kind == FEEDBACK_MOMENTUM_CORRECTED)
		return restart_momentum(residual, coder, message, length, offset, count, err);
	return 0;
}
