/*
 * A link emulator. Ranks put messages on the paths (paths.h) with the time of sending; the pacing
 * thread advances the paths in that time, however late it wakes up, and delivers what arrives. It
 * copies a message only for a link with delay: otherwise the sender's buffer is valid until the
 * arrival.
 */
#include "runtime/transport/emulate.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/links/links.h"
#include "lib/links/links_file.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/transport/paths.h"
#include "runtime/transport/transport_ops.h"

/* A message in flight. */
struct shipment {
	struct parcel parcel;		 /* first member, for casts */
	struct net_request *owner;	 /* a send that a rank waits for; NULL: done, or none */
	struct net_request message;	 /* message for the transport, if `told` is NULL */
	struct net_request *told;	 /* a message that the transport frees */
	void *copy;			 /* copy of the bytes, or NULL */
	struct shipment *before, *after; /* list of the same sender */
};

/* Network port of a rank. */
struct port {
	emulator_carry *carry;
	void *arg;
	pthread_cond_t change;	    /* signals a completed send, an ended shipment, an abort */
	struct shipment *shipments; /* newest first */
	const char *why;	    /* reason of the abort, or NULL */
};

struct emulator {
	int world;
	char **hosts; /* [world] */
	pthread_t pacer;
	bool paces, has_changes;

	pthread_mutex_t lock; /* guards all below, and the shipments */
	pthread_cond_t wake;
	struct paths *paths;
	struct port *ports; /* [world] */
	bool stopping;
};

static void link_shipment(struct port *port, struct shipment *shipment)
{
	shipment->after = port->shipments;
	if (shipment->after)
		shipment->after->before = shipment;
	port->shipments = shipment;
}

/* Frees a shipment that no thread refers to any more. */
static void end_shipment(struct emulator *emulator, struct shipment *shipment)
{
	struct port *port = &emulator->ports[shipment->parcel.from];

	*(shipment->before ? &shipment->before->after : &port->shipments) = shipment->after;
	if (shipment->after)
		shipment->after->before = shipment->before;
	free(shipment->copy);
	free(shipment);
	pthread_cond_broadcast(&port->change);
}

static void emulate_finish(struct emulator *emulator, struct shipment *shipment,
			   const char *problem)
{
	if (!shipment->owner)
		return;
	shipment->owner->problem = problem;
	shipment->owner->done = true;
	shipment->owner = NULL;
	pthread_cond_broadcast(&emulator->ports[shipment->parcel.from].change);
}

/* Called when a message's last byte has left. The sender gets its buffer back if it was copied. */
static void on_left(void *arg, struct parcel *parcel)
{
	struct shipment *shipment = (struct shipment *)parcel;

	if (shipment->copy)
		emulate_finish(arg, shipment, NULL);
}

/* Delivers a message. Unlocks meanwhile, as the transport takes locks and time. */
static void emulate_hand_over(struct emulator *emulator, struct shipment *shipment)
{
	struct port *port = &emulator->ports[shipment->parcel.from];

	pthread_mutex_unlock(&emulator->lock);
	port->carry(port->arg, shipment->told ? shipment->told : &shipment->message);
	pthread_mutex_lock(&emulator->lock);
	emulate_finish(emulator, shipment, shipment->message.problem);
	end_shipment(emulator, shipment);
}

/* Raises the thread's priority as far as permitted, so that it wakes on time, before ranks that
 * compute. */
static void hurry(void)
{
	prctl(PR_SET_TIMERSLACK, 1);	   /* nanoseconds */
	setpriority(PRIO_PROCESS, 0, -15); /* affects this thread alone */
}

static void *pace(void *arg)
{
	struct emulator *emulator = arg;

	hurry();
	pthread_mutex_lock(&emulator->lock);
	while (!emulator->stopping) {
		double next = paths_next(emulator->paths), now = clock_now();
		struct parcels arrived = { 0 };
		struct parcel *parcel;

		if (next > now) {
			thread_wait(&emulator->wake, &emulator->lock, next);
			continue;
		}
		paths_advance(emulator->paths, now, &arrived);
		while ((parcel = parcels_take(&arrived)))
			emulate_hand_over(emulator, (struct shipment *)parcel);
	}
	pthread_mutex_unlock(&emulator->lock);
	return NULL;
}

