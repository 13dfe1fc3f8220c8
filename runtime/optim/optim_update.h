/* The arguments of an optimizer's pass, on the CPU or on a GPU. */
#ifndef DSTRAIN_RUNTIME_OPTIM_OPTIM_UPDATE_H
#define DSTRAIN_RUNTIME_OPTIM_OPTIM_UPDATE_H

#include <stddef.h>

struct gpu;
struct thread_pool;

enum { OPTIM_SLOTS = 2, OPTIM_SUMS = 2 };

/* One update of a slice of the parameters. */
struct optim_update {
	size_t step;   /* from 0 */
	double lr;     /* learning rate of this step */
	double decays; /* 1 where weight decay applies, else 0 */
	float scale;   /* multiplies `grad` */
	size_t count;
	float *weight; /* [count], updated */
	const float *grad;
	float *slot[OPTIM_SLOTS]; /* [count] each, zero before step 0, updated */
	double *sums;		  /* [OPTIM_SUMS], see `measure` */
	struct gpu *gpu;	  /* NULL: the CPU; otherwise the arrays above are on this GPU */
	double *device_sums;	  /* on a GPU, `measure` writes here: [OPTIM_SUMS][SUM_BLOCKS] */
	/* Only for `update_matrix`: */
	size_t rows;
	float *scratch;
	struct thread_pool *pool; /* may be NULL */
};

#endif
