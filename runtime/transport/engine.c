/*
 * Moves the bytes of a rank's connections. Connection k belongs to shard k modulo the number of
 * shards, which is usually 1. In shard 0, only the leader reads and every thread may write; each
 * other shard has its own thread. A peer has a lock for each shard, which is held to read or write
 * and never while sleeping. All its locks together guard everything else.
 */
#include "runtime/transport/engine.h"

#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/transport/conn.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/pipe.h"
#include "runtime/transport/stream.h"
#include "runtime/transport/wakeup.h"

enum {
	PRIORITY_BYTES = 256 << 10, /* from the awaited peer, before a check of the others */
	PRIORITY_TURN = 16 << 10,   /* minimum charge for a turn */
};

struct peer {
	pthread_mutex_t locks[ENGINE_SHARDS_MAX]; /* taken in order, and before the mailbox's */
	atomic_uint pending[ENGINE_SHARDS_MAX];	  /* bits: connections with a request to write */
	struct conn *conns[NET_STREAMS_MAX];	  /* NULL before the handshake */
	unsigned resumptions[NET_STREAMS_MAX];
	struct error broke; /* reason for which a connection was suspended */
	bool lost;
};

struct shard {
	struct engine *engine; /* NULL: no thread is running */
	pthread_t thread;
	struct wakeup wakeup;
};

struct engine {
	struct mailbox *box;
	const struct net_env *env;
	const int *streams; /* [world] */
	double busy_poll_s;
	struct peer *peers; /* [world] */
	struct wakeup leader, progress;
	struct shard shards[ENGINE_SHARDS_MAX]; /* the first is unused */
	int shard_count;
	atomic_bool stopping;
	_Atomic(struct pipe_sleeper *) sleeper; /* NULL if this rank shares no memory */
	int shared_wake_fd;			/* set before `sleeper` */
	struct pollfd *polls;			/* used by the leader alone, if it waits */
	struct pollfd *progress_polls;		/* used by the progress thread alone */
	int break_fd;				/* see engine_on_break */
	size_t priority_bytes; /* used by the leader alone: bytes since the last check of all peers
				*/
};

static size_t engine_polls(const struct engine *engine)
{
	size_t count = 2;

	for (int rank = 0; rank < engine->env->world; rank++)
		count += (size_t)engine->streams[rank];
	return count;
}

static void lock_peer(const struct engine *engine, struct peer *peer)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		pthread_mutex_lock(&peer->locks[shard]);
}

static void wake_shard(struct engine *engine, int shard)
{
	wakeup_signal(shard ? &engine->shards[shard].wakeup : &engine->leader);
	if (shard == 0)
		wakeup_signal(&engine->progress);
}

/* For callers that do not write afterwards: a sender that found the lock taken relies on them. */
static void unlock_shard(struct engine *engine, struct peer *peer, int shard)
{
	pthread_mutex_unlock(&peer->locks[shard]);
	if (atomic_load(&peer->pending[shard]))
		wake_shard(engine, shard);
}

static void unlock_peer(struct engine *engine, struct peer *peer)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		unlock_shard(engine, peer, shard);
}

static void wake_all(struct engine *engine)
{
	for (int shard = 0; shard < engine->shard_count; shard++)
		wake_shard(engine, shard);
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
	wake_all(engine); /* a thread that polls the socket must close it */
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
	struct peer *peer = &engine->peers[rank];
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
	wake_all(engine); /* messages may have arrived */
}

