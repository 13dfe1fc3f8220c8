/* Internal to the ssh*.c files: one connection, and the pump that moves its bytes. Only these
 * include <libssh2.h>. */
#ifndef DSTRAIN_LIB_SSH_SSH_SESSION_H
#define DSTRAIN_LIB_SSH_SSH_SESSION_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/hosts/hosts.h"
#include "lib/ssh/ssh_proxy.h"

struct _LIBSSH2_SESSION;
struct ssh_channel;
struct ssh_jump;
struct ssh_master;
struct ssh_batch;
struct error;
struct opt_texts;
struct pollfd;
struct process;

/* Conditions that end a wait. */
struct ssh_wait {
	double deadline;
	const volatile int *stop; /* may be NULL */
};

#define SSH_STOP_POLL_S 0.2 /* interval at which waits check `stop` */

static inline bool ssh_is_stopped(struct ssh_wait until)
{
	return until.stop && *until.stop;
}

struct ssh {
	const struct host *host;
	struct host *own_host; /* the same if the session owns it, else NULL */
	_Atomic int holds;     /* calls of ssh_hold that no ssh_close has matched */
	/* Set for OpenSSH, srun, mpirun or a proxy; all fields below are then unused. */
	struct ssh_master *master;
	struct ssh_batch *batch;
	struct ssh_proxy proxy;
	/* After a failure: the reason why the OpenSSH client might succeed, or NULL. */
	const char *fallback_reason;
	bool unclear;			  /* OpenSSH's error would be more useful than ours */
	int fd;				  /* to the server, or to the jump session's pump */
	struct ssh_wait until;		  /* connection deadline; its `stop` stays valid */
	struct _LIBSSH2_SESSION *session; /* used only by the pump once that runs */
	struct ssh_jump *jump;		  /* the session that carries this one, or NULL */
	/* Queue of libssh2's output. libssh2 cannot produce a packet for any channel until the
	 * previous packet is sent, so each packet is accepted whole and queued here. */
	struct buf outgoing;
	char lost[128]; /* reason why the connection is unusable; "" if it works */

	/* The pump; see ssh_pump.c. */
	bool pumping; /* its thread exists */
	pthread_t thread;
	int wake; /* eventfd */
	struct ssh_channel *channels;
	struct ssh_channel *opening;  /* the channel being opened, or NULL */
	struct ssh_channel *starting; /* the channel whose command is being started, or NULL */
	struct pollfd *polls;
	size_t poll_capacity;
	bool progress, waits; /* bytes moved in this round; libssh2 waits for the server */
	bool served;	      /* a command has finished here, or was passed to the sibling */

	pthread_mutex_t reconnect_lock; /* held while reconnecting */
	pthread_mutex_t lock;
	struct ssh_channel *arrivals; /* under lock: channels for the pump to take over */
	bool closing;		      /* under lock */
	bool stopped;		      /* under lock: the pump accepts no more channels */
	bool spent;		      /* under lock: the server disconnected after a command */
	struct ssh
		*sibling; /* under lock: overflow session, once the server refuses more channels */
};

/* Resolves the host and opens a non-blocking TCP connection before the deadline. */
int ssh_dial(const struct host *host, struct ssh_wait until, struct error *err);

void ssh_library_start(void); /* before any use of libssh2; thread-safe */
/* Prefers the key types that known_hosts has for the host. Called before the handshake. */
void ssh_prefer_known_keys(struct ssh *ssh);
int ssh_check_host_key(struct ssh *ssh, struct error *err);
char *ssh_base64(const void *bytes, size_t length); /* caller frees */

/* Sleeps before the next connection attempt, with exponential backoff and jitter. Servers drop
 * connections while too many clients log in (MaxStartups) and after failed logins
 * (PerSourcePenalties). Returns false if no time is left for another attempt. */
bool ssh_pause(int tries, struct ssh_wait until);

/* An attempt to connect with libssh2. */
struct ssh_opening {
	struct ssh_wait until;
	const char *ssh_config_file; /* of the target host, for its jump hosts */
	const struct ssh_jump *jump; /* the jump host being connected; NULL: the target host */
	const char *fallback_reason; /* this field and the next: see struct ssh */
	bool unclear;
};
struct ssh *ssh_new(const struct host *host, struct ssh_wait until); /* not yet connected */
int ssh_open(struct ssh **out, const struct host *host, struct ssh_opening *opening,
	     struct error *err);
/* Opens another connection to the same host with the same client. */
int ssh_connect_like(struct ssh **out, const struct ssh *ssh, struct error *err);

void ssh_jump_init(void);
/* Shares the session to the last jump host in host->proxy_jump, first connecting through the
 * earlier jump hosts if needed. Thread-safe. */
int ssh_jump_share(struct ssh_jump **out, const struct host *host, struct ssh_opening *opening,
		   struct error *err);
/* The last user closes the session. `jump` may be NULL. */
void ssh_jump_drop(struct ssh_jump *jump);
bool ssh_jumps(const struct host *host); /* true if the host uses proxy_jump */
struct ssh *ssh_jump_session(const struct ssh_jump *jump);

/* Adds the host's settings as options of ssh, which override the user's configuration. Settings
 * that it only reads from files, such as a pinned key, are written to `directory`. */
int ssh_arguments_host(struct opt_texts *arguments, const struct host *host, const char *directory,
		       struct error *err);

/* Reconnects if the server disconnected after a command. Thread-safe. */
int ssh_reconnect(struct ssh *ssh, struct error *err);
bool ssh_is_spent(struct ssh *ssh);

int ssh_log_in(struct ssh *ssh, struct error *err);

/* Waits until a libssh2 call that returned EAGAIN can be repeated. Called while connecting. */
int ssh_settle(struct ssh *ssh, const char *what, struct error *err);
void ssh_flush(struct ssh *ssh);	 /* sends as much as the socket accepts */
const char *ssh_reason(struct ssh *ssh); /* reason of the last libssh2 failure */

int ssh_pump_start(struct ssh *ssh, struct error *err);
void ssh_pump_join(struct ssh *ssh); /* waits for the pump to exit */
void ssh_pump_stop(struct ssh *ssh);
/* Like ssh_start, with a separate deadline for the server to start the command. */
int ssh_start_by(struct ssh *ssh, const char *command, struct ssh_wait until, struct process *out,
		 struct error *err);
/* Opens a connection from the server to an address; *fd is the local end. */
int ssh_tunnel(struct ssh *ssh, const struct host *to, struct ssh_wait until, int *fd,
	       struct error *err);
/* Polls one descriptor until the wait ends. Returns 1 if it is ready, else 0. */
int ssh_await(struct pollfd *one, struct ssh_wait until);

#endif
