/* The orchestrator's connection to one worker: its frames, log and state. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_CHANNEL_H
#define DSTRAIN_LIB_ORCHESTRATOR_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/orchestrator/outage.h"
#include "lib/protocol/control.h"
#include "lib/system/process.h"

struct error;
struct host;
struct pollfd;
struct ssh;

enum { CHANNEL_TAIL = 10, CHANNEL_POLLS = 3 };

struct channel {
	const struct host *host; /* borrowed */
	struct ssh *ssh;	 /* borrowed; NULL for a local worker */
	const char *checksum;	 /* of the program there; borrowed; NULL for a local worker */
	const char *mark;	 /* mark of the run; borrowed; see struct host_session */
	struct process process;
	uint32_t first_rank, ranks;
	char *log_path;		  /* NULL: none */
	int log;		  /* descriptor; stderr of the worker goes there */
	char *tail[CHANNEL_TAIL]; /* its last lines, oldest first; NULL: fewer */
	struct buf line;	  /* the incomplete last one */
	struct control_reader reader;
	struct buf out;	    /* to be written; empty when done */
	size_t written;	    /* bytes of `out` already written */
	double heard;	    /* clock_now of the last byte received */
	double asked;	    /* clock_now when its host was last asked for its silence */
	double starved_s;   /* added to its heartbeat timeout: it waits for a processor */
	enum outage outage; /* state of the link to its host */
	bool cut;	    /* while it was silent, its host did not answer either */
	bool behind;	    /* received frames are still to be handled */
	bool ended;	    /* its stdout is closed */
	bool failed;	    /* it reported a failure of its own, or ended too early */
	struct control_hello hello;
	struct control_beat beat;
	struct process_status status; /* valid once `gone` */
	bool gone;
	double unwanted;	/* clock_now when its host's owner began to need it; 0: does not */
	bool left;		/* it has left its view, and waits for the plan of another one */
	struct view_kept *kept; /* [kept_count] what its ranks have kept since; owned */
	uint32_t kept_count;
	bool detached; /* it was told to wait as an orphan, and is not to be killed */
	bool fetched;  /* its hello was skipped to fetch its state: it joins no further view */
};

/* Takes ownership of the process; makes the log file at `log_path` (copied; NULL: none). */
int channel_open(struct channel *channel, const char *log_path, struct error *err);
/* Heartbeat timeout in seconds, after which the worker counts as lost. */
double channel_patience(const struct channel *channel);
/* Answer of a silent worker's host. */
struct channel_answer {
	bool answers;  /* over the network */
	bool cut;      /* it did not, at least once */
	bool runnable; /* the worker waits for a processor */
};
/* Blocks for two seconds if the host is lost, for more if it is busy: heartbeats have to go on. */
struct channel_answer channel_ask(const struct channel *channel);
/* With that answer: true if the worker lives, or may: its link is waited for. If that was down, and
 * is back, blocks until the worker's output arrives, for a second at most; if the worker waits for
 * a processor, gives it more time. */
bool channel_lives(struct channel *channel, const struct channel_answer *answer);
/* The link to a silent worker's host is down or, if it `answers`, was: true if it is waited for. */
bool channel_await_link(struct channel *channel, bool answers);
/* After its hello: checks that it runs the program that it was sent. */
int channel_check_program(struct channel *channel, const char *cache_dir, struct error *err);
/* Warns and returns true if the kernels differ: bit-identical results need the same ones
 * everywhere. */
bool channel_compare(const struct channel *first, const struct channel *other);
/* Fills CHANNEL_POLLS entries (fd -1 for those not in use). */
void channel_polls(const struct channel *channel, struct pollfd *polls);
/* Moves bytes after a poll: never blocks. */
void channel_move(struct channel *channel, const struct pollfd *polls);
/* Reads available input, to be handled later; never blocks. */
void channel_hear(struct channel *channel);
void channel_push(struct channel *channel);	 /* writes pending output; never blocks */
void channel_end_input(struct channel *channel); /* the worker gets end of file */
/* Gives up the connection to a remote worker, which keeps its state and waits to be adopted. */
void channel_detach(struct channel *channel);
/* Waits for the end of the process; false if the deadline came first. */
bool channel_reap(struct channel *channel, double deadline);
/* Returns 1 if the OOM killer has acted on the host since the worker's last heartbeat, 0 if not, -1
 * if unknown. Asks over SSH, for a second at most. */
int channel_starved(const struct channel *channel);
/* Tries to kill the remaining workers within a second, except those that have left their view;
 * over SSH with a further command. */
void channels_kill(struct channel *channels, size_t count);
/* Prepares a worker that has left its view for the next one, with the log of its new rank. */
int channel_renew(struct channel *channel, const char *log_path, struct error *err);
void channel_close(struct channel *channel); /* zeroed is fine */

#endif
