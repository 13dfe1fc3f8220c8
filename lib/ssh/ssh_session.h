/* Internal to the ssh*.c files: one connection, and the pump that moves its bytes. Only these
 * include <libssh2.h>. */
#ifndef DSTRAIN_LIB_SSH_SSH_SESSION_H
#define DSTRAIN_LIB_SSH_SSH_SESSION_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/hosts/hosts.h"

struct _LIBSSH2_SESSION;
struct ssh_channel;
struct ssh_jump;
struct ssh_master;
struct ssh_batch;
struct error;
struct pollfd;
struct process;

/* Conditions that end a wait. */
struct ssh_wait {
	double deadline;
	const volatile int *stop; /* may be NULL */
};

#define SSH_GLANCE_S 0.2 /* interval of checking `stop` */

static inline bool ssh_is_stopped(struct ssh_wait until)
{
	return until.stop && *until.stop;
}

struct ssh {
	const struct host *host;
	/* The user's ssh program connects, srun or mpirun; then all below is unused. */
	struct ssh_master *master;
	struct ssh_batch *batch;
	/* After a failure: the reason why the user's ssh program may succeed, or NULL. */
	const char *gap;
	bool unclear;			  /* and that program's error says more than ours */
	int fd;				  /* to the server, or to the jump session's pump */
	struct ssh_wait until;		  /* deadline of connecting; its `stop` stays valid */
	struct _LIBSSH2_SESSION *session; /* used by the pump alone once it runs */
	struct ssh_jump *jump;		  /* the session that carries this one, or NULL */
	/* Queue of libssh2's output. libssh2 may only produce the next packet once the last one is
	 * gone, for any channel, so each packet is taken whole and waits here. */
	struct buf outgoing;
	char lost[128]; /* reason why the connection is unusable; "" if it works */

	/* The pump; see ssh_pump.c. */
	bool pumping; /* its thread exists */
	pthread_t thread;
	int wake; /* eventfd */
	struct ssh_channel *channels;
	struct ssh_channel *opening; /* one of them, or NULL */
	struct pollfd *polls;
	size_t poll_room;
	bool progress, waits; /* bytes moved in this round; libssh2 waits for the server */
	bool served;	      /* a command has ended here */

	pthread_mutex_t reexec; /* held while connecting again */
	pthread_mutex_t lock;
	struct ssh_channel *arrivals; /* under lock: channels for the pump to take over */
	bool closing;		      /* under lock */
	bool stopped;		      /* under lock: the pump takes no more channels */
	bool spent;		      /* under lock: because the server hung up after a command */
	struct ssh
		*sibling; /* under lock: takes over when the server opens no more channels here */
};

/* Resolves the host and opens a non-blocking TCP connection before the deadline. */
int ssh_dial(const struct host *host, struct ssh_wait until, struct error *err);

/* Prefers the key types that known_hosts has for the host. Called before the handshake. */
void ssh_prefer_known_keys(struct ssh *ssh);
int ssh_check_host_key(struct ssh *ssh, struct error *err);
char *ssh_base64(const void *bytes, size_t length); /* caller frees */

/* A server drops connections while too many clients log in (MaxStartups), or for a while after
 * failed logins (PerSourcePenalties). Waits before the next try, longer each time, and not as long
 * as others do; false if no time is left for one. */
bool ssh_pause(int tries, struct ssh_wait until);

/* An attempt to connect with libssh2. */
struct ssh_opening {
	struct ssh_wait until;
	const struct ssh_jump *jump; /* the one that it is for; NULL: it is for the user's host */
	const char *gap;	     /* as in struct ssh, as the next */
	bool unclear;
};
int ssh_open(struct ssh **out, const struct host *host, struct ssh_opening *opening,
	     struct error *err);
/* Connects to the same host in the same way. */
int ssh_connect_like(struct ssh **out, const struct ssh *ssh, struct error *err);
bool ssh_jumps(const struct host *host); /* through proxy_jump */

/* Connects again if the session is spent. Any thread may call it. */
int ssh_renew(struct ssh *ssh, struct error *err);
bool ssh_is_spent(struct ssh *ssh);

int ssh_log_in(struct ssh *ssh, struct error *err);

/* Waits until a libssh2 call that returned EAGAIN can be repeated. Called while connecting. */
int ssh_settle(struct ssh *ssh, const char *what, struct error *err);
void ssh_flush(struct ssh *ssh);	 /* sends as much as the socket takes */
const char *ssh_reason(struct ssh *ssh); /* reason of the last libssh2 failure */

int ssh_pump_start(struct ssh *ssh, struct error *err);
void ssh_pump_join(struct ssh *ssh); /* waits for its end */
void ssh_pump_stop(struct ssh *ssh);
/* Like ssh_start, with a separate deadline for the server to start the command. Without a command,
 * /bin/sh reads a script from its input. */
int ssh_start_by(struct ssh *ssh, const char *command, struct ssh_wait until, struct process *out,
		 struct error *err);
/* Opens a connection from the server to an address; *fd is the local end. */
int ssh_tunnel(struct ssh *ssh, const struct host *to, struct ssh_wait until, int *fd,
	       struct error *err);
/* Polls one descriptor until the wait ends. Returns 1 if it is ready, else 0. */
int ssh_await(struct pollfd *one, struct ssh_wait until);

#endif
