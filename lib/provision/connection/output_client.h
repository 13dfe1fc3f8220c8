/* A connection to the service `outputs` on one host; see lib/protocol/output_stream.h. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_OUTPUT_CLIENT_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_OUTPUT_CLIENT_H

#include "lib/protocol/output_stream.h"
#include "lib/system/process.h"

struct host_session;
struct ssh;

/* The caller sets the first block, which borrows, and zeroes the rest. */
struct output_client {
	const struct host_session *session; /* without `ssh`: this machine */
	const char *root, *aside, *store;
	const struct opt_texts *patterns; /* may be NULL */
	unsigned number;
	bool is_bulk;		    /* it gets its own SSH connection if possible */
	const volatile int *stop;   /* cancels any call when nonzero */
	_Atomic uint64_t *received; /* is increased by the bytes of files; may be NULL */

	struct ssh *own;
	struct process process;
	struct output_stream stream;
};

/* Starts the agent, unless it runs. On a local host, the calling thread must outlive it. */
int output_client_open(struct output_client *client, struct error *err);
/* Opens the client, sends a request and receives the reply. Both lists may be NULL. */
int output_client_call(struct output_client *client, enum output_message verb,
		       const struct output_files *files, struct output_files *reply,
		       struct error *err);
void output_client_close(struct output_client *client); /* it can be opened again */

#endif
