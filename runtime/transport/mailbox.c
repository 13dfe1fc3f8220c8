/*
 * The requests of one rank: posted receives are matched with arriving messages, sends wait for
 * their turn, and threads wait for both. An unexpected message is kept as a request followed by its
 * bytes, so that one kind of queue serves all.
 */
#include "runtime/transport/mailbox.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/transport/queue.h"

enum { UNSEEN_BYTES = 1 << 20 }; /* allocated for a message whose bytes have not arrived */

struct inbox {
	struct queue receives; /* posted, without a message yet */
	struct queue kept;     /* unexpected messages, without a receive yet */
	char *problem;	       /* reason for the loss of the peer, or NULL */
};

struct send_queue {
	struct queue sends;
	bool begun;  /* the first send is partly sent */
	bool pinned; /* the transport is reading the first send's bytes */
};

/* Leader/followers pattern: one thread at a time does the I/O, and waiting threads take priority
 * over the progress thread. */
struct leader {
	bool taken;
	const struct net_request *awaited; /* request awaited by the leader, or NULL */
	uint64_t terms;			   /* number of leaders that waited for a request */
	uint64_t terms_seen;		   /* value at the progress thread's last check */
	bool resting; /* the progress thread needs a signal when the leader leaves */
};

/* The lock guards all members below, and the requests and arrivals in this mailbox. */
struct mailbox {
	struct net_env env;
	const int *streams; /* [world] */
	struct mailbox_engine engine;
	net_handler *deliver;
	void *arg;
	pthread_mutex_t lock;
	pthread_cond_t change;		/* a request is done, bytes unpinned, no leader, or abort */
	pthread_cond_t pending;		/* an unsolicited message, no leader, rouse, or stop */
	pthread_cond_t finish;		/* a request with NET_TAG_FINISH is done, or abort */
	struct inbox *inboxes;		/* [world] */
	struct send_queue *send_queues; /* [world * NET_STREAMS_MAX] */
	struct leader leader;
	struct queue unsolicited; /* unsolicited messages */
	struct arrival *arrivals;
	char **errors; /* [error_count] error texts of requests */
	size_t error_count;
	const char *why;    /* reason of the abort, or NULL */
	size_t waiting;	    /* threads that wait without leading */
	size_t withdrawing; /* threads that wait for bytes to be unpinned */
	bool roused, stopped, revoked;
};

static const char REVOKED[] = "the exchange was abandoned, because a rank is lost";

/* Allocates memory for an unexpected message, but not yet for all of its declared length. */
static void mailbox_begin_message(struct arrival *arrival, uint64_t tag, size_t length)
{
	size_t capacity = length < UNSEEN_BYTES ? length : UNSEEN_BYTES;
	struct net_request *message = xmalloc(sizeof(*message) + capacity);

	*message = (struct net_request){
		.bytes = message + 1, .length = length, .tag = tag, .peer = arrival->peer
	};
	arrival->into = message;
	arrival->capacity = capacity;
}

/* Doubles the memory: the bytes so far have arrived. */
static void grow_message(struct arrival *arrival)
{
	size_t length = arrival->into->length;
	size_t capacity = arrival->capacity < length / 2 ? 2 * arrival->capacity : length;

	arrival->into = xrealloc(arrival->into, 1, sizeof(*arrival->into) + capacity);
	arrival->into->bytes = arrival->into + 1;
	arrival->capacity = capacity;
}

static void mailbox_finish_request(struct mailbox *box, struct net_request *request,
				   const char *problem)
{
	if (request->detached) {
		free(request);
		return;
	}
	request->problem = problem;
	request->done = true;
	pthread_cond_broadcast(request->tag == NET_TAG_FINISH ? &box->finish : &box->change);
	if (request == box->leader.awaited)
		box->engine.wake(box->engine.arg);
}

/* Error text for a message whose length does not match the receive; NULL: it does, and the receive
 * gets its length. */
static const char *length_error(struct mailbox *box, struct net_request *request, size_t length)
{
	if (length < request->length && request->up_to)
		request->length = length;
	if (length == request->length) /* only written if it differs: the owner may read it */
		return NULL;
	box->errors = xgrow(box->errors, box->error_count, sizeof(*box->errors));
	return box->errors[box->error_count++] = xasprintf(
		       "rank %d (%s) sent a message of %zu bytes instead of %s%zu (protocol error)",
		       request->peer, box->env.peers[request->peer].host, length,
		       request->up_to ? "at most " : "", request->length);
}

/* Copies a complete message to the receive, and frees it. */
static void mailbox_hand_over(struct mailbox *box, struct net_request *message,
			      struct net_request *request)
{
	const char *problem = length_error(box, request, message->length);

