/* MIG instances, which CUDA_VISIBLE_DEVICES lists as MIG-UUID. The driver exposes only the first to
 * a process, so each rank must select its own. */
#ifndef DSTRAIN_RUNTIME_GPU_INSTANCES_H
#define DSTRAIN_RUNTIME_GPU_INSTANCES_H

#include <stddef.h>

size_t gpu_instances(void); /* 0: no MIG instances are listed */
/* Makes only this instance visible to the process. Has no effect after the driver is initialised.
 */
void gpu_instances_choose(size_t number);

#endif
