/* The life of a rank's connections: they are added, suspended, resumed, lost and ended. */
#include "runtime/transport/engine_internal.h"

#include <poll.h>

#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "runtime/transport/conn.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/stream.h"

static void lock_peer(const struct engine *engine, struct engine_peer *peer)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		pthread_mutex_lock(&peer->locks[shard]);
}

void engine_wake_shard(struct engine *engine, int shard)
{
	wakeup_signal(shard ? &engine->shards[shard].wakeup : &engine->leader);
	if (shard == 0)
		wakeup_signal(&engine->progress);
}

/* For callers that do not write afterwards: a sender that found the lock taken relies on them. */
static void unlock_shard(struct engine *engine, struct engine_peer *peer, int shard)
{
	pthread_mutex_unlock(&peer->locks[shard]);
	if (atomic_load(&peer->pending[shard]))
		engine_wake_shard(engine, shard);
}

static void unlock_peer(struct engine *engine, struct engine_peer *peer)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		unlock_shard(engine, peer, shard);
}

void engine_wake_all(struct engine *engine)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		engine_wake_shard(engine, shard);
}

/* Caller holds the peer's locks. */
static void lose(struct engine *engine, int rank, const struct error *why)
{
	log_debug("rank %d lost rank %d: %s", engine->env->rank, rank, why->text);
	mailbox_lose(engine->box, rank, why->text);
	engine->peers[rank].lost = true;
	for (int number = 0; number < engine->streams[rank]; number++)
		if (engine->peers[rank].conns[number])
			conn_close(engine->peers[rank].conns[number]);
	engine_wake_all(engine); /* a thread that polls the socket must close it */
}

/* Caller holds the peer's locks. Reads complete messages from the other connections to a peer after
 * one has ended. */
static void drain(struct engine *engine, int rank, int ended)
{
	for (int number = 0; number < engine->streams[rank]; number++) {
		struct conn *conn = engine->peers[rank].conns[number];

		while (conn && number != ended && conn_poll(conn).fd >= 0 &&
		       conn_read(conn, IGNORE_ERROR) > 0)
			;
	}
}

/* Caller holds the peer's locks. */
static bool has_others(const struct engine *engine, int rank, int than)
{
	for (int number = 0; number < engine->streams[rank]; number++) {
		const struct conn *conn = engine->peers[rank].conns[number];

		if (conn && number != than && (conn_poll(conn).fd >= 0 || conn_is_suspended(conn)))
			return true;
	}
	return false;
}

/* Caller holds the peer's locks. A connection that can be resumed is suspended. One that was ended
 * leaves the others open, as their last messages may still be on the way. Otherwise the peer is
 * lost. */
static void handle_break(struct engine *engine, int rank, int number, const struct error *why)
{
	struct engine_peer *peer = &engine->peers[rank];
	struct conn *conn = peer->conns[number];

	if (conn_suspend(conn)) {
		log_debug("rank %d: connection to rank %d interrupted: %s", engine->env->rank, rank,
			  why->text);
		peer->broke = *why;
		wakeup_fd_signal(engine->break_fd);
	} else if (conn_has_ended(conn) && has_others(engine, rank, number)) {
		conn_close(conn);
	} else {
		drain(engine, rank, number);
		lose(engine, rank, why);
		return;
	}
	engine_wake_all(engine); /* messages may have arrived */
}

/* Caller holds the lock of the connection's shard, and must give it up to take all in order. */
void engine_break(struct engine *engine, int rank, int number, const struct error *why)
{
	struct engine_peer *peer = &engine->peers[rank];
	unsigned resumptions = peer->resumptions[number];
	int own = number % engine->shard_count;

	if (own != 0)
		pthread_mutex_unlock(&peer->locks[own]);
	for (int shard = own == 0; shard < engine->shard_count; shard++)
		pthread_mutex_lock(&peer->locks[shard]);
	if (conn_poll(peer->conns[number]).fd >= 0 && resumptions == peer->resumptions[number])
		handle_break(engine, rank, number, why);
	for (int shard = 0; shard < engine->shard_count; shard++)
		if (shard != own)
			unlock_shard(engine, peer, shard);
}

