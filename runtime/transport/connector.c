/* A thread that connects a rank to its peers. It sleeps unless a peer connects or a connection
 * breaks, and ends early if no other host is among the peers. */
#include "runtime/transport/connector.h"

#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/rendezvous.h"
#include "runtime/transport/tls.h"
#include "runtime/transport/wakeup.h"

static const double trim_s = 5; /* interval at which idle connections return memory */

enum stage { OPENING, OPEN, FAILED };

struct connector {
	struct engine *engine;
	struct tls_setup *setup;
	struct rendezvous *rendezvous; /* used by the thread alone */
	struct pollfd *polls;
	int wake_fd; /* an eventfd: a connection broke, or the thread has to end */
	pthread_t thread;
	bool running;
	atomic_bool closing;

	pthread_mutex_t lock; /* guards stage and error */
	pthread_cond_t change;
	enum stage stage;
	struct error error;
};

/* Called by the engine, from any thread. */
static void wake_connector(void *arg)
{
	const struct connector *self = arg;

	wakeup_fd_signal(self->wake_fd);
}

static void enter(struct connector *self, enum stage stage, const struct error *why)
{
	pthread_mutex_lock(&self->lock);
	self->stage = stage;
	if (why)
		self->error = *why;
	pthread_cond_broadcast(&self->change);
	pthread_mutex_unlock(&self->lock);
}

/* Waits for events, until `until` at most, and processes them. */
static int connector_turn(struct connector *self, double until, struct error *err)
{
	size_t count = rendezvous_poll(self->rendezvous, self->polls + 1, &until);

	self->polls[0] = (struct pollfd){ .fd = self->wake_fd, .events = POLLIN };
	if (poll(self->polls, count + 1, clock_poll_ms(until)) < 0)
		return 0;
	if (self->polls[0].revents) {
		wakeup_fd_clear(self->wake_fd);
		rendezvous_resume(self->rendezvous);
	}
	return rendezvous_step(self->rendezvous, self->polls + 1, err);
}

static void *connector_main(void *arg)
{
	struct connector *self = arg;
	struct error why;
	int status = 0;
	sigset_t all;

	sigfillset(&all); /* signals are handled by the main thread */
	pthread_sigmask(SIG_SETMASK, &all, NULL);
	while (status == 0 && !self->closing && rendezvous_missing(self->rendezvous))
		status = connector_turn(self, INFINITY, &why);
	if (status < 0)
		enter(self, FAILED, &why);
	else
		enter(self, OPEN, NULL);
	while (status == 0 && !self->closing && rendezvous_stays(self->rendezvous)) {
		status = connector_turn(self, clock_now() + trim_s, &why);
		engine_trim(self->engine);
	}
	return NULL;
}

struct connector *connector_new(struct rendezvous *rendezvous, struct engine *engine,
				struct tls_setup *setup, struct error *err)
{
	struct connector *self = xcalloc(1, sizeof(*self));
	int status;

	pthread_mutex_init(&self->lock, NULL);
	pthread_cond_init(&self->change, NULL);
	self->engine = engine;
	self->setup = setup;
	self->rendezvous = rendezvous;
	self->polls = xcalloc(rendezvous_poll_max(self->rendezvous) + 1, sizeof(struct pollfd));
	if (wakeup_fd_open(&self->wake_fd, err) < 0) {
		connector_free(self);
		return NULL;
	}
	if (rendezvous_stays(self->rendezvous))
		engine_on_break(engine, wake_connector, self);
	status = pthread_create(&self->thread, NULL, connector_main, self);
	self->running = status == 0;
	if (self->running)
		return self;
	error_set(err, "cannot start the connection thread: %s", strerror(status));
	connector_free(self);
	return NULL;
}

int connector_wait(struct connector *self, struct error *err)
{
	pthread_mutex_lock(&self->lock);
	while (self->stage == OPENING)
		pthread_cond_wait(&self->change, &self->lock);
	pthread_mutex_unlock(&self->lock);
	if (self->stage != OPEN)
		return error_set(err, "%s", self->error.text);
	if (!rendezvous_stays(self->rendezvous))
		tls_setup_forget(self->setup); /* no more connections follow */
	return 0;
}

void connector_free(struct connector *self)
{
	if (!self)
		return;
	if (self->running) {
		self->closing = true;
		wake_connector(self);
		pthread_join(self->thread, NULL);
	}
	rendezvous_free(self->rendezvous);
	file_close(&self->wake_fd);
	pthread_cond_destroy(&self->change);
	pthread_mutex_destroy(&self->lock);
	free(self->polls);
	free(self);
}
