/* The libssh2 sessions to jump hosts. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts_load.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"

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

void ssh_jump_init(void)
{
	clock_cond_init(&jumps_changed);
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

void ssh_jump_drop(struct ssh_jump *jump)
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

int ssh_jump_share(struct ssh_jump **out, const struct host *host, struct ssh_opening *opening,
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
		ssh_jump_drop(jump);
	else
		*out = jump;
	return status;
}

struct ssh *ssh_jump_session(const struct ssh_jump *jump)
{
	return jump->ssh;
}
