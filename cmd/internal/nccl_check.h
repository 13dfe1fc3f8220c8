/* The NCCL test of `dstrain hosts check`. */
#ifndef DSTRAIN_CMD_INTERNAL_NCCL_CHECK_H
#define DSTRAIN_CMD_INTERNAL_NCCL_CHECK_H

#include <stddef.h>

struct error;

/* Verifies sums among the first `count` GPUs of this host, with one process for each as in a run.
 * Call it from the main thread. It returns within a time limit even if NCCL hangs. */
int nccl_check(size_t count, struct error *err);

#endif
