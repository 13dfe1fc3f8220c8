/* The process of a user's script, and its connection to this rank. The other end is
 * dstrain/_connection.py. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_LINK_H
#define DSTRAIN_RUNTIME_SCRIPT_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/system/process.h"
#include "runtime/script/message.h"

struct fork_server;

/* Blocks of the shared memory, [model_count] floats each. The sample order follows them. */
enum script_block { SCRIPT_WEIGHT, SCRIPT_GRADIENT, SCRIPT_OTHER, SCRIPT_BLOCKS };

struct link {
	struct process process; /* zeroed if the script connected by itself */
	int socket;		/* -1: none */
	struct buf text;	/* text of the last message */
	bool attached;		/* the script has called dstrain.attach */
	bool finished;		/* its process has ended with status 0 */
	bool closed;		/* a script that connected by itself has disconnected */
	bool reported;		/* the script has sent MESSAGE_FAILED */
	bool failed;
	float *shared;		    /* NULL until link_share */
	size_t shared_bytes, block; /* block: floats per block, in whole pages */
	struct error problem;	    /* valid if `failed` */
	/* Optional: returns true if the script must stop early. It then receives SIGTERM. */
	bool (*stops)(void *arg);
	void *stops_arg;
	bool stop_sent;
	void (*warn)(void *arg, const char *text);   /* receives MESSAGE_WARNING; may be NULL */
	void (*report)(void *arg, const char *text); /* likewise MESSAGE_REPORT */
	void *warn_arg;
};

/* Starts the program, and passes it the connection. With `forks` (may be NULL), a running server
 * forks it, or else it creates the server; its environment must then contain DSTRAIN_FORKS. */
int link_open(struct link *link, struct process_joining program, struct fork_server *forks,
	      struct error *err);
/* After the first failure, these functions always return -1 with the same error. */
int link_send(struct link *link, const struct link_message *message, const void *text,
	      struct error *err);
int link_send_memory(struct link *link, const struct link_message *message, int memory,
		     struct error *err);
/* Maps blocks of `count` floats and message->memory.order_words, and sends them in MESSAGE_MEMORY.
 */
int link_share(struct link *link, size_t count, struct link_message *message, struct error *err);
float *link_block(const struct link *link, enum script_block block);
/* Blocks until a message arrives, or until the script exits or stays suspended. */
int link_receive(struct link *link, struct link_message *message, struct error *err);
void link_pass_stop(struct link *link); /* sends SIGTERM if link->stops returns true */
/* Waits for the script to exit after MESSAGE_END. */
int link_end(struct link *link, struct error *err);
void link_close(struct link *link); /* kills the script if it is still running */
/* Returns the enum step_flags of a MESSAGE_STEP, and clears *shares_state. */
int link_step_flags(bool changed, bool *shares_state);

#endif
