/* Ranks that cut a batch among them, as threads of a test, and add up as a model's peers do. */
#ifndef DSTRAIN_TESTS_SUPPORT_PEERS_H
#define DSTRAIN_TESTS_SUPPORT_PEERS_H

#undef NDEBUG
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/model/model.h"

enum { PEERS_MAX = 16 };

/* Numbers of ranks, of which the last have none of 8 samples. */
static const size_t peers_worlds[] = { 2, 5, 8, 16 };

struct peers {
	size_t world;
	pthread_barrier_t barrier;
	const float *x[PEERS_MAX];
};

struct peer {
	struct peers *all;
	size_t rank, first, count; /* its samples of the batch */
	struct model_peers peers;
	void (*body)(const struct peer *self, void *arg);
	void *arg;
	pthread_t thread;
};

static inline bool peer_sum(void *arg, float *x, size_t count, bool derivatives)
{
	struct peer *self = arg;
	struct peers *all = self->all;
	float *sum = xcalloc(count, sizeof(*sum));

	(void)derivatives;
	all->x[self->rank] = x;
	pthread_barrier_wait(&all->barrier);
	for (size_t r = 0; r < all->world; r++)
		for (size_t i = 0; i < count; i++)
			sum[i] += all->x[r][i];
	pthread_barrier_wait(&all->barrier);
	memcpy(x, sum, count * sizeof(*x));
	free(sum);
	return true;
}

static inline void *peer_thread(void *arg)
{
	struct peer *self = arg;

	self->body(self, self->arg);
	return NULL;
}

/* Runs body once for each rank; cmocka's assertions are not for there. */
static inline void peers_run(size_t world, size_t batch,
			     void (*body)(const struct peer *self, void *arg), void *arg)
{
	struct peers all = { .world = world };
	struct peer peers[PEERS_MAX];

	pthread_barrier_init(&all.barrier, NULL, (unsigned)world);
	for (size_t r = 0; r < world; r++) {
		struct peer *peer = &peers[r];

		*peer = (struct peer){ .all = &all, .rank = r, .body = body, .arg = arg };
		peer->peers = (struct model_peers){ peer_sum, peer };
		peer->first = slice_start(batch, world, r, &peer->count);
		assert(pthread_create(&peer->thread, NULL, peer_thread, peer) == 0);
	}
	for (size_t r = 0; r < world; r++)
		pthread_join(peers[r].thread, NULL);
	pthread_barrier_destroy(&all.barrier);
}

#endif
