/* The process of a user's script, and the messages (notes) between it and this rank. The other end
 * is dstrain/_connection.py. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_LINK_H
#define DSTRAIN_RUNTIME_SCRIPT_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/system/process.h"

struct fork_server;

/* The weights have changed; the ranks must average their optimizer states. */
enum step_flags { STEP_CHANGED = 1, STEP_SHARES_STATE = 2 };

/* Keep in sync with dstrain/_connection.py. */
enum note_type {
	/* From the script. */
	NOTE_ATTACH = 1,    /* text: its tensors and data, as JSON */
	NOTE_INITIAL,	    /* its weights are in the shared memory */
	NOTE_READY,	    /* a: the gradient is final from this offset on; x: loss scale, or 0;
			       b: do not exchange this range; text: to gather, if a is 0 */
	NOTE_UPDATED,	    /* a: correct predictions; x: mean loss, if b; y: learning rate;
			       z: samples */
	NOTE_SCORE,	    /* a: correct predictions; x: sum of losses */
	NOTE_STATE,	    /* text: a piece of the answer to NOTE_SAVE; a: more follow */
	NOTE_FETCHED,	    /* its weights are in the shared memory */
	NOTE_ORDER,	    /* a: first step whose sample indices it needs */
	NOTE_FAILED,	    /* text: the error message */
	NOTE_COLLECT,	    /* requests a collective; see group.c */
	NOTE_LEAVE,	    /* the script leaves its process group */
	NOTE_GATHER = 30,   /* a: the purpose; text: this rank's part */
	NOTE_FINISH,	    /* the script has ended early; its remaining steps are empty */
	NOTE_MET,	    /* a: the fewest steps that a rank had when it finished; 0: none has */
	NOTE_WARNING = 100, /* text: a warning for the terminal; may arrive at any time */

	/* From the rank. */
	NOTE_MEMORY = 101, /* carries the descriptor; a: floats per block, b: entries of the sample
			      order; x: disable the optimizer's momentum; y: total steps, or the
			      spacing of a DDP script's gradient samples */
	NOTE_STEP,   /* a: step, b: samples; x: their fraction of the batch; y: enum step_flags;
			z: the worker does not need the gradient */
	NOTE_SUMMED, /* the gradient is summed over ranks; a: send the weights after the update; y:
			the next step follows without NOTE_STEP, using b and x; z: factor for a
			gradient that the worker did not need; text: as for NOTE_GATHERED */
	NOTE_EVALUATE, /* a: block of the weights, b: samples, x: the first sample; y: the
			  other ranks evaluate the rest */
	NOTE_LOSS,     /* a: block of the weights, b: step */
	NOTE_FETCH,
	NOTE_SAVE,    /* a: state common to all ranks, b: state of this rank */
	NOTE_RESTORE, /* sent twice; the second carries a saved state's descriptor */
	NOTE_ORDERED, /* a: the first step, b: number of steps */
	NOTE_END,     /* training has ended; a: it was stopped before it was complete */
	NOTE_COLLECTED,
	NOTE_FORKS,	 /* carries the descriptor for the script's fork server */
	NOTE_MODE = 130, /* a: enum script_mode, b: steps per epoch, x: global batch size */
	NOTE_START,	 /* the initial or restored state is complete */
	NOTE_GATHERED,	 /* text: each rank's part, after its length as a u64 */
	NOTE_MEET,	 /* see backend_ops.meet; a: completed steps */
};

struct note {
	uint32_t type, zero;
	uint64_t length; /* of the text that follows */
	uint64_t a, b;
	double x, y, z;
};

/* Blocks of the shared memory, [model_count] floats each. The sample order follows them. */
enum script_block { SCRIPT_WEIGHT, SCRIPT_GRADIENT, SCRIPT_OTHER, SCRIPT_BLOCKS };

struct link {
	struct process process; /* zeroed if the script connected by itself */
	int socket;		/* -1: none */
	struct buf text;	/* text of the last note */
	bool attached;		/* the script has called dstrain.attach */
	bool finished;		/* its process has ended with status 0 */
	bool closed;		/* a script that connected by itself has disconnected */
	bool reported;		/* the script has sent NOTE_FAILED */
	bool failed;
	float *shared;		    /* NULL until link_share */
	size_t shared_bytes, block; /* block: floats per block, in whole pages */
	struct error problem;	    /* valid if `failed` */
	/* Optional: returns true if the script must stop early. It then receives SIGTERM. */
	bool (*stops)(void *arg);
	void *stops_arg;
	bool stop_sent;
	void (*warn)(void *arg, const char *text); /* receives NOTE_WARNING; may be NULL */
	void *warn_arg;
};

struct link_env {
	char *const *argv;	  /* NULL-terminated */
	char *const *environment; /* NULL-terminated; added to our environment */
	const char *directory;
	bool quiet; /* discards the script's output */
	/* Forks the script if a server is running; otherwise the script creates the server. May be
	 * NULL. If set, `environment` must contain DSTRAIN_FORKS. */
	struct fork_server *forks;
};

/* Starts the program. */
int link_open(struct link *link, const struct link_env *env, struct error *err);
/* After the first failure, these functions always return -1 with the same error. */
int link_send(struct link *link, const struct note *note, const void *text, struct error *err);
int link_send_memory(struct link *link, const struct note *note, int memory, struct error *err);
/* Maps blocks of `count` floats and note->b further words, and sends them in NOTE_MEMORY. */
int link_share(struct link *link, size_t count, struct note *note, struct error *err);
float *link_block(const struct link *link, enum script_block block);
/* Blocks until a note arrives, or until the script exits or stays suspended. */
int link_receive(struct link *link, struct note *note, struct error *err);
void link_pass_stop(struct link *link); /* sends SIGTERM if link->stops returns true */
/* Waits for the script to exit after NOTE_END. */
int link_end(struct link *link, struct error *err);
void link_close(struct link *link); /* kills the script if it is still running */
/* Returns the enum step_flags of a NOTE_STEP, and clears *shares_state. */
int link_step_flags(bool changed, bool *shares_state);

#endif
