/* Listening sockets of a worker's ranks. */
#ifndef DSTRAIN_RUNTIME_WORKER_LISTEN_H
#define DSTRAIN_RUNTIME_WORKER_LISTEN_H

struct control_address;
struct control_plan;
struct error;
struct job;
struct net_peer;
struct outbox;
struct rank;

/* Opens the listening socket of each rank, and reports its address. */
int listen_all(const struct control_plan *plan, struct rank *ranks, const struct job *job,
	       struct outbox *outbox, struct error *err);
/* The addresses of all ranks, for the transport. Borrows the strings; caller frees the array. */
struct net_peer *listen_peers(const struct control_plan *plan,
			      const struct control_address *addresses);

#endif
