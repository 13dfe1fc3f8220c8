/* An SSH session to a host, or its srun or mpirun equivalent. */
#include "lib/ssh/ssh.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <libssh2.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/hosts_load.h"
#include "lib/hosts/slurm_gpus.h"
#include "lib/hosts/ssh_client.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_master.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/thread.h"

enum { KEY_BYTES = 1 << 20 };

/* Backoff between attempts if a server drops connections. */
#define FIRST_PAUSE_S	0.1
#define LONGEST_PAUSE_S 2.0

#define FRESH_S 2.0 /* hosts that were just loaded are not resolved again, one by one */

static atomic_flag srun_logged = ATOMIC_FLAG_INIT;

enum { JUMPS = 8 };

enum jump_state { JUMP_OPENING, JUMP_OPEN, JUMP_FAILED };

/* A session to a jump host, which all hosts behind it share. Servers limit concurrent logins, but
 * not the connections forwarded through one session. */
struct ssh_jump {
	struct ssh_jump *next; /* under the list's lock, as the next three */
	bool listed;	       /* others may join */
	int users;
	enum jump_state state;

	char *path;	   /* the value of proxy_jump */
	double patience_s; /* of the host behind it */
	struct host host;
	struct ssh *ssh;
	const struct ssh_jump *outer; /* while opening: the one that needs this one */
	/* Once it has failed: */
	struct error err;
	const char *fallback_reason;
	bool unclear;
};

/* The list is global because independent threads connect to the hosts. */
static pthread_mutex_t jumps_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t jumps_changed;
static struct ssh_jump *jumps;

static void library_start(void)
{
	libssh2_init(0);
	clock_cond_init(&jumps_changed);
}

void ssh_library_start(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, library_start);
}

/* libssh2 uses our callbacks for the agent too, and expects them to block. The agent may be asking
 * its user, hence the deadline. */
static ssize_t ask_agent(const struct ssh *ssh, int fd, void *in, const void *out, size_t length)
{
	struct pollfd ready = { .fd = fd, .events = in ? POLLIN : POLLOUT };
	ssize_t moved;

	if (poll(&ready, 1, clock_poll_ms(ssh->until.deadline)) <= 0)
		return -ETIMEDOUT;
	moved = in ? recv(fd, in, length, 0) : send(fd, out, length, MSG_NOSIGNAL);
	return moved < 0 ? -errno : moved > 0 ? moved : -ECONNRESET;
}

/* libssh2 calls these two in place of send and recv. */
static ssize_t ssh_put(libssh2_socket_t fd, const void *bytes, size_t length, int flags,
		       void **abstract)
{
	struct ssh *ssh = *abstract;

	(void)flags;
	if (fd != ssh->fd)
		return ask_agent(ssh, fd, NULL, bytes, length);
	if (ssh->lost[0])
		return -EPIPE;
	buf_add(&ssh->outgoing, bytes, length);
	ssh_flush(ssh);
	return (ssize_t)length;
}

static ssize_t ssh_get(libssh2_socket_t fd, void *bytes, size_t length, int flags, void **abstract)
{
	struct ssh *ssh = *abstract;
	ssize_t got;

	(void)flags;
	if (fd != ssh->fd)
		return ask_agent(ssh, fd, bytes, NULL, length);
	if (ssh->lost[0])
		return -ECONNRESET;
	do
		got = recv(fd, bytes, length, MSG_DONTWAIT);
	while (got < 0 && errno == EINTR);
	if (got > 0) {
		/* The bytes may belong to another channel than that of the current libssh2 call. */
		ssh->progress = true;
		return got;
	}
	if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
		return -EAGAIN;
	snprintf(ssh->lost, sizeof(ssh->lost), "%s",
		 got == 0 ? "closed by remote host" : strerror(errno));
	return got == 0 ? 0 : -ECONNRESET;
}

/* Records the server's disconnect message, such as "Too many authentication failures". */
static LIBSSH2_DISCONNECT_FUNC(ssh_hung_up)
{
	struct ssh *ssh = *abstract;

	(void)session;
	(void)reason;
	(void)language;
	(void)language_len;
	if (ssh->lost[0])
		return;
	snprintf(ssh->lost, sizeof(ssh->lost), "closed by the server: %.*s",
		 message_len > 0 ? message_len : 0, message_len > 0 ? message : "");
	utf8_mask_controls(ssh->lost);
}