static size_t slots_of(const struct links_script *script, size_t host)
{
	return script->slots ? script->slots[host] : 1;
}

int emulator_slots(size_t *ranks, const char *path, const char *rtt_path, struct problems *problems,
		   struct error *err)
{
	SCOPED(links_script_release) struct links_script script = { 0 };
	SCOPED(links_release) struct links links = { 0 };

	if (links_load(&links, &script, path, rtt_path, problems, err) < 0)
		return -1;
	*ranks = 0;
	for (size_t host = 0; host < links.hosts; host++)
		*ranks += slots_of(&script, host);
	return 0;
}

/* Assigns ranks to hosts in order, up to each host's slots. */
static int place_ranks(int *host_of, int world, const struct links *links,
		       const struct links_script *script, const struct opt_texts *only,
		       struct error *err)
{
	int rank = 0;

	for (size_t host = 0; host < links->hosts; host++) {
		if (only && only->count && !opt_texts_contain(only, links->names[host]))
			continue;
		for (size_t slot = 0; slot < slots_of(script, host) && rank < world; slot++)
			host_of[rank++] = (int)host;
	}
	if (rank < world)
		return error_set(
			err,
			"the emulated network's hosts have only %d slots, but the run has %d ranks",
			rank, world);
	return 0;
}

static int load_network(struct links *links, struct links_script *script, int **host_of, int world,
			const char *path, const char *rtt_path, const struct opt_texts *only,
			struct error *err)
{
	SCOPED(problems_release) struct problems problems = { 0 };
	int status = links_load(links, script, path, rtt_path, &problems, err);

	if (problems.count)
		error_set(err, "%s", buf_text(&problems.text));
	if (status < 0)
		return -1;
	*host_of = xcalloc((size_t)world, sizeof(**host_of));
	if (place_ranks(*host_of, world, links, script, only, err) == 0)
		return 0;
	free(TAKE(*host_of));
	links_release(links);
	links_script_release(script);
	return -1;
}

int emulator_network(struct links *links, int **host_of, int world, const char *path,
		     const char *rtt_path, const struct opt_texts *only, struct error *err)
{
	SCOPED(links_script_release) struct links_script script = { 0 };

	return load_network(links, &script, host_of, world, path, rtt_path, only, err);
}

struct emulator *emulator_new(const char *path, const char *rtt_path, int world,
			      const struct opt_texts *only, double past_s, struct error *err)
{
	struct emulator *emulator;
	SCOPED(links_script_release) struct links_script script = { 0 };
	SCOPED(links_release) struct links links = { 0 };
	SCOPED_FREE int *host_of = NULL;

	if (load_network(&links, &script, &host_of, world, path, rtt_path, only, err) < 0)
		return NULL;
	emulator = xcalloc(1, sizeof(*emulator));
	emulator->world = world;
	emulator->has_changes = script.count > 0;
	emulator->hosts = xcalloc((size_t)world, sizeof(*emulator->hosts));
	emulator->ports = xcalloc((size_t)world, sizeof(*emulator->ports));
	pthread_mutex_init(&emulator->lock, NULL);
	clock_cond_init(&emulator->wake);
	for (int rank = 0; rank < world; rank++) {
		clock_cond_init(&emulator->ports[rank].change);
		emulator->hosts[rank] = xstrdup(links.names[host_of[rank]]);
	}
	emulator->paths =
		paths_new(&links, &script, host_of, world, clock_now() - past_s, on_left, emulator);
	emulator->paces = thread_start(&emulator->pacer, pace, emulator, err) == 0;
	if (emulator->paces)
		return emulator;
	emulator_free(emulator);
	return NULL;
}

void emulator_free(struct emulator *emulator)
{

	if (!emulator)
		return;
	pthread_mutex_lock(&emulator->lock);
	emulator->stopping = true;
	pthread_cond_signal(&emulator->wake);
	pthread_mutex_unlock(&emulator->lock);
	if (emulator->paces)
		pthread_join(emulator->pacer, NULL);
	for (int rank = 0; rank < emulator->world; rank++) {
		pthread_cond_destroy(&emulator->ports[rank].change);
		free(emulator->hosts[rank]);
	}
	paths_free(emulator->paths);
	free(emulator->hosts);
	free(emulator->ports);
	pthread_cond_destroy(&emulator->wake);
	pthread_mutex_destroy(&emulator->lock);
	free(emulator);
}

