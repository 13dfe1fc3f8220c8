/* Applies an optimizer step to a slice of the parameters, on the CPU or a GPU. */
#ifndef DSTRAIN_RUNTIME_OPTIM_APPLY_H
#define DSTRAIN_RUNTIME_OPTIM_APPLY_H

struct adagrad_step;
struct adam_step;
struct lamb_step;
struct optim_update;
struct sgd_step;

void apply_sgd(const struct optim_update *update, const struct sgd_step *step);
void apply_adam(const struct optim_update *update, const struct adam_step *step);
void apply_adagrad(const struct optim_update *update, const struct adagrad_step *step);
void apply_lamb(const struct optim_update *update, const struct lamb_step *step);
/* Updates the moments, and sums the squares of the weights and of the direction. */
void apply_lamb_measure(const struct optim_update *update, const struct lamb_step *step);

#endif