static void set_callback(LIBSSH2_SESSION *session, int which, void (*function)(void))
{
#if LIBSSH2_VERSION_NUM >= 0x010b01
	libssh2_session_callback_set2(session, which, function);
#else
	void *pointer;

	memcpy(&pointer, &function, sizeof(pointer)); /* ISO C has no cast for this */
	libssh2_session_callback_set(session, which, pointer);
#endif
}

static int shake_hands(struct ssh *ssh, struct error *err)
{
	int rc;

	ssh->session = libssh2_session_init_ex(NULL, NULL, NULL, ssh);
	if (!ssh->session)
		return error_set(err, "out of memory");
	libssh2_session_set_blocking(ssh->session, 0);
	set_callback(ssh->session, LIBSSH2_CALLBACK_SEND, (void (*)(void))ssh_put);
	set_callback(ssh->session, LIBSSH2_CALLBACK_RECV, (void (*)(void))ssh_get);
	set_callback(ssh->session, LIBSSH2_CALLBACK_DISCONNECT, (void (*)(void))ssh_hung_up);
	ssh_prefer_known_keys(ssh);
	while ((rc = libssh2_session_handshake(ssh->session, ssh->fd)) == LIBSSH2_ERROR_EAGAIN)
		if (ssh_settle(ssh, "performing the SSH handshake", err) < 0)
			return -1;
	if (rc == 0)
		return 0;
	if (ssh->lost[0])
		return error_set(err,
				 "SSH handshake failed: %s; check that this is an SSH server, or "
				 "wait and try again if it limits connections (MaxStartups) or "
				 "blocks clients after failed logins (PerSourcePenalties)",
				 ssh->lost);
	ssh->fallback_reason = "libssh2 " LIBSSH2_VERSION " is incompatible with this server";
	ssh->unclear = true;
	return error_set(err, "SSH handshake with %s port %u failed: %s", ssh->host->address,
			 (unsigned)ssh->host->port, ssh_reason(ssh));
}

/* The settings that name a jump host may match the jump host itself. */
bool ssh_jumps(const struct host *host)
{
	const char *last = host->proxy_jump ? strrchr(host->proxy_jump, ',') : NULL;
	const char *at;

	if (!host->proxy_jump)
		return false;
	last = last ? last + 1 : host->proxy_jump;
	at = strrchr(last, '@');
	last = at ? at + 1 : last;
	return strncmp(last, host->name, strlen(host->name)) != 0 ||
	       !strchr(":", last[strlen(host->name)]);
}

static struct ssh *session_new(const struct host *host, struct ssh_wait until)
{
	struct ssh *ssh = xcalloc(1, sizeof(*ssh));

	pthread_mutex_init(&ssh->lock, NULL);
	pthread_mutex_init(&ssh->reconnect_lock, NULL);
	ssh->host = host;
	ssh->until = until;
	ssh->fd = ssh->wake = -1;
	return ssh;
}

static void ssh_end_session(struct ssh *ssh)
{
	if (ssh->session) {
		if (!ssh->lost[0])
			libssh2_session_disconnect(ssh->session, "done");
		/* From here on libssh2 must not wait for replies. */
		snprintf(ssh->lost, sizeof(ssh->lost), "closed");
		while (libssh2_session_free(ssh->session) == LIBSSH2_ERROR_EAGAIN)
			;
	}
	ssh->session = NULL;
	file_close(&ssh->fd);
	buf_release(&ssh->outgoing);
}

/* True if the server disconnected before sending its SSH banner. */
static bool is_dropped(const struct ssh *ssh)
{
	const char *banner = ssh->session ? libssh2_session_banner_get(ssh->session) : NULL;

	return ssh->lost[0] && (!banner || strncmp(banner, "SSH-", 4) != 0);
}

bool ssh_pause(int tries, struct ssh_wait until)
{
	double pause = fmin(FIRST_PAUSE_S * pow(2, tries), LONGEST_PAUSE_S), end;
	unsigned char random;

	if (random_bytes(&random, 1, &(struct error){ 0 }) < 0)
		random = 128;
	end = clock_now() + pause * (0.5 + random / 256.0);
	if (end >= until.deadline)
		return false;
	ssh_await(&(struct pollfd){ .fd = -1 }, (struct ssh_wait){ end, until.stop });
	return !ssh_is_stopped(until);
}