/* Caller holds the lock of the connection's shard, and must give it up to take all in order. */
static void break_in_shard(struct engine *engine, int rank, int number, const struct error *why)
{
	struct peer *peer = &engine->peers[rank];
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

/* Writes pending messages, unless another thread of shard 0 does: that one will see the request. */
static void write_pending(struct engine *engine, int rank, int shard)
{
	struct peer *peer = &engine->peers[rank];
	pthread_mutex_t *lock = &peer->locks[shard];

	while (atomic_load(&peer->pending[shard]) &&
	       (shard ? pthread_mutex_lock(lock) : pthread_mutex_trylock(lock)) == 0) {
		unsigned pending = atomic_exchange(&peer->pending[shard], 0);
		bool blocked = false;
		struct error why;

		for (int number = 0; number < engine->streams[rank]; number++) {
			struct conn *conn = pending & 1U << number ? peer->conns[number] : NULL;

			if (!conn || conn_poll(conn).fd < 0)
				continue;
			if (!conn_wants_write(conn) && conn_write(conn, &why) < 0)
				break_in_shard(engine, rank, number, &why);
			blocked = blocked || conn_wants_write(conn);
		}
		pthread_mutex_unlock(lock);
		if (blocked)
			wake_shard(engine, shard);
	}
}

/* Processes one connection after poll, for the reader of its shard. False: no byte was moved. */
static bool serve_connection(struct engine *engine, int rank, int number, short events)
{
	struct peer *peer = &engine->peers[rank];
	int wrote = 0, got = 0, shard = number % engine->shard_count;
	bool left = false;
	struct conn *conn;
	struct error why;

	pthread_mutex_lock(&peer->locks[shard]);
	conn = peer->conns[number];
	if (conn && conn_poll(conn).fd >= 0) {
		events = conn_events(conn, events);
		if ((events & POLLOUT) && conn_wants_write(conn))
			wrote = conn_write(conn, &why);
		if (wrote >= 0 && ((events & ~POLLOUT) || conn_has_input(conn)))
			got = conn_read(conn, &why);
		if (wrote < 0 || got < 0)
			break_in_shard(engine, rank, number, &why);
		left = conn_has_input(conn);
	}
	pthread_mutex_unlock(&peer->locks[shard]);
	if (left && shard == 0)
		wakeup_signal(&engine->progress); /* poll does not report buffered input */
	write_pending(engine, rank, shard);
	return wrote || got;
}

/* Fills a pollfd for the ranks of this host, and one for every connection, which is unused outside
 * the shard. Returns whether there is work without polling. */
static bool prepare_polls(struct engine *engine, int shard, struct pollfd *polls)
{
	bool ready = false;

	*polls++ =
		(struct pollfd){ .fd = shard == 0 && engine->sleeper ? engine->shared_wake_fd : -1,
				 .events = POLLIN };
	for (int rank = 0; rank < engine->env->world; rank++) {
		struct peer *peer = &engine->peers[rank];

		pthread_mutex_lock(&peer->locks[shard]);
		for (int number = 0; number < engine->streams[rank]; number++, polls++) {
			struct conn *conn =
				number % engine->shard_count == shard ? peer->conns[number] : NULL;

			*polls = conn ? conn_poll(conn) : (struct pollfd){ .fd = -1 };
			if (polls->fd >= 0)
				ready |= conn_before_sleep(conn);
		}
		pthread_mutex_unlock(&peer->locks[shard]);
		write_pending(engine, rank, shard); /* takes over requests made meanwhile */
	}
	return ready;
}

static bool move_all(struct engine *engine, const struct pollfd *polls)
{
	bool moved = false;

	if (polls->fd >= 0 && polls->revents)
		pipe_clear_wakeup(engine->sleeper, engine->shared_wake_fd);
	polls++;
	for (int rank = 0; rank < engine->env->world; rank++)
		for (int number = 0; number < engine->streams[rank]; number++, polls++)
			if (polls->fd >= 0)
				moved |= serve_connection(engine, rank, number, polls->revents);
	return moved;
}

/* Checks all peers without sleeping. */
static bool check_peers(struct engine *engine)
{
	bool ready = prepare_polls(engine, 0, engine->polls + 1);

	engine->polls[0].fd = -1;
	engine->priority_bytes = 0;
	if (poll(engine->polls, engine_polls(engine), 0) <= 0 && !ready)
		return false;
	return move_all(engine, engine->polls + 1);
}

/* Sleeps until shard 0 has work, the thread is woken, or `until`. Returns the result of poll. */
static int sleep_in_poll(struct engine *engine, enum pipe_thread thread, struct pollfd *polls,
			 double until)
{
	struct wakeup *wakeup = thread == PIPE_LEADER ? &engine->leader : &engine->progress;
	bool ready = !wakeup_before_poll(wakeup, &polls[0]);
	struct pipe_sleeper *sleeper = engine->sleeper;
	int found;

	if (sleeper)
		pipe_sleeps(sleeper, thread);
	ready |= prepare_polls(engine, 0, polls + 1);
	found = poll(polls, engine_polls(engine), ready ? 0 : clock_poll_ms(until));
	wakeup_after_poll(wakeup, &polls[0]);
	if (sleeper)
		pipe_awake(sleeper, thread);
	return found;
}

/* Busy-polls a connection of shard 0, and the others in between. False: no byte was moved. */
static bool spin(struct engine *engine, int rank, int number)
{
	double start = clock_now();
	bool moved;

	do {
		moved = serve_connection(engine, rank, number, POLLIN | POLLOUT);
		engine->priority_bytes += PRIORITY_TURN;
		if (!moved || engine->priority_bytes >= PRIORITY_BYTES)
			moved |= check_peers(engine);
		if (!moved && engine->busy_poll_s > 0)
			sched_yield();
	} while (!moved && clock_now() - start < engine->busy_poll_s);
	return moved;
}

static void drive(void *arg, const struct net_request *awaited, double until)
{
	struct engine *engine = arg;
	int rank = awaited->peer, number = NET_STREAM(awaited->tag) % engine->streams[rank];

	if (number % engine->shard_count != 0 || !spin(engine, rank, number)) {
		sleep_in_poll(engine, PIPE_LEADER, engine->polls, until);
		move_all(engine, engine->polls + 1);
	}
	if (mailbox_has_unsolicited(engine->box))
		wakeup_signal(&engine->progress);
	atomic_store(&engine->leader.state, WAKEUP_AWAKE); /* waiting threads check for work now */
}

static void wake_leader(void *arg)
{
	struct engine *engine = arg;

	wakeup_signal(&engine->leader);
}

static void *run_shard(void *arg)
{
	struct shard *shard = arg;
	struct engine *engine = shard->engine;
	struct pollfd *polls = xcalloc(engine_polls(engine), sizeof(*polls));

	for (;;) {
		bool ready = !wakeup_before_poll(&shard->wakeup, &polls[0]);

		if (engine->stopping)
			break;
		ready |= prepare_polls(engine, (int)(shard - engine->shards), polls + 1);
		poll(polls, engine_polls(engine), ready ? 0 : -1);
		wakeup_after_poll(&shard->wakeup, &polls[0]);
		move_all(engine, polls + 1);
		if (mailbox_has_unsolicited(engine->box))
			wakeup_signal(&engine->progress);
	}
	free(polls);
	return NULL;
}

int engine_start(struct engine *engine, struct error *err)
{
	for (int i = 1; i < engine->shard_count; i++) {
		struct shard *shard = &engine->shards[i];

		if (wakeup_fd_open(&shard->wakeup.fd, err) < 0)
			return -1;
		shard->engine = engine;
		if (thread_start(&shard->thread, run_shard, shard, err) < 0) {
			shard->engine = NULL;
			return -1;
		}
	}
	return 0;
}

void engine_stop(struct engine *engine)
{
	engine->stopping = true;
	wake_all(engine);
	for (int i = 1; i < engine->shard_count; i++)
		if (engine->shards[i].engine)
			pthread_join(engine->shards[i].thread, NULL);
}

struct engine *engine_new(struct mailbox *box, const struct net_env *env, const int *streams,
			  struct engine_params params, struct error *err)
{
	struct engine *engine = xcalloc(1, sizeof(*engine));
	const struct mailbox_engine ours = { drive, wake_leader, engine };
	size_t polls = 2 + (size_t)env->world * NET_STREAMS_MAX;

	engine->box = box;
	engine->env = env;
	engine->streams = streams;
	engine->busy_poll_s = params.busy_poll_s;
	engine->shard_count = params.shards;
	engine->leader.fd = engine->progress.fd = -1;
	engine->peers = xcalloc((size_t)env->world, sizeof(*engine->peers));
	for (int shard = 0; shard < engine->shard_count; shard++) {
		engine->shards[shard].wakeup.fd = -1;
		for (int rank = 0; rank < env->world; rank++)
			pthread_mutex_init(&engine->peers[rank].locks[shard], NULL);
	}
	engine->polls = xcalloc(polls, sizeof(struct pollfd));
	engine->progress_polls = xcalloc(polls, sizeof(struct pollfd));
	if (wakeup_fd_open(&engine->leader.fd, err) < 0 ||
	    wakeup_fd_open(&engine->progress.fd, err) < 0) {
		engine_free(engine);
		return NULL;
	}
	mailbox_set_engine(box, &ours);
	return engine;
}

void engine_free(struct engine *engine)
{
	if (!engine)
		return;
	for (int rank = 0; rank < engine->env->world; rank++) {
		struct peer *peer = &engine->peers[rank];

		for (int number = 0; number < engine->streams[rank]; number++)
			conn_free(peer->conns[number]);
		for (int shard = 0; shard < engine->shard_count; shard++)
			pthread_mutex_destroy(&peer->locks[shard]);
	}
	for (int shard = 0; shard < engine->shard_count; shard++)
		file_close(&engine->shards[shard].wakeup.fd);
	file_close(&engine->leader.fd);
	file_close(&engine->progress.fd);
	free(engine->polls);
	free(engine->progress_polls);
	free(engine->peers);
	free(engine);
}

void engine_add(struct engine *engine, int rank, int number, const struct stream *stream,
		bool resumes)
{
	struct peer *peer = &engine->peers[rank];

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
	struct peer *peer = &engine->peers[rank];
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
	struct peer *peer = &engine->peers[rank];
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
	struct peer *peer = &engine->peers[rank];
	struct error why;

	lock_peer(engine, peer);
	peer->resumptions[number]++;
	if (!conn_is_suspended(peer->conns[number]))
		stream_close(stream); /* the peer was lost meanwhile */
	else if (conn_resume(peer->conns[number], stream, received, &why) < 0)
		lose(engine, rank, &why);
	unlock_peer(engine, peer);
	wake_all(engine); /* threads poll the new socket */
}

void engine_drop(struct engine *engine, int rank)
{
	struct peer *peer = &engine->peers[rank];

	lock_peer(engine, peer);
	if (!peer->lost)
		lose(engine, rank, &(struct error){ .text = "the run continues without it" });
	unlock_peer(engine, peer);
}

void engine_give_up(struct engine *engine, int rank, int number, const struct error *why)
{
	struct peer *peer = &engine->peers[rank];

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
	struct peer *peer = &engine->peers[request->peer];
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
		struct peer *peer = &engine->peers[rank];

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
		struct peer *peer = &engine->peers[rank];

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

	for (struct peer *peer = engine->peers; peer < engine->peers + engine->env->world; peer++) {
		lock_peer(engine, peer);
		tuned = tuned && (!peer->conns[0] || conn_is_tuned(peer->conns[0]));
		unlock_peer(engine, peer);
	}
	return tuned;
}

void engine_limit(struct engine *engine, size_t bytes)
{
	for (int rank = 0; rank < engine->env->world; rank++) {
		struct peer *peer = &engine->peers[rank];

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
	struct peer *peer = &engine->peers[rank];
	struct conn *conn;
	struct error why;

	lock_peer(engine, peer);
	conn = peer->conns[0];
	if (conn_poll(conn).fd >= 0 && conn_use_pipes(conn, in, out, &why) < 0)
		lose(engine, rank, &why);
	unlock_peer(engine, peer);
	wakeup_signal(&engine->progress); /* makes it sleep on the shared memory */
}

void engine_push(struct engine *engine, int rank, int number)
{
	int connection = number % engine->streams[rank], shard = connection % engine->shard_count;

	atomic_fetch_or(&engine->peers[rank].pending[shard], 1U << connection);
	if (shard)
		wake_shard(engine, shard);
	else
		write_pending(engine, rank, 0);
}

void engine_progress(struct engine *engine, double until)
{
	if (sleep_in_poll(engine, PIPE_PROGRESS, engine->progress_polls, until) < 0)
		return;
	if (mailbox_lead(engine->box)) {
		move_all(engine, engine->progress_polls + 1);
		mailbox_leave(engine->box);
	}
	mailbox_deliver(engine->box, false);
}

void engine_wake(struct engine *engine)
{
	wakeup_signal(&engine->progress);
}

/* Caller holds the peer's locks. Signals the end to the peer when all is written; one stream must
 * not end before the others have been delivered. Kernel TLS would drop a record that waits for
 * room in the socket. */
static bool delivered(struct engine *engine, int rank)
{
	struct peer *peer = &engine->peers[rank];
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
		wake_shard(engine, shard); /* the end may have found a socket full */
	return all;
}

struct net_overhead engine_overhead(struct engine *engine)
{
	struct net_overhead sum = { 0 };

	for (int rank = 0; rank < engine->env->world; rank++) {
		struct peer *peer = &engine->peers[rank];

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
