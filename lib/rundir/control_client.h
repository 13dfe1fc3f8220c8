/* Client of a running orchestrator's control server. */
#ifndef DSTRAIN_LIB_RUNDIR_CONTROL_CLIENT_H
#define DSTRAIN_LIB_RUNDIR_CONTROL_CLIENT_H

#include "lib/base/buf.h"

#include <stdbool.h>

struct error;
struct json;

struct control_client {
	int fd; /* to poll */
	struct buf in;
};

/* Connects to the orchestrator of a run directory and sends a request. */
int control_client_open(struct control_client *client, const char *dir, const struct json *question,
			struct error *err);
/* Receives the next reply, which the caller frees. Returns 1 on success, 0 at the deadline
 * (clock_now) or on a signal, and -1 if the connection is closed. */
int control_client_next(struct control_client *client, double deadline, struct json **out,
			struct error *err);
void control_client_close(struct control_client *client);
/* Sends a request, which it frees, and waits for the first reply. *reply is NULL if there is none
 * within `seconds`. Returns false if the orchestrator cannot be reached. */
bool control_client_ask(const char *dir, struct json *request, double seconds, struct json **reply);

struct json *control_client_request(const char *client); /* caller frees */

#endif