void engine_add(struct engine *engine, int rank, int number, const struct stream *stream,
		bool resumes)
{
	struct engine_peer *peer = &engine->peers[rank];

	lock_peer(engine, peer);
	peer->conns[number] = conn_new(engine->box, rank, number, engine->env, stream);
	if (peer->lost) /* an earlier connection to it has ended */
		conn_close(peer->conns[number]);
	else if (resumes)
		conn_keep(peer->conns[number], engine->env->silence_s / 2);
	unlock_peer(engine, peer);
}

void engine_on_break(struct engine *engine, int fd)
{
	engine->break_fd = fd;
}

bool engine_suspend(struct engine *engine, int rank, int number, uint64_t *received)
{
	static const struct error why = { .text = "the peer reconnected" };
	struct engine_peer *peer = &engine->peers[rank];
	struct conn *conn;

	lock_peer(engine, peer);
	conn = peer->conns[number];
	if (conn && conn_poll(conn).fd >= 0)
		handle_break(engine, rank, number, &why);
	unlock_peer(engine, peer);
	return engine_is_suspended(engine, rank, number, received);
}

bool engine_is_suspended(struct engine *engine, int rank, int number, uint64_t *received)
{
	struct engine_peer *peer = &engine->peers[rank];
	bool suspended;

	lock_peer(engine, peer);
	suspended = peer->conns[number] && conn_is_suspended(peer->conns[number]);
	if (suspended)
		*received = conn_received(peer->conns[number]);
	unlock_peer(engine, peer);
	return suspended;
}

void engine_resume(struct engine *engine, int rank, int number, struct stream *stream,
		   uint64_t received)
{
	struct engine_peer *peer = &engine->peers[rank];
	struct error why;

	lock_peer(engine, peer);
	peer->resumptions[number]++;
	if (!conn_is_suspended(peer->conns[number]))
		stream_close(stream); /* the peer was lost meanwhile */
	else if (conn_resume(peer->conns[number], stream, received, &why) < 0)
		lose(engine, rank, &why);
	unlock_peer(engine, peer);
	engine_wake_all(engine); /* threads poll the new socket */
}

void engine_drop(struct engine *engine, int rank)
{
	struct engine_peer *peer = &engine->peers[rank];

	lock_peer(engine, peer);
	if (!peer->lost)
		lose(engine, rank, &(struct error){ .text = "the run continues without it" });
	unlock_peer(engine, peer);
}

void engine_give_up(struct engine *engine, int rank, int number, const struct error *why)
{
	struct engine_peer *peer = &engine->peers[rank];

	lock_peer(engine, peer);
	if (conn_is_suspended(peer->conns[number]))
		lose(engine, rank, why ? why : &peer->broke);
	unlock_peer(engine, peer);
}

bool engine_has_suspended(struct engine *engine)
{
	uint64_t received;

	for (int rank = 0; rank < engine->env->world; rank++)
		for (int number = 0; number < engine->streams[rank]; number++)
			if (engine_is_suspended(engine, rank, number, &received))
				return true;
	return false;
}

void engine_await(struct engine *engine, struct net_request *request)
{
	struct engine_peer *peer = &engine->peers[request->peer];
	int number = NET_STREAM(request->tag) % engine->streams[request->peer];
	int shard = number % engine->shard_count;

	if (atomic_exchange(&request->loan, NET_AWAITED) != NET_LENT)
		return;
	pthread_mutex_lock(&peer->locks[shard]);
	conn_settle(peer->conns[number], request);
	unlock_shard(engine, peer, shard);
}

void engine_trim(struct engine *engine)
{
	for (int rank = 0; rank < engine->env->world; rank++) {
		struct engine_peer *peer = &engine->peers[rank];

		for (int number = 0; number < engine->streams[rank]; number++) {
			int shard = number % engine->shard_count;

			if (pthread_mutex_trylock(&peer->locks[shard]) != 0)
				continue; /* a busy connection trims by itself */
			if (peer->conns[number])
				conn_trim(peer->conns[number]);
			unlock_shard(engine, peer, shard);
		}
	}
}