	if (!problem && message->length)
		memcpy(request->bytes, message->bytes, message->length);
	request->arrival = message->arrival;
	mailbox_finish_request(box, request, problem);
	free(message);
}

static void fail_all(struct mailbox *box, struct queue *queue, const char *problem)
{
	while (queue->first)
		mailbox_finish_request(box, queue_take(queue), problem);
}

static struct send_queue *mailbox_send_queue(struct mailbox *box, int peer, int stream)
{
	return &box->send_queues[peer * NET_STREAMS_MAX + stream % box->streams[peer]];
}

/* Fails all posted requests that involve `peer`. The caller holds the lock. */
static void mailbox_fail_peer(struct mailbox *box, int peer, const char *why)
{
	struct inbox *inbox = &box->inboxes[peer];

	if (!inbox->problem)
		inbox->problem =
			xasprintf("lost rank %d (%s): %s", peer, box->env.peers[peer].host, why);
	fail_all(box, &inbox->receives, inbox->problem);
	for (int stream = 0; stream < NET_STREAMS_MAX; stream++) {
		struct send_queue *send_queue = &box->send_queues[peer * NET_STREAMS_MAX + stream];

		fail_all(box, &send_queue->sends, inbox->problem);
		send_queue->begun = false;
	}
}

static void unlink_arrival(struct mailbox *box, const struct arrival *arrival)
{
	struct arrival **link = &box->arrivals;

	while (*link != arrival)
		link = &(*link)->next;
	*link = arrival->next;
}

void mailbox_post_send(struct mailbox *box, struct net_request *request)
{
	const char *problem;

	pthread_mutex_lock(&box->lock);
	problem = box->inboxes[request->peer].problem;
	if (problem)
		mailbox_finish_request(box, request, problem);
	else
		queue_add(&mailbox_send_queue(box, request->peer, NET_STREAM(request->tag))->sends,
			  request);
	pthread_mutex_unlock(&box->lock);
}

void mailbox_post_recv(struct mailbox *box, struct net_request *request)
{
	struct inbox *inbox = &box->inboxes[request->peer];
	struct net_request *message;

	pthread_mutex_lock(&box->lock);
	message = queue_take_tag(&inbox->kept, request->tag);
	if (message)
		mailbox_hand_over(box, message, request);
	else if (inbox->problem)
		mailbox_finish_request(box, request, inbox->problem);
	else if (box->revoked && !(request->tag & NET_TAG_SCRIPT))
		mailbox_finish_request(box, request, REVOKED);
	else
		queue_add(&inbox->receives, request);
	pthread_mutex_unlock(&box->lock);
}

int mailbox_check(struct mailbox *box, int peer, struct error *err)
{
	const char *problem;

	pthread_mutex_lock(&box->lock);
	problem = box->why ? box->why : box->inboxes[peer].problem;
	if (problem)
		error_peer(err, "%s", problem);
	pthread_mutex_unlock(&box->lock);
	return problem ? -1 : 0;
}

static void drop_arrival(struct mailbox *box, struct arrival *arrival)
{
	unlink_arrival(box, arrival);
	if (arrival->posted)
		mailbox_finish_request(box, arrival->into, box->inboxes[arrival->peer].problem);
	else
		free(arrival->into);
}

void mailbox_lose(struct mailbox *box, int peer, const char *why)
{
	struct arrival *next;

	pthread_mutex_lock(&box->lock);
	if (!box->stopped) {
		mailbox_fail_peer(box, peer, why);
		for (struct arrival *arrival = box->arrivals; arrival; arrival = next) {
			next = arrival->next;
			if (arrival->peer == peer)
				drop_arrival(box, arrival);
		}
	}
	pthread_mutex_unlock(&box->lock);
}

const char *mailbox_problem(struct mailbox *box, int peer)
{
	const char *problem;

	pthread_mutex_lock(&box->lock);
	problem = box->inboxes[peer].problem;
	pthread_mutex_unlock(&box->lock);
	return problem;
}

void mailbox_finish(struct mailbox *box, struct net_request *request, const char *problem)
{
	pthread_mutex_lock(&box->lock);
	mailbox_finish_request(box, request, problem);
	pthread_mutex_unlock(&box->lock);
}

struct net_request *mailbox_sending(struct mailbox *box, int peer, int stream)
{
	struct send_queue *send_queue = mailbox_send_queue(box, peer, stream);
	struct net_request *request;

	pthread_mutex_lock(&box->lock);
	request = send_queue->sends.first;
	send_queue->pinned = send_queue->begun = request != NULL;
	pthread_mutex_unlock(&box->lock);
	return request;
}

