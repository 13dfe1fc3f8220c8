/*
 * The progress engine of a rank's connections. A thread that posts a send immediately writes as
 * much as the socket accepts. Waiting threads read and write (mailbox_wait calls the engine), and a
 * progress thread takes over while no thread is waiting.
 */
#ifndef DSTRAIN_RUNTIME_ENGINE_H
#define DSTRAIN_RUNTIME_ENGINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct engine;
struct error;
struct mailbox;
struct net_env;
struct net_overhead;
struct net_request;
struct pipe_end;
struct pipe_sleeper;
struct stream;

enum { ENGINE_SHARDS_MAX = 4 };

struct engine_params {
	double busy_poll_s; /* time that a waiting thread busy-polls before it sleeps */
	int shards;	    /* sets of connections that are served in parallel; at least 1 */
};

/* Borrows all three pointers, and attaches the engine to the mailbox, which must be new.
 * streams[rank] is the number of connections to a rank, and must be final before the first poll. */
struct engine *engine_new(struct mailbox *box, const struct net_env *env, const int *streams,
			  struct engine_params params, struct error *err);
/* Starts a thread for each shard but the first, once all connections are added. Call engine_stop
 * before freeing the mailbox, even after a failure. */
int engine_start(struct engine *engine, struct error *err);
void engine_stop(struct engine *engine);
void engine_free(struct engine *engine); /* may be NULL */

/* Adds connection `number` to a rank, and takes ownership of the stream. If `resumes` is set, the
 * connection is suspended instead of lost when it breaks. */
void engine_add(struct engine *engine, int rank, int number, const struct stream *stream,
		bool resumes);

/*
 * A suspended connection keeps its messages until engine_resume continues it on another stream or
 * engine_give_up marks the peer as lost. The eventfd, which is borrowed, is signalled after each
 * suspension. Set it before the first connection that `resumes`.
 */
void engine_on_break(struct engine *engine, int fd);
/* *received: bytes of messages that have arrived on the connection. */
bool engine_is_suspended(struct engine *engine, int rank, int number, uint64_t *received);
/* Suspends a connection that the peer has abandoned; false: the peer is lost. */
bool engine_suspend(struct engine *engine, int rank, int number, uint64_t *received);
/* Takes ownership of the stream. `received`: bytes of messages that have arrived at the peer. */
void engine_resume(struct engine *engine, int rank, int number, struct stream *stream,
		   uint64_t received);
/* If `why` is NULL, reports the error that broke the connection. */
void engine_give_up(struct engine *engine, int rank, int number, const struct error *why);
void engine_drop(struct engine *engine, int rank); /* marks the peer as lost, in any state */
bool engine_has_suspended(struct engine *engine);
bool engine_is_tuned(struct engine *engine);		/* conn_is_tuned for all peers */
void engine_limit(struct engine *engine, size_t bytes); /* conn_limit for all connections */
void engine_trim(struct engine *engine); /* frees memory of idle connections; call periodically */

/* Shared memory setup: call engine_share with the eventfd through which local ranks wake this rank,
 * then engine_use_pipes for each local rank, to carry all later messages. The arguments are
 * borrowed until engine_free. */
void engine_share(struct engine *engine, struct pipe_sleeper *sleeper, int wake_fd);
void engine_use_pipes(struct engine *engine, int rank, const struct pipe_end *in,
		      const struct pipe_end *out);
/* Called after a send was posted or cancelled: writes as much as possible. Does not block. */
void engine_push(struct engine *engine, int rank, int number);
/* Called before the owner of a send request waits for it. */
void engine_await(struct engine *engine, struct net_request *request);

/* For the progress thread. Waits for events, until `until` at most, moves bytes unless another
 * thread leads, and delivers unsolicited messages. */
void engine_progress(struct engine *engine, double until);
/* Wakes the progress thread from its current or next sleep. */
void engine_wake(struct engine *engine);

/* True if all peers have received everything; signals the end to each peer once all is written.
 * Called by the leader. */
bool engine_all_delivered(struct engine *engine);
size_t engine_unsent(struct engine *engine); /* bytes that the peers have not acknowledged */
struct net_overhead engine_overhead(struct engine *engine);

#endif
