/* NCCL communicator for the GPUs of one host, with one rank and process per GPU. */
#ifndef DSTRAIN_RUNTIME_GPU_RING_H
#define DSTRAIN_RUNTIME_GPU_RING_H

#include <stddef.h>

#include "runtime/gpu/gpu.h"

struct gpu_ring;

/* Size of the NCCL unique ID, a secret that the first rank creates and all members need. */
enum { GPU_RING_ID = 128 };

int gpu_ring_version(void); /* 22809 for 2.28.9; 0: no NCCL on this host */
/* Keeps NCCL's bootstrap connections on this host, regardless of networks and firewalls, unless the
 * environment selects other interfaces. Call before the functions below. */
void gpu_ring_stay_here(void);
int gpu_ring_id(unsigned char id[GPU_RING_ID], struct error *err);
/* Collective: all `count` ranks must call it concurrently. */
int gpu_ring_join(struct gpu_ring **out, struct gpu *gpu, const unsigned char id[GPU_RING_ID],
		  int rank, int count, struct error *err);
void gpu_ring_leave(struct gpu_ring *ring); /* may be NULL */

/* Queue a collective on a stream; gpu_check reports errors. x is a device pointer. */
void gpu_ring_sum(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count);
void gpu_ring_broadcast(struct gpu_ring *ring, enum gpu_stream stream, float *x,
			size_t count); /* from rank 0 */

#endif
