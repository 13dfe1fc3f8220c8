/* NCCL among the GPUs of a host. */
#include "runtime/gpu/gpu_ring.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/library.h"
#include "runtime/gpu/foreign.h"

struct gpu_ring {
	NCCL_CALLS(LIBRARY_POINTER)
	struct gpu *gpu;
	void *members; /* a communicator of NCCL */
};

#define CALL(name, arguments) { #name, offsetof(struct gpu_ring, name) },
static const struct library_call calls[] = { NCCL_CALLS(CALL){ 0 } };

static bool open_nccl(struct gpu_ring *ring)
{
	static const char *const names[] = { "libnccl.so.2", NULL };
	void *library = library_open(names);
	const char *missing;

	return library && library_find(ring, library, calls, &missing);
}

int gpu_ring_version(void)
{
	struct gpu_ring ring = { 0 };
	int version = 0;

	return open_nccl(&ring) && ring.ncclGetVersion(&version) == 0 ? version : 0;
}

void gpu_ring_stay_here(void)
{
	setenv("NCCL_SOCKET_IFNAME", "lo", 0);
}

int gpu_ring_id(unsigned char id[GPU_RING_ID], struct error *err)
{
	struct gpu_ring ring = { 0 };
	struct nccl_id own;

	if (!open_nccl(&ring) || ring.ncclGetUniqueId(&own))
		return error_set(err, "NCCL found no network interface");
	memcpy(id, own.bytes, GPU_RING_ID);
	return 0;
}

int gpu_ring_join(struct gpu_ring **out, struct gpu *gpu, const unsigned char id[GPU_RING_ID],
		  int rank, int count, struct error *err)
{
	struct gpu_ring *ring = xcalloc(1, sizeof(*ring));
	struct nccl_id own;

	ring->gpu = gpu;
	memcpy(own.bytes, id, GPU_RING_ID);
	if (!open_nccl(ring) || ring->ncclCommInitRank(&ring->members, count, own, rank)) {
		free(ring);
		return error_set(err, "NCCL cannot connect the %d GPUs of this host", count);
	}
	*out = ring;
	return 0;
}

void gpu_ring_leave(struct gpu_ring *ring)
{
	if (ring)
		ring->ncclCommAbort(ring->members);
	free(ring);
}

void gpu_ring_sum(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count)
{
	gpu_note_nccl(ring->gpu,
		      ring->ncclAllReduce(x, x, count, FOREIGN_NCCL_FLOAT32, FOREIGN_NCCL_SUM,
					  ring->members, gpu_stream(ring->gpu, stream)));
}

void gpu_ring_broadcast(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count)
{
	gpu_note_nccl(ring->gpu, ring->ncclBroadcast(x, x, count, FOREIGN_NCCL_FLOAT32, 0,
						     ring->members, gpu_stream(ring->gpu, stream)));
}
