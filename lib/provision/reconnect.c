/* Reconnects to a lost host in the background and uploads its missing files, so that the host can
 * rejoin a run quickly. */
#include "lib/provision/reconnect.h"

#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/provision.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"

#define AGAIN_S 3.0 /* seconds between two attempts */

enum { LINE_BYTES = 1 << 20 };

struct reconnect {
	struct host host; /* its texts are borrowed */
	const struct provision_files *files;
	double wait_s;
	atomic_bool done, owned;
	volatile int stop; /* also cancels an attempt */
	pthread_t thread;
	pthread_mutex_t lock;
	struct error err; /* lock: of the last attempt; empty: none yet */
	pthread_cond_t ending;
};

/* Returns false if the attempt is cancelled. */
static bool reconnect_sleep(struct reconnect *reconnect, double seconds)
{
	double deadline = clock_now() + seconds;

	pthread_mutex_lock(&reconnect->lock);
	while (!reconnect->stop && thread_wait(&reconnect->ending, &reconnect->lock, deadline))
		;
	pthread_mutex_unlock(&reconnect->lock);
	return !reconnect->stop;
}

static void reconnect_set_error(struct reconnect *reconnect, const struct error *err)
{
	pthread_mutex_lock(&reconnect->lock);
	reconnect->err = *err;
	pthread_mutex_unlock(&reconnect->lock);
}

static void report_owner(struct reconnect *reconnect, const char *why)
{
	struct error err;

	error_set(&err, "host '%s' is reserved for its local user: %s", reconnect->host.name, why);
	reconnect->owned = true;
	reconnect_set_error(reconnect, &err);
}

/* Returns 0 once the owner has released the host, which takes at least a few seconds. The agent
 * gives up after a few minutes. */
static int await_owner(struct reconnect *reconnect, struct host_session *session, struct error *err)
{
	struct agent agent = { .child = { .stop = &reconnect->stop, .limit = LINE_BYTES } };
	struct json *message;
	bool is_free = false;

	if (agent_start(&agent, session, "owner", err) < 0)
		return -1;
	while (!is_free && (message = agent_receive(&agent, INFINITY, err))) {
		is_free = !json_get_text(message, "why");
		if (!is_free)
			report_owner(reconnect, json_get_text(message, "why"));
		json_free(message);
	}
	agent_release(&agent);
	if (is_free)
		return 0;
	return error_set(err,
			 "host '%s' is reserved for its local user; see `owner:` in the hosts file",
			 session->host->name);
}

static bool attempt(struct reconnect *reconnect)
{
	const struct hosts hosts = { .entries = &reconnect->host, .count = 1 };
	struct host_sessions sessions = { .stop = &reconnect->stop, .joins = true };
	struct error err;
	int status = 0;
	bool answers = provision_hosts(&sessions, &hosts, reconnect->files, 1, &status, &err) == 0;

	if (answers && reconnect->host.owner.given)
		answers = await_owner(reconnect, &sessions.entries[0], &err) == 0;
	host_sessions_release(&sessions);
	reconnect->owned = false;
	if (!answers)
		reconnect_set_error(reconnect, &err);
	return answers;
}

static void *reconnect_main(void *arg)
{
	struct reconnect *reconnect = arg;
	double wait_s = reconnect->wait_s;

	while (reconnect_sleep(reconnect, wait_s)) {
		if (attempt(reconnect)) {
			reconnect->done = true;
			break;
		}
		wait_s = AGAIN_S;
	}
	return NULL;
}

struct reconnect *reconnect_new(const struct host *host, const struct provision_files *files,
				double wait_s, struct error *err)
{
	struct reconnect *reconnect = xcalloc(1, sizeof(*reconnect));

	reconnect->host = *host;
	reconnect->files = files;
	reconnect->wait_s = wait_s;
	pthread_mutex_init(&reconnect->lock, NULL);
	clock_cond_init(&reconnect->ending);
	if (thread_start(&reconnect->thread, reconnect_main, reconnect, err) == 0)
		return reconnect;
	pthread_cond_destroy(&reconnect->ending);
	pthread_mutex_destroy(&reconnect->lock);
	free(reconnect);
	return NULL;
}

bool reconnect_done(const struct reconnect *reconnect)
{
	return reconnect->done;
}

bool reconnect_owned(const struct reconnect *reconnect)
{
	return reconnect->owned;
}

bool reconnect_error(struct reconnect *reconnect, struct error *err)
{
	pthread_mutex_lock(&reconnect->lock);
	*err = reconnect->err;
	pthread_mutex_unlock(&reconnect->lock);
	return err->text[0] != '\0';
}

void reconnect_free(struct reconnect *reconnect)
{
	if (!reconnect)
		return;
	pthread_mutex_lock(&reconnect->lock);
	reconnect->stop = 1;
	pthread_cond_signal(&reconnect->ending);
	pthread_mutex_unlock(&reconnect->lock);
	pthread_join(reconnect->thread, NULL);
	pthread_cond_destroy(&reconnect->ending);
	pthread_mutex_destroy(&reconnect->lock);
	free(reconnect);
}