bool emulator_has_changes(const struct emulator *emulator)
{
	return emulator->has_changes;
}

const char *emulator_host(const struct emulator *emulator, int rank)
{
	return emulator->hosts[rank];
}

void emulator_join(struct emulator *emulator, int rank, emulator_carry *carry, void *arg)
{
	pthread_mutex_lock(&emulator->lock);
	emulator->ports[rank].carry = carry;
	emulator->ports[rank].arg = arg;
	pthread_mutex_unlock(&emulator->lock);
}

static void *copy_bytes(const struct net_request *request)
{
	void *copy = xmalloc(request->length);

	if (request->length)
		memcpy(copy, request->bytes, request->length);
	return copy;
}

void emulator_send(struct emulator *emulator, int rank, struct net_request *request)
{
	bool waits = paths_delay(emulator->paths, rank, request->peer) > 0;
	void *copy = waits && !request->detached ? copy_bytes(request) : NULL;
	struct shipment *shipment = xcalloc(1, sizeof(*shipment));

	pthread_mutex_lock(&emulator->lock);
	shipment->parcel.from = rank;
	shipment->parcel.to = request->peer;
	shipment->parcel.bytes = request->length;
	shipment->copy = copy;
	shipment->message = *request;
	if (copy)
		shipment->message.bytes = copy;
	if (request->detached)
		shipment->told = request;
	else
		shipment->owner = request;
	link_shipment(&emulator->ports[rank], shipment);
	if (paths_post(emulator->paths, &shipment->parcel, clock_now()))
		pthread_cond_signal(&emulator->wake);
	pthread_mutex_unlock(&emulator->lock);
}

/* Cancels a message. True: it is removed; false: it is being delivered. */
static bool call_back(struct emulator *emulator, struct shipment *shipment)
{
	if (!paths_remove(emulator->paths, &shipment->parcel, clock_now()))
		return false;
	free(shipment->told);
	end_shipment(emulator, shipment);
	return true;
}

/* Returns the buffer of a cancelled send to its owner. */
static void withdraw(struct emulator *emulator, struct port *port, struct net_request *request)
{
	struct shipment *shipment = port->shipments;

	while (shipment && shipment->owner != request)
		shipment = shipment->after;
	if (shipment && call_back(emulator, shipment))
		return;
	while (!request->done)
		pthread_cond_wait(&port->change, &emulator->lock);
}

static int wait_problem(const struct emulator *emulator, const struct port *port,
			const struct net_request *request, double waited, struct error *err)
{
	if (port->why)
		return error_peer(err, "%s", port->why);
	if (request->done)
		return error_peer(err, "%s", request->problem);
	return error_peer(err, "could not send to rank %d (%s) within %s", request->peer,
			  emulator->hosts[request->peer], units_show_seconds(waited).text);
}

int emulator_wait(struct emulator *emulator, int rank, struct net_request *request, double deadline,
		  struct error *err)
{
	struct port *port = &emulator->ports[rank];
	double start = clock_now();
	int status = 0;

	pthread_mutex_lock(&emulator->lock);
	while (!request->done && !port->why &&
	       thread_wait(&port->change, &emulator->lock, deadline))
		;
	if (!request->done || request->problem || port->why)
		status = wait_problem(emulator, port, request, clock_now() - start, err);
	if (!request->done)
		withdraw(emulator, port, request);
	pthread_mutex_unlock(&emulator->lock);
	return status;
}

void emulator_abort(struct emulator *emulator, int rank, const char *why)
{
	pthread_mutex_lock(&emulator->lock);
	if (!emulator->ports[rank].why)
		emulator->ports[rank].why = why;
	pthread_cond_broadcast(&emulator->ports[rank].change);
	pthread_mutex_unlock(&emulator->lock);
}

void emulator_leave(struct emulator *emulator, int rank, double deadline)
{
	struct port *port = &emulator->ports[rank];

	pthread_mutex_lock(&emulator->lock);
	while (port->shipments && !port->why &&
	       thread_wait(&port->change, &emulator->lock, deadline))
		;
	while (port->shipments)
		if (!call_back(emulator, port->shipments))
			pthread_cond_wait(&port->change, &emulator->lock);
	port->why = NULL; /* borrowed from the rank */
	pthread_mutex_unlock(&emulator->lock);
}