/* Connects and performs the handshake; retries if the server drops the connection. */
static int ssh_reach(struct ssh *ssh, struct error *err)
{
	for (int tries = 0;; tries++) {
		if (ssh->jump ? ssh_tunnel(ssh_jump_session(ssh->jump), ssh->host, ssh->until,
					   &ssh->fd, err) < 0
			      : (ssh->fd = ssh_dial(ssh->host, ssh->until, err)) < 0)
			return -1;
		if (shake_hands(ssh, err) == 0)
			return 0;
		if (!is_dropped(ssh) || !ssh_pause(tries, ssh->until))
			return -1;
		ssh_end_session(ssh);
		ssh->lost[0] = '\0';
	}
}

static int ssh_enter(struct ssh *ssh, struct error *err)
{
	if (ssh_reach(ssh, err) < 0)
		return ssh->jump ? error_prefix(err, "through jump host %s",
						ssh_jump_session(ssh->jump)->host->name)
				 : -1;
	if (ssh_check_host_key(ssh, err) < 0 || ssh_log_in(ssh, err) < 0)
		return -1;
	return ssh_pump_start(ssh, err);
}

bool ssh_is_spent(struct ssh *ssh)
{
	bool spent;

	pthread_mutex_lock(&ssh->lock);
	spent = ssh->spent;
	pthread_mutex_unlock(&ssh->lock);
	return spent;
}

static int replace_connection(struct ssh *ssh, struct error *err)
{
	log_debug("%s: reconnecting, because the server closes the connection after each command",
		  ssh->host->name);
	ssh_pump_join(ssh);
	ssh_end_session(ssh);
	ssh->lost[0] = '\0';
	ssh->served = false;
	ssh->until.deadline = clock_now() + ssh->host->connect_timeout_s;
	if (ssh_enter(ssh, err) < 0)
		return error_prefix(err, "%s", ssh->host->name);
	return 0;
}

int ssh_reconnect(struct ssh *ssh, struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&ssh->reconnect_lock);
	if (ssh_is_spent(ssh)) /* else another thread was faster */
		status = replace_connection(ssh, err);
	pthread_mutex_unlock(&ssh->reconnect_lock);
	return status;
}

static void leave_list(struct ssh_jump *jump)
{
	struct ssh_jump **link = &jumps;

	if (!jump->listed)
		return;
	while (*link != jump)
		link = &(*link)->next;
	*link = jump->next;
	jump->listed = false;
}

static bool is_lost(struct ssh *ssh)
{
	bool lost;

	pthread_mutex_lock(&ssh->lock);
	lost = ssh->stopped;
	pthread_mutex_unlock(&ssh->lock);
	return lost;
}

/* Finds a session with the same path, unless it is lost or is itself waiting for this one. */
static struct ssh_jump *find_jump(const char *path, const struct ssh_jump *outer)
{
	struct ssh_jump *jump = jumps;

	for (const struct ssh_jump *at = outer; at; at = at->outer)
		if (strcmp(at->path, path) == 0)
			return NULL;
	while (jump && strcmp(jump->path, path) != 0)
		jump = jump->next;
	if (jump && jump->state == JUMP_OPEN && is_lost(jump->ssh)) {
		leave_list(jump);
		return NULL;
	}
	return jump;
}

/* "a,b" means a connection to b through a: b is our jump host, and a is that of b. */
static int connect_jump(struct ssh_jump *jump, struct ssh_opening *opening, struct error *err)
{
	const char *comma = strrchr(jump->path, ',');
	const struct ssh_jump *outer = opening->jump;
	const char *config = opening->ssh_config_file;
	int depth = 0, status;

	for (const struct ssh_jump *at = outer; at; at = at->outer)
		depth++;
	if (depth == JUMPS)
		return error_set(err, "more than %d jump hosts; check for a ProxyJump loop", JUMPS);
	if (host_target(&jump->host, comma ? comma + 1 : jump->path, config, err) < 0)
		return error_prefix(err, "proxy_jump");
	jump->host.patience_s = jump->patience_s;
	if (comma) {
		free(jump->host.proxy_jump);
		jump->host.proxy_jump = xstrndup(jump->path, (size_t)(comma - jump->path));
	}
	opening->jump = jump;
	status = ssh_open(&jump->ssh, &jump->host, opening, err);
	opening->jump = outer;
	return status < 0 ? error_prefix(err, "through jump host %s", jump->host.name) : 0;
}

