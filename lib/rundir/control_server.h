/*
 * Control server of a running orchestrator, on a socket in its run directory. A request is a line
 * of JSON with the member "ask"; every reply is a line of JSON with the member "kind":
 *   {"ask": "status"}                            status, then the connection is closed
 *   {"ask": "stop", "grace_s": 30, "now": false} status, then the result when the run has ended
 *   {"ask": "attach", "history": true}           status, messages, events, output, progress, result
 *   {"ask": "resize", "hosts": "a:2,b", "ranks": "2..4"}  status, or an error
 * Without `history`, only the last event is repeated.
 * Slow, silent and invalid clients are dropped. All functions do nothing if `server` is NULL.
 */
#ifndef DSTRAIN_LIB_RUNDIR_CONTROL_SERVER_H
#define DSTRAIN_LIB_RUNDIR_CONTROL_SERVER_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct json;
struct pollfd;
struct control_server;

enum { CONTROL_SERVER_CLIENTS = 32, CONTROL_SERVER_POLLS = CONTROL_SERVER_CLIENTS + 1 };

/* The handlers of requests, which change with the phase of the run. */
struct control_handlers {
	void (*status)(void *arg, struct json *out);
	void (*stop)(void *arg, double grace_s, bool now); /* grace_s NAN: the run's default */
	void *arg;
};

/* From now on log messages also go to `log_path` (unless NULL) and to all attached clients. */
struct control_server *control_server_open(const char *dir, const char *log_path,
					   struct error *err);
void control_handlers(struct control_server *server,
		      const struct control_handlers *handlers); /* copied; required */
/* Sets the handler for resize requests in all phases of the run. Without it, they are refused. */
typedef int control_resizer(void *arg, const struct json *question, struct error *err);
void control_resize(struct control_server *server, control_resizer *resize, void *arg);
/* Sets the reply to {"ask": "invitation"}, and borrows it; see cmd/unattended/keepers.h. */
void control_invitation(struct control_server *server, const struct json *reply);
/* Notes the cause of a restart in the status, in all phases, until it is called with "". */
void control_restart(struct control_server *server, const char *cause);
/* Fills CONTROL_SERVER_POLLS entries (fd -1 for those not in use). */
void control_server_polls(struct control_server *server, struct pollfd *polls);
void control_server_move(struct control_server *server,
			 const struct pollfd *polls); /* after a poll; never blocks */
void control_server_poll(
	struct control_server *server); /* polls and moves once, during long operations */
void control_server_end_log(
	struct control_server *server); /* stops writing to `log_path`, which now receives stderr */
bool control_server_wants_progress(
	const struct control_server
		*server); /* a client is attached, and the last progress line is old */
void control_server_progress(struct control_server *server, const char *full, const char *narrow);
/* Sends a message to attached clients, and keeps it for later ones. Any thread may call it. */
void control_server_send(struct control_server *server, const struct json *message);
/* Likewise, for lines of a command's "stdout" or "stderr". */
void control_server_output(struct control_server *server, const char *stream, const char *lines);
/* Sends the result to all waiting clients, within a short time limit, and stops following the
 * log. */
void control_server_close(struct control_server *server,
			  const struct json *result); /* may be NULL */
/* A stop handler that acts like SIGTERM. */
void control_note_stop(void *arg, double grace_s, bool now);

#endif
