/* The step of stochastic gradient descent, on the CPU or a GPU. */
#ifndef DSTRAIN_RUNTIME_OPTIM_SGD_H
#define DSTRAIN_RUNTIME_OPTIM_SGD_H

struct optim_update;
struct sgd_step;

void sgd_apply(const struct optim_update *update, const struct sgd_step *step);

#endif
