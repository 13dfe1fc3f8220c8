/* The orchestrator's connection to one worker: its frames, log and state. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_CHANNEL_H
#define DSTRAIN_LIB_ORCHESTRATOR_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/protocol/control.h"
#include "lib/system/process.h"

struct error;
struct host;
struct pollfd;
struct ssh;

enum { CHANNEL_TAIL = 10, CHANNEL_POLLS = 3 };

/* The worker's stderr, and the two streams of a program that it captures. */
enum channel_stream { CHANNEL_WORKER, CHANNEL_STDOUT, CHANNEL_STDERR, CHANNEL_STREAMS };

enum outage {
	OUTAGE_NONE,
	OUTAGE_DOWN, /* the host could not be reached */
	OUTAGE_BACK, /* the host is reachable again, but its connection has not resumed yet */
};

struct channel {
	const struct host *host; /* borrowed */
	struct ssh *ssh;	 /* borrowed; NULL for a local worker */
	const char *checksum;	 /* of the remote binary; borrowed; NULL for a local worker */
	const char *mark;	 /* run marker; borrowed; see struct host_session */
	struct process process;
	uint32_t first_rank, ranks;
	char *log_path;		  /* receives the worker's stderr; NULL: none */
	char *tail[CHANNEL_TAIL]; /* last log lines, oldest first; unused entries are NULL */
	struct buf line;	  /* incomplete last line */
	struct buf held[CHANNEL_STREAMS]; /* output that may begin a secret */
	struct control_reader reader;
	struct buf out;	      /* to be written; empty when done */
	size_t written;	      /* bytes of `out` already written */
	double last_received; /* clock_now of the last byte received */
	double asked;	      /* clock_now of the last reachability check of its host */
	double starved_s;     /* extra heartbeat timeout, granted while it is starved of CPU */
	enum outage outage;   /* state of the link to its host */
	bool cut;	      /* its host was unreachable while the worker was silent */
	bool behind;	      /* received frames are waiting to be handled */
	bool ended;	      /* its stdout is closed */
	bool failed;	      /* it reported a local failure, or exited too early */
	struct control_hello hello;
	struct control_beat beat;
	struct process_status status; /* valid once `gone` */
	bool gone;
	double unwanted;	/* clock_now when the host's owner reclaimed the host; 0: never */
	bool left;		/* it has left its view and is waiting for the next plan */
	struct view_kept *kept; /* [kept_count] state retained by its ranks; owned */
	uint32_t kept_count;
	bool detached; /* it was ordered to wait as an orphan and must not be killed */
	bool dropped;  /* the run continues without it; it counts as ended and failed */
	bool fetched;  /* its hello was skipped to fetch its state; it cannot join another view */
};

/* Takes ownership of the process and creates the log file at `log_path` (copied; NULL: none). */
int channel_open(struct channel *channel, const char *log_path, struct error *err);
/* Heartbeat timeout in seconds, after which the worker counts as lost. */
double channel_patience(const struct channel *channel);
/* Result of checking the host of a silent worker. */
struct channel_liveness {
	bool reachable; /* the host is reachable */
	bool cut;	/* the host was unreachable at least once */
	bool runnable;	/* the worker is waiting for a CPU */
};
/* Checks a silent worker's host. Blocks for two seconds if the host is down, and longer if it is
 * busy, so another thread must send heartbeats meanwhile. */
struct channel_liveness channel_check_host(const struct channel *channel);
/* Given that result, returns true if the worker is alive or its link may still recover. If the link
 * has just recovered, blocks up to a second for the worker's output. Extends the timeout of a
 * worker that is starved of CPU. */
bool channel_lives(struct channel *channel, const struct channel_liveness *liveness);
/* Handles an ongoing link outage, or one that has just ended. True if the run should keep waiting.
 */
bool channel_await_link(struct channel *channel, bool reachable);
/* Verifies, after the worker's hello, that it runs the binary that was uploaded. */
int channel_check_program(struct channel *channel, const char *cache_dir, struct error *err);
/* Warns and returns true if two workers use different CPU kernels, which prevents bit-identical
 * results. */
bool channel_compare(const struct channel *first, const struct channel *other);
/* Fills CHANNEL_POLLS entries (fd -1 for those not in use). */
void channel_polls(const struct channel *channel, struct pollfd *polls);
/* Masks the secrets in output, adds it to the worker's log and to `copy` (may be NULL), and keeps
 * its last lines. A `length` of 0 ends the stream. */
void channel_log(struct channel *channel, enum channel_stream stream, const void *bytes,
		 size_t length, struct buf *copy);
/* Moves bytes after a poll: never blocks. */
void channel_move(struct channel *channel, const struct pollfd *polls);
/* Reads available input, to be handled later; never blocks. */
void channel_read_ahead(struct channel *channel);
/* Logs the worker's output that has arrived. Returns true if there was some, and more may come. */
bool channel_read_log(struct channel *channel);
void channel_push(struct channel *channel);	 /* writes pending output; never blocks */
void channel_end_input(struct channel *channel); /* closes the worker's stdin */
/* Drops the connection to a remote worker, which keeps its state and waits to be adopted. */
void channel_detach(struct channel *channel);
/* Waits for the process to exit; false on timeout. */
bool channel_reap(struct channel *channel, double deadline);
/* Returns 1 if the OOM killer has run on the host since the worker's last heartbeat, 0 if not, and
 * -1 if unknown. Queries the host over SSH, for at most a second. */
int channel_starved(const struct channel *channel);
/* Tries to kill the remaining workers within a second, except those that have left their view.
 * Remote workers are killed by a separate SSH command. */
void channels_kill(struct channel *channels, size_t count);
/* Prepares a worker that has left its view for the next one, with the log of its new rank. */
int channel_renew(struct channel *channel, const char *log_path, struct error *err);
void channel_close(struct channel *channel); /* accepts a zeroed channel */

/* Given `silent_s` seconds without a message and the host's current reachability, returns the
 * silence duration at which to check again, or 0 if the host is lost. */
double outage_wait(enum outage *outage, bool reachable, double silent_s, double patience_s);

/* Starts the grace period of a few seconds in which workers must leave a reclaimed host. */
void eviction_begin(struct channel *channels, size_t count, const struct host *host);
/* Kills workers whose grace period has expired, because a step at idle priority may never finish.
 * Spares them if no worker on another host holds the state of the run. */
void eviction_insist(struct channel *channels, size_t count);

#endif