/* Called with the lock, and returns with it. */
static void open_jump(struct ssh_jump *jump, struct ssh_opening *opening)
{
	int status;

	pthread_mutex_unlock(&jumps_lock);
	status = connect_jump(jump, opening, &jump->err);
	pthread_mutex_lock(&jumps_lock);
	jump->state = status < 0 ? JUMP_FAILED : JUMP_OPEN;
	jump->outer = NULL;
	jump->fallback_reason = opening->fallback_reason;
	jump->unclear = opening->unclear;
	if (status < 0)
		leave_list(jump);
	pthread_cond_broadcast(&jumps_changed);
}

static struct ssh_jump *jump_new(const struct host *host, const struct ssh_jump *outer)
{
	struct ssh_jump *jump = xcalloc(1, sizeof(*jump));

	jump->path = xstrdup(host->proxy_jump);
	jump->patience_s = host->patience_s;
	jump->outer = outer;
	jump->next = jumps;
	jump->listed = true;
	jumps = jump;
	return jump;
}

/* Waits while another thread connects. */
static void await_jump(const struct ssh_jump *jump, struct ssh_wait until)
{
	while (jump->state == JUMP_OPENING && clock_now() < until.deadline &&
	       !ssh_is_stopped(until))
		thread_wait(&jumps_changed, &jumps_lock, clock_now() + SSH_STOP_POLL_S);
}

/* The last user closes the session. `jump` may be NULL. */
static void drop_jump(struct ssh_jump *jump)
{
	bool last;

	if (!jump)
		return;
	pthread_mutex_lock(&jumps_lock);
	last = --jump->users == 0;
	if (last)
		leave_list(jump);
	pthread_mutex_unlock(&jumps_lock);
	if (!last)
		return;
	ssh_close(jump->ssh);
	host_release(&jump->host);
	free(jump->path);
	free(jump);
}

/* Shares the session to the last jump host in host->proxy_jump, first connecting through the
 * earlier jump hosts if needed. Thread-safe. */
static int share_jump(struct ssh_jump **out, const struct host *host, struct ssh_opening *opening,
		      struct error *err)
{
	struct ssh_jump *jump;
	int status = 0;

	pthread_mutex_lock(&jumps_lock);
	jump = find_jump(host->proxy_jump, opening->jump);
	if (jump) {
		jump->users++;
		await_jump(jump, opening->until);
	} else {
		jump = jump_new(host, opening->jump);
		jump->users++;
		open_jump(jump, opening);
	}
	if (jump->state == JUMP_FAILED) {
		*err = jump->err;
		opening->fallback_reason = jump->fallback_reason;
		opening->unclear = jump->unclear;
		status = -1;
	} else if (jump->state == JUMP_OPENING) {
		status = error_set(err, ssh_is_stopped(opening->until)
						? "interrupted"
						: "timed out waiting for the jump host");
	}
	pthread_mutex_unlock(&jumps_lock);
	if (status < 0)
		drop_jump(jump);
	else
		*out = jump;
	return status;
}

struct ssh *ssh_jump_session(const struct ssh_jump *jump)
{
	return jump->ssh;
}

int ssh_open(struct ssh **out, const struct host *host, struct ssh_opening *opening,
	     struct error *err)
{
	struct ssh *ssh;
	int status;

	if (host->proxy_command) { /* of a jump host, or where libssh2 is forced */
		opening->fallback_reason = "a jump host has a proxy command";
		opening->unclear = true;
		return error_set(err, "libssh2 does not support proxy commands");
	}
	if (host->client == HOST_CLIENT_OPENSSH) { /* of a jump host */
		opening->fallback_reason = "a jump host uses options that only OpenSSH supports";
		opening->unclear = true;
		return error_set(err, "libssh2 does not support some SSH options of '%s'",
				 host->name);
	}
	ssh = session_new(host, opening->until);
	status = ssh_jumps(host) ? share_jump(&ssh->jump, host, opening, err) : 0;
	if (status < 0 || ssh_enter(ssh, err) < 0) {
		if (ssh->fallback_reason)
			opening->fallback_reason = ssh->fallback_reason;
		opening->unclear |= ssh->unclear;
		ssh_close(ssh);
		return -1;
	}
	*out = ssh;
	return 0;
}

