/* A fork server restarts a script without the delay of importing PyTorch. It is a copy of the
 * script's first process, made by dstrain/_fork_server.py, and it exits when the worker does. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_FORK_SERVER_H
#define DSTRAIN_RUNTIME_SCRIPT_FORK_SERVER_H

#include <stdbool.h>

struct error;
struct process;
struct process_joining;

/* A zeroed struct means no server. Not thread-safe. */
struct fork_server {
	int socket; /* 0: none */
	int pid;    /* 0: not known yet */
	bool once;  /* the script restarts at most once */
};

/* Forks the program from the server. On false, use process_start_joining instead. */
bool fork_server_start(struct fork_server *server, struct process *out,
		       const struct process_joining *program);
/* Prepares for a new server; release the previous server first. Returns the descriptor to pass to
 * the script, which the caller closes, or -1. */
int fork_server_open(struct fork_server *server, struct error *err);
void fork_server_release(struct fork_server *server); /* makes the server exit */
/* Releases the server before this process exits, and briefly waits for child processes, because a
 * container may never reap orphans. */
void fork_server_end(struct fork_server *server);

/* Pass the server across an exec of this process. Call them from the main thread. */
void fork_server_bequeath(const struct fork_server *server);
void fork_server_inherit(struct fork_server *server);

#endif
