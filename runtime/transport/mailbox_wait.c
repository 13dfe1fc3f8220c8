/* Waiting for requests: leadership among the waiting threads, timeouts and cancellation. */
#include "runtime/transport/mailbox.h"

#include <errno.h>
#include <pthread.h>
#include <time.h>

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "runtime/transport/mailbox_state.h"

static struct arrival *find_arrival(const struct mailbox *box, const struct net_request *into)
{
	struct arrival *arrival = box->arrivals;

	while (arrival && arrival->into != into)
		arrival = arrival->next;
	return arrival;
}

static void wait_unpinned(struct mailbox *box)
{
	box->withdrawing++;
	pthread_cond_wait(&box->change, &box->lock);
	box->withdrawing--;
}

/* Returns the buffer of a cancelled receive to its owner; the rest of the message is discarded. */
static void withdraw_receive(struct mailbox *box, struct net_request *request)
{
	struct arrival *arrival;

	if (queue_remove(&box->inboxes[request->peer].receives, request))
		return;
	while ((arrival = find_arrival(box, request)) && arrival->pinned)
		wait_unpinned(box);
	if (!arrival)
		return;
	mailbox_begin_message(arrival, request->tag, request->length);
	arrival->posted = false;
	arrival->dropped = true;
}

/* A partly sent message cannot be cancelled: the connection is lost. */
static void withdraw_send(struct mailbox *box, struct net_request *request)
{
	struct send_queue *send_queue =
		mailbox_send_queue(box, request->peer, NET_STREAM(request->tag));
	bool first;

	while (send_queue->sends.first == request && send_queue->pinned)
		wait_unpinned(box);
	first = send_queue->sends.first == request;
	if (queue_remove(&send_queue->sends, request) && first && send_queue->begun)
		mailbox_fail_peer(box, request->peer, "send timed out in the middle of a message");
}

static int wait_problem(const struct mailbox *box, const struct net_request *request, double waited,
			struct error *err)
{
	char seconds[32];

	if (box->why)
		return error_peer(err, "%s", box->why);
	if (request->done)
		return error_peer(err, "%s", request->problem);
	units_show_seconds(seconds, sizeof(seconds), waited);
	return error_peer(err,
			  request->receive ? "no message from rank %d (%s) within %s"
					   : "could not send to rank %d (%s) within %s",
			  request->peer, box->env.peers[request->peer].host, seconds);
}

static bool take_lead(struct mailbox *box, const struct net_request *awaited)
{
	if (!box->engine.drive || box->leader.taken)
		return false;
	box->leader.taken = true;
	box->leader.awaited = awaited;
	if (awaited)
		box->leader.terms++;
	return true;
}

static void drop_lead(struct mailbox *box)
{
	box->leader.taken = false;
	box->leader.awaited = NULL;
	if (box->leader.resting)
		pthread_cond_broadcast(&box->pending);
	if (box->waiting)
		pthread_cond_broadcast(&box->change); /* one of them leads next */
}

/* Leads if no other thread does. Returns after completion, abort or the deadline. */
static void wait_done(struct mailbox *box, const struct net_request *request, double deadline)
{
	struct timespec until = clock_timespec(deadline);
	bool leads = false, late = false;

	while (!request->done && !box->why && !late) {
		leads = leads || take_lead(box, request);
		if (leads) {
			pthread_mutex_unlock(&box->lock);
			box->engine.drive(box->engine.arg, request, deadline);
			late = clock_now() >= deadline;
			pthread_mutex_lock(&box->lock);
			continue;
		}
		box->waiting++;
		late = pthread_cond_timedwait(&box->change, &box->lock, &until) == ETIMEDOUT;
		box->waiting--;
	}
	if (leads)
		drop_lead(box);
}

int mailbox_wait(struct mailbox *box, struct net_request *request, double deadline,
		 struct error *err)
{
	double start = clock_now();
	int status = 0;

	pthread_mutex_lock(&box->lock);
	wait_done(box, request, deadline);
	if (!request->done && request->receive)
		withdraw_receive(box, request);
	else if (!request->done)
		withdraw_send(box, request);
	if (!request->done || request->problem || box->why)
		status = wait_problem(box, request, clock_now() - start, err);
	pthread_mutex_unlock(&box->lock);
	return status;
}

void mailbox_abort(struct mailbox *box, const char *why)
{
	pthread_mutex_lock(&box->lock);
	if (!box->why)
		box->why = why;
	pthread_cond_broadcast(&box->change);
	if (box->leader.taken)
		box->engine.wake(box->engine.arg);
	pthread_mutex_unlock(&box->lock);
}

bool mailbox_lead(struct mailbox *box)
{
	bool leads;

	pthread_mutex_lock(&box->lock);
	leads = take_lead(box, NULL);
	pthread_mutex_unlock(&box->lock);
	return leads;
}

void mailbox_leave(struct mailbox *box)
{
	pthread_mutex_lock(&box->lock);
	drop_lead(box);
	pthread_mutex_unlock(&box->lock);
}

void mailbox_rest(struct mailbox *box, double quiet_s)
{
	struct leader *leader = &box->leader;

	pthread_mutex_lock(&box->lock);
	while (!box->unsolicited.first && !box->roused) {
		if (leader->terms != leader->terms_seen) { /* a wait began recently */
			struct timespec until = clock_timespec(clock_now() + quiet_s);

			leader->terms_seen = leader->terms;
			pthread_cond_timedwait(&box->pending, &box->lock, &until);
		} else if (leader->taken) { /* a long wait needs no periodic checks */
			leader->resting = true;
			pthread_cond_wait(&box->pending, &box->lock);
			leader->resting = false;
			leader->terms_seen = leader->terms - 1; /* further waits may follow */
		} else {
			break;
		}
	}
	pthread_mutex_unlock(&box->lock);
}

void mailbox_rouse(struct mailbox *box)
{
	pthread_mutex_lock(&box->lock);
	box->roused = true;
	pthread_cond_broadcast(&box->pending);
	pthread_mutex_unlock(&box->lock);
}