static int connect_openssh(struct ssh **out, const struct host *host, struct ssh_wait until,
			   const char *reason, struct error *err)
{
	struct ssh *ssh;

	if (!ssh_client_exists())
		return error_set(
			err,
			"%s: %s; this requires the OpenSSH client (ssh), which is not installed",
			host->name, reason);
	log_debug("%s: connecting with the OpenSSH client: %s", host->name, reason);
	ssh = session_new(host, until);
	if (ssh_master_open(&ssh->master, host, until, err) < 0) {
		ssh_close(ssh);
		return error_prefix(err, "%s", host->name);
	}
	*out = ssh;
	return 0;
}

static int connect_batch(struct ssh **out, const struct host *host, enum host_client client,
			 struct ssh_wait until, struct error *err)
{
	struct ssh *ssh = session_new(host, until);

	if (ssh_batch_open(&ssh->batch, host, client, err) < 0) {
		ssh_close(ssh);
		return error_prefix(err, "%s", host->name);
	}
	*out = ssh;
	return 0;
}

/* Falls back to srun after SSH has failed. True if that succeeds for a host of our Slurm job. */
static bool use_srun(struct ssh **out, const struct host *host, struct ssh_wait until,
		     const struct error *failure)
{
	if (host->client != HOST_CLIENT_AUTO || ssh_is_stopped(until) ||
	    !allocation_slots(host->name) ||
	    connect_batch(out, host, HOST_CLIENT_SRUN, until, IGNORE_ERROR) < 0)
		return false;
	log_debug("%s", failure->text);
	if (!atomic_flag_test_and_set(&srun_logged))
		log_info("cannot reach the hosts of this Slurm job over SSH; starting workers with "
			 "srun");
	return true;
}

/* Over SSH, workers would see the GPUs of other jobs too, unless the cluster prevents that. */
static bool prefer_srun(struct ssh **out, const struct host *host, struct ssh_wait until)
{
	struct error why;

	if (host->client != HOST_CLIENT_AUTO || !slurm_gpus_allocated(host->name))
		return false;
	if (connect_batch(out, host, HOST_CLIENT_SRUN, until, &why) == 0) {
		if (!atomic_flag_test_and_set(&srun_logged))
			log_info("starting workers with srun, which restricts them to the GPUs of "
				 "this Slurm job");
		return true;
	}
	log_warn("%s; over SSH, workers may use GPUs that belong to other Slurm jobs", why.text);
	return false;
}

/* True if the public half of a key file names a security key. */
static bool is_hardware(const char *identity)
{
	bool public = path_has_suffix(identity, ".pub");
	SCOPED_FREE char *path = xasprintf("%s%s", identity, public ? "" : ".pub");
	SCOPED_BUF struct buf text = { 0 };

	return file_exists(path) && file_read(&text, path, KEY_BYTES, IGNORE_ERROR) == 0 &&
	       strncmp(buf_text(&text), "sk-", 3) == 0;
}

/* The reason not to try libssh2 at all; NULL: there is none. */
static const char *openssh_reason(const struct host *host)
{
	if (host->client != HOST_CLIENT_AUTO)
		return host->client == HOST_CLIENT_OPENSSH ? "'ssh.client' is openssh" : NULL;
	return host->proxy_command ? "a proxy command is configured" : NULL;
}

/* The reason to prefer the OpenSSH client if it is installed; NULL: there is none. */
static const char *openssh_advantage(const struct host *host)
{
	if (host->client != HOST_CLIENT_AUTO)
		return NULL;
	if (host->bind_address)
		return "a bind address is configured";
	if (host->certificate_count)
		return "a certificate is configured";
	for (size_t i = 0; i < host->identity_count; i++)
		if (is_hardware(host->identities[i]))
			return "a hardware security key is configured";
	return NULL;
}

