/* Agreement on the end of a run whose length only the script knows. */
#include "runtime/script/finish.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/thread.h"
#include "runtime/transport/transport.h"

#define BARRIER_TAG (NET_TAG_FINISH | 1 << 8)

#define UNFINISHED (SIZE_MAX - 1)

enum { REPORT_BYTES = 10 };

struct finish {
	struct net *net;
	pthread_t thread; /* receives the reports */
	bool joined;
	atomic_bool complete;
	int status; /* of the thread */
	struct error problem;

	pthread_mutex_t lock; /* guards all below */
	size_t needed;	      /* progress that this rank needs of the others */
	struct finish_report all;
	struct finish_report *reports; /* [world]; `steps` is UNFINISHED until a rank reports */
};

/* Building the model counts as the first unit of progress. */
static size_t progress_of(struct finish_report report)
{
	return report.trained ? report.steps + 1 : 0;
}

/* Returns a remaining rank that has finished too early, or -1. The caller holds the lock. */
static int find_short(const struct finish *finish)
{
	for (int rank = 0; rank < net_world(finish->net); rank++)
		if (progress_of(finish->reports[rank]) < finish->needed &&
		    rank != net_rank(finish->net) && !net_is_dropped(finish->net, rank))
			return rank;
	return -1;
}

static void check_progress(struct finish *finish)
{
	int rank = find_short(finish);
	struct error why;

	if (rank < 0)
		return;
	error_set(&why,
		  "the script on rank %d ended after %zu steps while this rank continued; with "
		  "this sync strategy, all ranks must take the same number of steps",
		  rank, finish->reports[rank].steps);
	net_revoke(finish->net, why.text);
}

static void add_report(struct finish *finish, int rank, struct finish_report report)
{
	pthread_mutex_lock(&finish->lock);
	if (report.steps > finish->all.steps)
		finish->all.steps = report.steps;
	finish->all.trained &= report.trained;
	finish->reports[rank] = report;
	check_progress(finish);
	pthread_mutex_unlock(&finish->lock);
}

/* Waits for all requests. Those of ranks that the run has dropped may fail. */
static int wait_all(struct net *net, struct net_request *requests, size_t count, struct error *err)
{
	int status = 0;

	for (size_t i = 0; i < count; i++)
		if (net_wait(net, &requests[i], status ? IGNORE_ERROR : err) < 0 &&
		    (status || !net_await_drop(net, requests[i].peer)))
			status = -1;
	return status;
}

/* Starts with the preceding rank: if any ranks differ, then two neighbours do. */
static void *receive_reports(void *arg)
{
	struct finish *finish = arg;
	int world = net_world(finish->net);

	for (int i = 1; i < world && finish->status == 0; i++) {
		int peer = (net_rank(finish->net) + world - i) % world;
		unsigned char bytes[REPORT_BYTES];
		struct wire message = wire_reader(bytes, sizeof(bytes));
		struct finish_report report;
		struct net_request request;

		net_post_recv(finish->net, peer, NET_TAG_FINISH, bytes, sizeof(bytes), &request);
		finish->status = wait_all(finish->net, &request, 1, &finish->problem);
		if (finish->status < 0 || net_is_dropped(finish->net, peer))
			continue;
		report.steps = (size_t)wire_get_u64(&message);
		report.trained = wire_get_u8(&message) != 0;
		report.weights = wire_get_u8(&message) != 0;
		add_report(finish, peer, report);
	}
	finish->complete = finish->status == 0;
	return NULL;
}

int finish_new(struct finish **out, struct net *net, struct error *err)
{
	struct finish *finish = xcalloc(1, sizeof(*finish));

	finish->net = net;
	finish->all = (struct finish_report){ .trained = true, .weights = true };
	finish->reports = xcalloc((size_t)net_world(net), sizeof(*finish->reports));
	for (int rank = 0; rank < net_world(net); rank++)
		finish->reports[rank] =
			(struct finish_report){ .steps = UNFINISHED, .trained = true };
	pthread_mutex_init(&finish->lock, NULL);
	if (thread_start(&finish->thread, receive_reports, finish, err) < 0) {
		free(finish->reports);
		free(finish);
		return -1;
	}
	*out = finish;
	return 0;
}

void finish_expect(struct finish *finish, size_t steps)
{
	pthread_mutex_lock(&finish->lock);
	finish->needed = steps + 1;
	check_progress(finish);
	pthread_mutex_unlock(&finish->lock);
}

int finish_send(struct finish *finish, struct finish_report report, struct error *err)
{
	int world = net_world(finish->net), own = net_rank(finish->net);
	SCOPED_FREE struct net_request *requests = xcalloc((size_t)world, sizeof(*requests));
	SCOPED_BUF struct buf message = { 0 };

	add_report(finish, own, report);
	wire_put_u64(&message, report.steps);
	wire_put_u8(&message, report.trained);
	wire_put_u8(&message, report.weights);
	for (int i = 1; i < world; i++)
		net_post_send(finish->net, (own + i) % world, NET_TAG_FINISH, message.data,
			      message.length, &requests[i - 1]);
	return wait_all(finish->net, requests, (size_t)world - 1, err);
}

int finish_barrier(struct finish *finish, struct error *err)
{
	struct net *net = finish->net;
	SCOPED_FREE struct net_request *requests =
		xcalloc(2 * (size_t)net_world(net), sizeof(*requests));
	size_t count = 0;

	for (int peer = 0; peer < net_world(net); peer++)
		if (peer != net_rank(net)) {
			net_post_send(net, peer, BARRIER_TAG, NULL, 0, &requests[count++]);
			net_post_recv(net, peer, BARRIER_TAG, NULL, 0, &requests[count++]);
		}
	return wait_all(net, requests, count, err);
}

bool finish_is_uneven(struct finish *finish)
{
	bool uneven;

	pthread_mutex_lock(&finish->lock);
	uneven = find_short(finish) >= 0;
	pthread_mutex_unlock(&finish->lock);
	return uneven;
}

bool finish_is_complete(struct finish *finish)
{
	return finish->complete;
}

int finish_wait(struct finish *finish, struct finish_report *all, struct error *err)
{
	pthread_join(finish->thread, NULL);
	finish->joined = true;
	*all = finish->all;
	for (int rank = 0; rank < net_world(finish->net); rank++)
		all->weights &= finish->reports[rank].weights || net_is_dropped(finish->net, rank);
	if (finish->status < 0)
		*err = finish->problem;
	return finish->status;
}

void finish_free(struct finish *finish)
{
	if (!finish)
		return;
	if (!finish->joined)
		pthread_join(finish->thread, NULL);
	pthread_mutex_destroy(&finish->lock);
	free(finish->reports);
	free(finish);
}
