/*
 * Inner loops, compiled from the files in simd/ once for each instruction set. To add a kernel,
 * define KERNEL(name) there and add a line here. Kernels run on the calling thread, do not
 * allocate, and are deterministic for a given instruction set.
 */
#ifndef DSTRAIN_RUNTIME_KERNELS_H
#define DSTRAIN_RUNTIME_KERNELS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct attention;
struct code_measure;
struct code_rule;
struct cross_entropy;
struct error;
struct norm_rows;
struct norm_backward;
struct adagrad_step;
struct adam_step;
struct gemm_part;
struct conv_product;
struct conv_gradient;
struct conv_view;
struct lamb_step;
struct plane_norm;
struct pool;
struct rms_rows;
struct rng;
struct sgd_step;
struct stored;

/* clang-format off */
#define POINTWISE_KERNELS(X) \
	X(void, relu, (float *y, const float *x, size_t count)) /* y may alias x */ \
	X(void, relu_backward, (float *dx, const float *y, const float *dy, size_t count)) /* dx may alias dy */ \
	X(void, add, (float *y, const float *x, size_t count)) /* as cpu_add */ \
	X(void, add_many, (float *y, const float *const *x, size_t n, size_t count)) /* as cpu_sum */ \
	X(void, scale, (float *y, float factor, size_t count)) \
	X(void, axpy, (float *y, float factor, const float *x, size_t count)) \
	X(float, sum_magnitudes, (const float *x, size_t count)) \
	/* columns of low_rank_orthonormalise and low_rank_shorten */ \
	X(void, orthogonalise, (float *x, const float *unit, size_t count)) \
	X(void, shorten, (float *x, const float *squares, size_t count)) \
	X(void, sum, (float *y, const float *x, const float *z, size_t count, bool relu)) /* y may alias x */

#define FUNCTION_KERNELS(X) /* y may alias x; dx may alias either input */ \
	X(void, sigmoid, (float *y, const float *x, size_t count)) \
	X(void, sigmoid_backward, (float *dx, const float *y, const float *dy, size_t count)) \
	X(void, tanh, (float *y, const float *x, size_t count)) \
	X(void, tanh_backward, (float *dx, const float *y, const float *dy, size_t count)) \
	X(void, gelu, (float *y, const float *x, size_t count)) \
	X(void, gelu_backward, (float *dx, const float *x, const float *dy, size_t count)) \
	X(void, gelu_tanh, (float *y, const float *x, size_t count)) \
	X(void, gelu_tanh_backward, (float *dx, const float *x, const float *dy, size_t count)) \
	X(void, swiglu, (float *y, const float *gate, const float *up, size_t count)) /* silu(gate) up */ \
	X(void, swiglu_backward, (float *gate, float *up, const float *dy, size_t count)) /* replaces both by their gradients */ \
	X(void, geglu, (float *y, const float *gate, const float *up, size_t count)) /* gelu_tanh(gate) up */ \
	X(void, geglu_backward, (float *gate, float *up, const float *dy, size_t count))

#define ROW_KERNELS(X) \
	X(void, sum_rows, (float *sum, const float *x, size_t rows, size_t step, size_t count)) /* count: length of each row */ \
	X(void, norm_rows, (const struct norm_rows *rows)) /* see runtime/device/norm.h */ \
	X(void, norm_rows_backward, (const struct norm_backward *rows)) \
	X(void, rms_rows, (const struct rms_rows *rows)) \
	X(void, rms_rows_backward, (const struct rms_rows *rows)) \
	X(void, cross_entropy, (const struct cross_entropy *rows, double *loss, size_t *correct)) /* adds to *loss and *correct */

#define ATTENTION_KERNELS(X) /* see runtime/device/attention.h */ \
	/* in place; `angles` has width / 2 cosines, then the sines; sign -1 gives the transpose */ \
	X(void, rotate_heads, (float *x, size_t heads, size_t width, const float *angles, float sign)) \
	X(void, attention, (const struct attention *head)) \
	X(void, attention_backward, (const struct attention *head))

#define CONV_KERNELS(X) \
	X(void, conv_copy, (const struct conv_view *view, const float *planes, float *copy)) \
	X(void, conv_product, (const struct conv_product *product)) \
	X(void, conv_winograd, (const struct conv_product *product, float *temp)) \
	X(void, conv_turn, (const float *planes, size_t plane, size_t channels, size_t pixels, float *turned, size_t lanes)) \
	X(void, conv_gradient, (const struct conv_gradient *gradient))

#define POOL_KERNELS(X) \
	X(void, max_pool, (const struct pool *pool, const float *plane, float *out, unsigned char *which)) \
	X(void, max_pool_backward, (const struct pool *pool, const float *dout, const unsigned char *which, float *din))

/* A plane is `count` contiguous elements of one channel. */
#define PLANE_KERNELS(X) \
	X(void, plane_moments, (const float *x, size_t count, float *mean, float *squares)) /* sum of (x - mean)^2 */ \
	X(void, plane_scale, (float *y, const float *x, size_t count, const struct plane_norm *norm)) \
	X(void, plane_sums, (const float *x, const float *dy, size_t count, const struct plane_norm *norm, float *sums)) \
	X(void, plane_backward, (float *dx, const float *x, const float *dy, size_t count, const struct plane_norm *norm))