size_t engine_unsent(struct engine *engine)
{
	size_t bytes = 0;

	for (int rank = 0; rank < engine->env->world; rank++) {
		struct engine_peer *peer = &engine->peers[rank];

		lock_peer(engine, peer);
		for (int number = 0; number < engine->streams[rank]; number++)
			if (peer->conns[number] && conn_poll(peer->conns[number]).fd >= 0)
				bytes += sock_unsent(conn_poll(peer->conns[number]).fd);
		unlock_peer(engine, peer);
	}
	return bytes;
}

bool engine_is_tuned(struct engine *engine)
{
	bool tuned = true;

	for (struct engine_peer *peer = engine->peers; peer < engine->peers + engine->env->world;
	     peer++) {
		lock_peer(engine, peer);
		tuned = tuned && (!peer->conns[0] || conn_is_tuned(peer->conns[0]));
		unlock_peer(engine, peer);
	}
	return tuned;
}

void engine_limit(struct engine *engine, size_t bytes)
{
	for (int rank = 0; rank < engine->env->world; rank++) {
		struct engine_peer *peer = &engine->peers[rank];

		lock_peer(engine, peer);
		for (int number = 0; number < engine->streams[rank]; number++)
			if (peer->conns[number])
				conn_limit(peer->conns[number], bytes);
		unlock_peer(engine, peer);
	}
}

void engine_share(struct engine *engine, struct pipe_sleeper *sleeper, int wake_fd)
{
	engine->shared_wake_fd = wake_fd;
	engine->sleeper = sleeper;
}

void engine_use_pipes(struct engine *engine, int rank, const struct pipe_end *in,
		      const struct pipe_end *out)
{
	struct engine_peer *peer = &engine->peers[rank];
	struct conn *conn;
	struct error why;

	lock_peer(engine, peer);
	conn = peer->conns[0];
	if (conn_poll(conn).fd >= 0 && conn_use_pipes(conn, in, out, &why) < 0)
		lose(engine, rank, &why);
	unlock_peer(engine, peer);
	wakeup_signal(&engine->progress); /* makes it sleep on the shared memory */
}

/* Caller holds the peer's locks. Signals the end to the peer when all is written; one stream must
 * not end before the others have been delivered. Kernel TLS would drop a record that waits for
 * room in the socket. */
static bool delivered(struct engine *engine, int rank)
{
	struct engine_peer *peer = &engine->peers[rank];
	bool written = true, all = true;

	for (int number = 0; number < engine->streams[rank]; number++) {
		struct conn *conn = peer->conns[number];

		if (conn && conn_is_suspended(conn))
			return false;
		if (!conn || conn_poll(conn).fd < 0)
			return true;
		written = written && !conn_wants_write(conn) &&
			  !mailbox_has_sends(engine->box, rank, number);
		all = all && conn_delivered(conn);
	}
	if (!written || (!all && (engine->streams[rank] > 1 || conn_is_in_kernel(peer->conns[0]))))
		return false;
	for (int number = 0; number < engine->streams[rank]; number++)
		conn_end(peer->conns[number]);
	return conn_delivered(peer->conns[0]);
}

bool engine_all_delivered(struct engine *engine)
{
	bool all = true;

	for (int rank = 0; rank < engine->env->world; rank++) {
		lock_peer(engine, &engine->peers[rank]);
		all = delivered(engine, rank) && all;
		unlock_peer(engine, &engine->peers[rank]);
	}
	for (int shard = 1; shard < engine->shard_count; shard++)
		engine_wake_shard(engine, shard); /* the end may have found a socket full */
	return all;
}

struct net_overhead engine_overhead(struct engine *engine)
{
	struct net_overhead sum = { 0 };

	for (int rank = 0; rank < engine->env->world; rank++) {
		struct engine_peer *peer = &engine->peers[rank];

		lock_peer(engine, peer);
		for (int number = 0; number < engine->streams[rank]; number++) {
			struct net_overhead one = { 0 };

			if (peer->conns[number])
				one = conn_overhead(peer->conns[number]);
			sum.header += one.header;
			sum.control += one.control;
		}
		unlock_peer(engine, peer);
	}
	return sum;
}
