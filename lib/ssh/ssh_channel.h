/* Shared by ssh_channel.c and ssh_pump.c: one command or tunnel, with local ends for its
 * streams. */
#ifndef DSTRAIN_LIB_SSH_SSH_CHANNEL_H
#define DSTRAIN_LIB_SSH_SSH_CHANNEL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "lib/base/buf.h"
#include "lib/system/process.h"

struct _LIBSSH2_CHANNEL;
struct ssh;

enum ssh_channel_kind {
	SSH_CHANNEL_COMMAND,
	SSH_CHANNEL_TUNNEL,
	SSH_CHANNEL_IDLE, /* runs nothing; libssh2 replies to the server only through a channel */
};

enum ssh_channel_state {
	SSH_CHANNEL_OPENING,
	SSH_CHANNEL_STARTING,
	SSH_CHANNEL_RUNNING,
	SSH_CHANNEL_CLOSING,
	SSH_CHANNEL_ENDED,
};

/* One direction: our end of a local socket, and the bytes not yet delivered. */
struct ssh_stream {
	int fd; /* -1: closed */
	struct buf pending;
	bool ended;
};

struct ssh_channel {
	struct ssh_channel *next; /* pump's list; under the session's lock until adopted */
	enum ssh_channel_kind kind;
	char *target; /* command to run, or address to connect to */
	int port;
	struct ssh *ssh;

	/* Used only by the pump. */
	struct _LIBSSH2_CHANNEL *remote;
	enum ssh_channel_state state;
	struct ssh_stream in, out, err;
	bool end_sent;
	bool cut; /* closed before its program ended */

	int wake; /* the pump's eventfd, a duplicate */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	atomic_int owners; /* the pump and the caller */
	/* All under lock: */
	bool no_input, unwanted;
	bool started, ended, refused;
	struct process_status status; /* once ended */
};

/* Makes as much progress as possible without blocking; -1: the connection is lost. */
int ssh_channel_step(struct ssh_channel *channel);
void ssh_channel_end(struct ssh_channel *channel, const struct process_status *status);
void ssh_channel_drop(struct ssh_channel *channel); /* called by each of its owners */

#endif