#define BYTE_KERNELS(X) \
	X(void, scale_bytes, (float *y, const uint8_t *x, size_t count, float scale, float shift)) \
	/* adds to *sum and *squares */ \
	X(void, sum_bytes, (const uint8_t *x, size_t count, uint64_t *sum, uint64_t *squares))

/* See optim_step.h. No two arrays overlap. */
#define OPTIM_KERNELS(X) \
	X(double, sum_squares, (const float *x, size_t count)) /* identical on all instruction sets */ \
	X(void, sgd, (const struct sgd_step *step, float *w, const float *grad, size_t count)) \
	X(void, sgd_momentum, (const struct sgd_step *step, float *w, float *velocity, \
			       const float *grad, size_t count)) \
	X(void, adam, (const struct adam_step *step, float *w, float *mean, float *square, \
		       const float *grad, size_t count)) \
	X(void, adagrad, (const struct adagrad_step *step, float *w, float *sum, \
			  const float *grad, size_t count)) \
	X(void, lamb_measure, (const struct lamb_step *step, const float *w, float *mean, \
			       float *square, const float *grad, size_t count, double *sums)) \
	X(void, lamb, (const struct lamb_step *step, float *w, const float *mean, \
		       const float *square, size_t count))

/* Compression kernels, bit-identical on all instruction sets. A code occupies the low bits of a
 * uint16_t; see codec.h. Conversions to 16-bit floats round to nearest even. */
#define CODE_ARGUMENTS \
	(const struct code_rule *rule, const float *x, const uint32_t *words, uint16_t *codes, size_t count)
#define CODEC_KERNELS(X) \
	X(void, random_words, (const struct rng *rng, uint64_t chunk, uint32_t *words, size_t chunks)) /* as in rng.h */ \
	/* bounds [RNG_CHUNK / 4] on (float)(size * rng_normal()) for the draws of a chunk */ \
	X(void, normal_bounds, (const uint64_t *draws, double size, float *low, float *high)) \
	/* groups of 8 codes; may access up to 8 bytes past the end */ \
	X(void, bits_pack, (unsigned char *out, const uint16_t *codes, size_t groups, unsigned width)) \
	X(void, bits_unpack, (uint16_t *codes, const unsigned char *bytes, size_t groups, unsigned width)) \
	/* five 2-bit codes per byte, with codes[j + k * bytes] at position k */ \
	X(void, trits_pack, (unsigned char *out, const uint16_t *codes, size_t bytes)) \
	X(void, trits_unpack, (uint16_t *codes, const unsigned char *in, size_t bytes)) \
	X(void, code_measure, (const float *x, size_t count, struct code_measure *measure)) \
	X(void, code_levels, CODE_ARGUMENTS) \
	X(void, code_powers, CODE_ARGUMENTS) \
	X(void, code_signs, CODE_ARGUMENTS) \
	X(void, code_votes, CODE_ARGUMENTS) \
	X(void, code_normal_votes, CODE_ARGUMENTS) \
	X(void, code_add, (float *y, const uint16_t *codes, const float *table, size_t entries, size_t count)) \
	X(void, half_pack, (unsigned char *out, const float *x, size_t count)) \
	X(void, half_add, (float *y, const unsigned char *bytes, float scale, size_t count)) \
	X(void, bfloat_pack, (unsigned char *out, const float *x, size_t count)) \
	X(void, bfloat_add, (float *y, const unsigned char *bytes, float scale, size_t count)) \
	/* first i where the bits of |x[i]| are >= `least` (at most those of infinity), or count */ \
	X(size_t, find_size, (const float *x, size_t count, uint32_t least)) \
	X(void, range, (const float *x, size_t count, float *low, float *high)) /* count > 0 */ \
	X(void, range_pack, (unsigned char *out, const float *x, size_t count, float low, float inverse)) /* (x - low) * inverse */ \
	X(void, range_add, (float *y, const unsigned char *bytes, size_t count, float low, float step))

#define GEMM_KERNELS(X) \
	/* converts `count` elements of a stored row to floats */ \
	X(void, widen, (float *to, const struct stored *matrix, size_t row, size_t column, size_t count)) \
	X(void, gemm, (const struct gemm_part *part)) /* see runtime/device/gemm_part.h */ \
	X(void, dots, (const struct gemm_part *part)) /* like gemm, with contiguous k (s_k and v_k are 1) */

#define KERNELS(X) \
	POINTWISE_KERNELS(X) \
	FUNCTION_KERNELS(X) \
	ROW_KERNELS(X) \
	ATTENTION_KERNELS(X) \
	CONV_KERNELS(X) \
	POOL_KERNELS(X) \
	PLANE_KERNELS(X) \
	OPTIM_KERNELS(X) \
	BYTE_KERNELS(X) \
	CODEC_KERNELS(X) \
	GEMM_KERNELS(X)
/* clang-format on */

#define KERNEL_POINTER(type, name, arguments) type(*name) arguments;

struct kernels {
	const char *isa; /* "plain", "avx2", "avx512", "neon" */
	KERNELS(KERNEL_POINTER)
};

/* Returns the kernels for this CPU's best instruction set, or for the set named by DSTRAIN_ISA. */
const struct kernels *kernels(void);

/* Returns the instruction sets of this CPU, simplest first, NULL-terminated. For tests. */
const struct kernels *const *kernels_all(void);

/* Switches instruction set; NULL restores the initial set. For tests; no kernel may be running. */
void kernels_choose(const struct kernels *set);

#endif