void mailbox_sent(struct mailbox *box, int peer, int stream, bool whole)
{
	struct send_queue *send_queue = mailbox_send_queue(box, peer, stream);

	pthread_mutex_lock(&box->lock);
	send_queue->pinned = false;
	if (whole) {
		struct net_request *request = queue_take(&send_queue->sends);

		send_queue->begun = false;
		if (request->loan != NET_LENT)
			mailbox_finish_request(box, request, NULL);
	}
	if (box->withdrawing)
		pthread_cond_broadcast(&box->change);
	pthread_mutex_unlock(&box->lock);
}

bool mailbox_has_sends(struct mailbox *box, int peer, int stream)
{
	bool any;

	pthread_mutex_lock(&box->lock);
	any = mailbox_send_queue(box, peer, stream)->sends.first;
	pthread_mutex_unlock(&box->lock);
	return any;
}

void mailbox_begin(struct mailbox *box, struct arrival *arrival, int peer,
		   const struct envelope *envelope)
{
	struct net_request *request = NULL;
	const char *problem;

	*arrival = (struct arrival){ .peer = peer };
	pthread_mutex_lock(&box->lock);
	arrival->dropped = box->stopped || envelope->view != box->env.view;
	if (!arrival->dropped)
		request = queue_take_tag(&box->inboxes[peer].receives, envelope->tag);
	problem = request ? length_error(box, request, envelope->length) : NULL;
	if (problem) {
		mailbox_finish_request(box, request, problem);
		request = NULL;
		arrival->dropped = true;
	}
	arrival->posted = request;
	arrival->into = request;
	if (request)
		arrival->capacity = request->length;
	else
		mailbox_begin_message(arrival, envelope->tag, envelope->length);
	arrival->next = box->arrivals;
	box->arrivals = arrival;
	pthread_mutex_unlock(&box->lock);
}

unsigned char *mailbox_pin(struct mailbox *box, struct arrival *arrival, size_t at,
			   size_t *capacity)
{
	unsigned char *bytes;

	pthread_mutex_lock(&box->lock);
	arrival->pinned = true;
	if (arrival->dropped)
		at = 0; /* overwrites previous bytes */
	else if (at == arrival->capacity)
		grow_message(arrival);
	bytes = (unsigned char *)arrival->into->bytes + at;
	*capacity = arrival->capacity - at;
	pthread_mutex_unlock(&box->lock);
	return bytes;
}

void mailbox_unpin(struct mailbox *box, struct arrival *arrival)
{
	pthread_mutex_lock(&box->lock);
	arrival->pinned = false;
	if (box->withdrawing)
		pthread_cond_broadcast(&box->change);
	pthread_mutex_unlock(&box->lock);
}

void mailbox_end(struct mailbox *box, struct arrival *arrival)
{
	struct net_request *message, *request;
	double now = clock_now();

	pthread_mutex_lock(&box->lock);
	message = arrival->into; /* read late, as a receive may be cancelled until here */
	if (message)
		message->arrival = now;
	unlink_arrival(box, arrival);
	if (arrival->posted) {
		mailbox_finish_request(box, message, NULL);
	} else if (arrival->dropped || box->stopped) {
		free(message);
	} else if (message->tag & NET_TAG_UNSOLICITED) {
		queue_add(&box->unsolicited, message);
		pthread_cond_signal(&box->pending);
	} else if ((request =
			    queue_take_tag(&box->inboxes[arrival->peer].receives, message->tag))) {
		mailbox_hand_over(box, message, request);
	} else {
		queue_add(&box->inboxes[arrival->peer].kept, message);
	}
	pthread_mutex_unlock(&box->lock);
}

void mailbox_deliver(struct mailbox *box, bool stay)
{
	struct net_request *message;

	pthread_mutex_lock(&box->lock);
	while (!box->stopped && (box->unsolicited.first || stay)) {
		if (!box->unsolicited.first) {
			pthread_cond_wait(&box->pending, &box->lock);
			continue;
		}
		message = queue_take(&box->unsolicited);
		pthread_mutex_unlock(&box->lock);
		box->deliver(box->arg, message->peer, message->tag, message->bytes,
			     message->length);
		free(message);
		pthread_mutex_lock(&box->lock);
	}
	pthread_mutex_unlock(&box->lock);
}

bool mailbox_has_unsolicited(struct mailbox *box)
{
	bool any;

	pthread_mutex_lock(&box->lock);
	any = box->unsolicited.first;
	pthread_mutex_unlock(&box->lock);
	return any;
}

void mailbox_stop(struct mailbox *box)
{
	pthread_mutex_lock(&box->lock);
	box->stopped = true;
	pthread_cond_broadcast(&box->pending);
	pthread_mutex_unlock(&box->lock);
}

