/*
 * The state of an engine. Connection k belongs to shard k modulo the number of shards, which is
 * usually 1. In shard 0, only the leader reads and every thread may write; each other shard has its
 * own thread. A peer has a lock for each shard, which is held to read or write and never while
 * sleeping. All its locks together guard everything else.
 */
#ifndef DSTRAIN_RUNTIME_ENGINE_INTERNAL_H
#define DSTRAIN_RUNTIME_ENGINE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "lib/base/error.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/transport.h"
#include "runtime/transport/wakeup.h"

struct engine_peer {
	pthread_mutex_t locks[ENGINE_SHARDS_MAX]; /* taken in order, and before the mailbox's */
	atomic_uint pending[ENGINE_SHARDS_MAX];	  /* bits: connections with a request to write */
	struct conn *conns[NET_STREAMS_MAX];	  /* NULL before the handshake */
	unsigned resumptions[NET_STREAMS_MAX];
	struct error broke; /* reason for which a connection was suspended */
	bool lost;
};

struct engine_shard {
	struct engine *engine; /* NULL: no thread is running */
	pthread_t thread;
	struct wakeup wakeup;
};

struct engine {
	struct mailbox *box;
	const struct net_env *env;
	const int *streams; /* [world] */
	double busy_poll_s;
	struct engine_peer *peers; /* [world] */
	struct wakeup leader, progress;
	struct engine_shard shards[ENGINE_SHARDS_MAX]; /* the first is unused */
	int shard_count;
	atomic_bool stopping;
	_Atomic(struct pipe_sleeper *) sleeper; /* NULL if this rank shares no memory */
	int shared_wake_fd;			/* set before `sleeper` */
	struct pollfd *polls;			/* used by the leader alone, if it waits */
	struct pollfd *progress_polls;		/* used by the progress thread alone */
	int break_fd;				/* see engine_on_break */
	size_t priority_bytes; /* read by the leader since its last check of all peers */
};

void engine_wake_shard(struct engine *engine, int shard);
void engine_wake_all(struct engine *engine);
void engine_break(struct engine *engine, int rank, int number, const struct error *why);

#endif
