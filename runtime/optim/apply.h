/* Applies an optimizer step to a slice of the parameters, on the CPU or a GPU. */
#ifndef DSTRAIN_RUNTIME_OPTIM_APPLY_H
#define DSTRAIN_RUNTIME_OPTIM_APPLY_H

#include <stddef.h>

struct adagrad_step;
struct adam_step;
struct cpu_gemm;
struct lamb_step;
struct optim_update;
struct sgd_step;

void apply_sgd(const struct optim_update *update, const struct sgd_step *step);
void apply_adam(const struct optim_update *update, const struct adam_step *step);
void apply_adagrad(const struct optim_update *update, const struct adagrad_step *step);
void apply_lamb(const struct optim_update *update, const struct lamb_step *step);
/* Updates the moments, and sums the squares of the weights and of the direction. */
void apply_lamb_measure(const struct optim_update *update, const struct lamb_step *step);

/* Operations on arrays that are on the device of `update`. */
void apply_clear(const struct optim_update *update, float *y, size_t count);
/* y = factor * x; the arrays must not overlap. */
void apply_scale(const struct optim_update *update, float *y, float factor, const float *x,
		 size_t count);
/* Waits for the GPU, and overwrites update->device_sums. */
double apply_sum_squares(const struct optim_update *update, const float *x, size_t count);
/* The matrices must be contiguous; bias and relu are not supported. */
void apply_gemm(const struct optim_update *update, struct cpu_gemm gemm);

#endif
