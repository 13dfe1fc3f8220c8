/* Rotary position embeddings; see runtime/device/simd/rotary.c and runtime/model/rope.c. */
#include "runtime/gpu/calls.h"
#include "runtime/gpu/cuda.hh"

INLINE rotary_turn compose(rotary_turn a, rotary_turn b)
{
	return { a.cosine * b.cosine - a.sine * b.sine, a.sine * b.cosine + a.cosine * b.sine };
}

/* Raises the rotation of one position to a power, by repeated squaring in double precision. */
KERNEL(rotary_table)(struct rotary_table_call t)
{
	FOR_EACH(i, (uint64_t)t.positions * ROTARY_PAIRS)
	{
		uint32_t position = (uint32_t)(i / ROTARY_PAIRS), pair = (uint32_t)(i % ROTARY_PAIRS);
		float *to = t.angles + (uint64_t)position * t.width + t.first + pair;
		rotary_turn turn = { t.amplitude, 0 }, step = {};

		if (t.first + pair >= t.width / 2)
			continue;
		/* A variable index would copy the argument to local memory. */
		UNROLLED (j, ROTARY_PAIRS) {
			step.cosine += (uint32_t)j == pair ? t.step[j].cosine : 0;
			step.sine += (uint32_t)j == pair ? t.step[j].sine : 0;
		}
		for (; position > 0; position /= 2, step = compose(step, step))
			if (position % 2)
				turn = compose(turn, step);
		to[0] = (float)turn.cosine;
		to[t.width / 2] = (float)turn.sine;
	}
}

/* A thread's pair of channels in a key head, and in the first query head of its group. */
struct rotary_pair {
	uint64_t q, kv, qkv; /* offsets of the first channel */
	uint32_t half, part; /* distances to the second channel, and from q to k to v in qkv */
	float cosine, sine;
};

INLINE uint64_t rotary_pairs(const rotary_call &r)
{
	return (uint64_t)r.rows * r.kv_heads * (r.width / 2);
}

INLINE rotary_pair rotary_pair_of(const rotary_call &r, uint64_t i)
{
	uint32_t half = r.width / 2, part = r.kv_heads * r.group * r.width;
	uint32_t row = (uint32_t)(i / (r.kv_heads * half));
	uint32_t column = (uint32_t)(i % (r.kv_heads * half)), pair = column % half;
	uint64_t head = (uint64_t)row * r.kv_heads + column / half;
	uint64_t q = head * r.group * r.width + pair;
	const float *angle = r.angles + (uint64_t)(row % r.positions) * r.width + pair;

	return { q, head * r.width + pair, q + 2 * (uint64_t)row * part, half, part, angle[0],
		 angle[half] };
}

INLINE void store_rotated(float *to, const rotary_pair &p, float a, float b, float sign)
{
	to[0] = a * p.cosine - b * (sign * p.sine);
	to[p.half] = b * p.cosine + a * (sign * p.sine);
}

KERNEL(rotary)(struct rotary_call r)
{
	FOR_EACH(i, rotary_pairs(r))
	{
		rotary_pair p = rotary_pair_of(r, i);
		float k[] = { r.k[p.kv], r.k[p.kv + p.half] }, v[] = { r.v[p.kv], r.v[p.kv + p.half] };

		for (uint32_t at = 0; at < r.group * r.width; at += r.width) {
			float *to = r.qkv + p.qkv + at;

			store_rotated(to, p, r.q[p.q + at], r.q[p.q + at + p.half], 1);
			store_rotated(to + p.part, p, k[0], k[1], 1);
			to[2 * p.part] = v[0];
			to[2 * p.part + p.half] = v[1];
		}
	}
}

KERNEL(rotary_backward)(struct rotary_call r)
{
	FOR_EACH(i, rotary_pairs(r))
	{
		rotary_pair p = rotary_pair_of(r, i);
		float k[2] = {}, v[2] = {};

		for (uint32_t at = 0; at < r.group * r.width; at += r.width) {
			const float *from = r.qkv + p.qkv + at;

			store_rotated(r.q + p.q + at, p, from[0], from[p.half], -1);
			UNROLLED (j, 2) {
				k[j] += from[p.part + j * p.half];
				v[j] += from[2 * p.part + j * p.half];
			}
		}
		store_rotated(r.k + p.kv, p, k[0], k[1], -1);
		r.v[p.kv] = v[0];
		r.v[p.kv + p.half] = v[1];
	}
}