struct mailbox *mailbox_new(const struct net_env *env, const int *streams, net_handler *deliver,
			    void *arg)
{
	struct mailbox *box = xcalloc(1, sizeof(*box));

	box->env = *env;
	memory_wipe(box->env.key, sizeof(box->env.key)); /* the mailbox does not need it */
	box->streams = streams;
	box->deliver = deliver;
	box->arg = arg;
	box->inboxes = xcalloc((size_t)env->world, sizeof(*box->inboxes));
	box->send_queues = xcalloc((size_t)env->world * NET_STREAMS_MAX, sizeof(*box->send_queues));
	pthread_mutex_init(&box->lock, NULL);
	clock_cond_init(&box->change);
	clock_cond_init(&box->pending);
	clock_cond_init(&box->finish);
	return box;
}

void mailbox_set_engine(struct mailbox *box, const struct mailbox_engine *engine)
{
	box->engine = *engine;
}

void mailbox_free(struct mailbox *box)
{
	if (!box)
		return;
	for (int i = 0; i < box->env.world; i++) {
		queue_free(&box->inboxes[i].kept);
		free(box->inboxes[i].problem);
	}
	for (int i = 0; i < box->env.world * NET_STREAMS_MAX; i++)
		fail_all(box, &box->send_queues[i].sends, "closed");
	queue_free(&box->unsolicited);
	for (struct arrival *arrival = box->arrivals; arrival; arrival = arrival->next)
		if (!arrival->posted)
			free(arrival->into);
	texts_free(box->errors, box->error_count);
	free(box->send_queues);
	free(box->inboxes);
	pthread_cond_destroy(&box->finish);
	pthread_cond_destroy(&box->pending);
	pthread_cond_destroy(&box->change);
	pthread_mutex_destroy(&box->lock);
	free(box);
}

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

static bool is_sending(const struct mailbox *box, int peer)
{
	for (int stream = 0; stream < NET_STREAMS_MAX; stream++)
		if (box->send_queues[peer * NET_STREAMS_MAX + stream].pinned)
			return true;
	return false;
}

/* A partly sent message cannot be cancelled: the peer is lost, with the sends on all its streams.
 */
static void withdraw_send(struct mailbox *box, struct net_request *request)
{
	struct send_queue *send_queue =
		mailbox_send_queue(box, request->peer, NET_STREAM(request->tag));
	bool first;

	while (send_queue->sends.first == request && is_sending(box, request->peer))
		wait_unpinned(box);
	first = send_queue->sends.first == request;
	if (queue_remove(&send_queue->sends, request) && first && send_queue->begun)
		mailbox_fail_peer(box, request->peer, "send timed out in the middle of a message");
}

static int wait_problem(const struct mailbox *box, const struct net_request *request, double waited,
			struct error *err)
{
	if (box->why)
		return error_peer(err, "%s", box->why);
	if (request->done)
		return error_peer(err, "%s", request->problem);
	return error_peer(err,
			  request->receive ? "no message from rank %d (%s) within %s"
					   : "could not send to rank %d (%s) within %s",
			  request->peer, box->env.peers[request->peer].host,
			  units_show_seconds(waited).text);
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
	bool leads = false, late = false;

	while (!request->done && !box->why && !late) {
		if (request->tag == NET_TAG_FINISH) {
			late = !thread_wait(&box->finish, &box->lock, deadline);
			continue;
		}
		leads = leads || take_lead(box, request);
		if (leads) {
			pthread_mutex_unlock(&box->lock);
			box->engine.drive(box->engine.arg, request, deadline);
			late = clock_now() >= deadline;
			pthread_mutex_lock(&box->lock);
			continue;
		}
		box->waiting++;
		late = !thread_wait(&box->change, &box->lock, deadline);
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
	pthread_cond_broadcast(&box->finish);
	if (box->leader.taken)
		box->engine.wake(box->engine.arg);
	pthread_mutex_unlock(&box->lock);
}

void mailbox_revoke(struct mailbox *box, bool revoked)
{
	pthread_mutex_lock(&box->lock);
	box->revoked = revoked;
	for (struct inbox *inbox = box->inboxes; inbox < box->inboxes + box->env.world; inbox++) {
		struct queue posted = inbox->receives;

		inbox->receives = (struct queue){ 0 };
		while (posted.first)
			if (posted.first->tag & NET_TAG_SCRIPT)
				queue_add(&inbox->receives, queue_take(&posted));
			else
				mailbox_finish_request(box, queue_take(&posted), REVOKED);
	}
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
			leader->terms_seen = leader->terms;
			thread_wait(&box->pending, &box->lock, clock_now() + quiet_s);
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
