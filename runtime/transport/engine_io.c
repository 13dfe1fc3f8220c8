/* Moves the bytes of a rank's connections: the threads that poll, read and write. */
#include "runtime/transport/engine_internal.h"

#include <poll.h>
#include <sched.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"
#include "runtime/transport/conn.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/pipe.h"

enum {
	PRIORITY_BYTES = 256 << 10, /* from the awaited peer, before a check of the others */
	PRIORITY_TURN = 16 << 10,   /* minimum charge for a turn */
};

static size_t engine_polls(const struct engine *engine)
{
	size_t count = 2;

	for (int rank = 0; rank < engine->env->world; rank++)
		count += (size_t)engine->streams[rank];
	return count;
}

/* Writes pending messages, unless another thread of shard 0 does: that one will see the request. */
static void write_pending(struct engine *engine, int rank, int shard)
{
	struct engine_peer *peer = &engine->peers[rank];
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
				engine_break(engine, rank, number, &why);
			blocked = blocked || conn_wants_write(conn);
		}
		pthread_mutex_unlock(lock);
		if (blocked)
			engine_wake_shard(engine, shard);
	}
}

/* Processes one connection after poll, for the reader of its shard. False: no byte was moved. */
static bool serve_connection(struct engine *engine, int rank, int number, short events)
{
	struct engine_peer *peer = &engine->peers[rank];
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
			engine_break(engine, rank, number, &why);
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
		struct engine_peer *peer = &engine->peers[rank];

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
	struct engine_shard *shard = arg;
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
		struct engine_shard *shard = &engine->shards[i];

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
	engine_wake_all(engine);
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
		struct engine_peer *peer = &engine->peers[rank];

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

void engine_push(struct engine *engine, int rank, int number)
{
	int connection = number % engine->streams[rank], shard = connection % engine->shard_count;

	atomic_fetch_or(&engine->peers[rank].pending[shard], 1U << connection);
	if (shard)
		engine_wake_shard(engine, shard);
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