/* Retries with OpenSSH after libssh2 has failed with *err. Keeps the more useful error. */
static int connect_again(struct ssh **out, const struct host *host,
			 const struct ssh_opening *opening, struct error *err)
{
	struct error other = *err;

	if (!ssh_client_exists())
		return error_set(err, "%s; installing the OpenSSH client (ssh) may help",
				 other.text);
	if (connect_openssh(out, host, opening->until, opening->fallback_reason, &other) == 0)
		return 0;
	log_debug("%s", other.text);
	if (opening->unclear)
		*err = other;
	return -1;
}

/* With libssh2 or the user's ssh program. */
static int connect_ssh(struct ssh **out, const struct host *host, struct ssh_wait until,
		       struct error *err)
{
	struct ssh_opening opening = { .until = until, .ssh_config_file = host->ssh_config_file };
	const char *reason = openssh_reason(host), *advantage = openssh_advantage(host);

	if (!reason && advantage && ssh_client_exists())
		reason = advantage;
	if (reason)
		return connect_openssh(out, host, until, reason, err);
	ssh_library_start();
	if (ssh_open(out, host, &opening, err) == 0)
		return 0;
	error_prefix(err, "%s", host->name);
	if (!opening.fallback_reason || host->client != HOST_CLIENT_AUTO)
		return -1;
	return connect_again(out, host, &opening, err);
}

int ssh_connect_unless(struct ssh **out, const struct host *host, const volatile int *stop,
		       struct error *err)
{
	struct ssh_wait until = { clock_now() + host->connect_timeout_s, stop };

	if (host->client >= HOST_CLIENT_SRUN)
		return connect_batch(out, host, host->client, until, err);
	if (prefer_srun(out, host, until) || connect_ssh(out, host, until, err) == 0 ||
	    use_srun(out, host, until, err))
		return 0;
	return -1;
}

int ssh_connect_anew(struct ssh **out, const struct host *host, const volatile int *stop,
		     struct error *err)
{
	SCOPED_FREE struct host *current = xcalloc(1, sizeof(*current));

	if (!host->written || (host->resolved > 0 && clock_now() < host->resolved + FRESH_S))
		return ssh_connect_unless(out, host, stop, err);
	if (host_resolve(current, host, err) < 0)
		return -1;
	current->patience_s = host->patience_s;
	if (ssh_connect_unless(out, current, stop, err) < 0) {
		host_release(current);
		return -1;
	}
	(*out)->own_host = TAKE(current);
	return 0;
}

const struct host *ssh_host(const struct ssh *ssh)
{
	return ssh->host;
}

int ssh_connect_like(struct ssh **out, const struct ssh *ssh, struct error *err)
{
	struct ssh_wait until = { clock_now() + ssh->host->connect_timeout_s, ssh->until.stop };

	if (ssh->master)
		return connect_openssh(out, ssh->host, until,
				       "the first connection to this host also used OpenSSH", err);
	return ssh_connect_unless(out, ssh->host, until.stop, err);
}

int ssh_connect(struct ssh **out, const struct host *host, struct error *err)
{
	return ssh_connect_unless(out, host, NULL, err);
}

bool ssh_is_builtin(const struct ssh *ssh)
{
	return !ssh->master && !ssh->batch && !ssh->proxy.start;
}

bool ssh_is_batch(const struct ssh *ssh)
{
	return ssh->batch;
}

bool ssh_has_shell(const struct ssh *ssh)
{
	return !ssh->proxy.start;
}

struct ssh *ssh_through(const struct host *host, const struct ssh_proxy *proxy)
{
	struct ssh *ssh = session_new(host, (struct ssh_wait){ 0 });

	ssh->proxy = *proxy;
	return ssh;
}

struct ssh *ssh_hold(struct ssh *ssh)
{
	ssh->holds++;
	return ssh;
}

void ssh_close(struct ssh *ssh)
{
	if (!ssh || ssh->holds-- > 0)
		return;
	ssh_master_close(ssh->master);
	ssh_batch_close(ssh->batch);
	ssh_close(ssh->sibling);
	ssh_pump_stop(ssh);
	ssh_end_session(ssh);
	drop_jump(ssh->jump);
	pthread_mutex_destroy(&ssh->lock);
	pthread_mutex_destroy(&ssh->reconnect_lock);
	if (ssh->own_host)
		host_release(ssh->own_host);
	free(ssh->own_host);
	free(ssh->polls);
	free(ssh);
}
