/* Turns the files that were copied from a coordinator into the result of a run on this machine. */
#ifndef DSTRAIN_CMD_UNATTENDED_ENDING_H
#define DSTRAIN_CMD_UNATTENDED_ENDING_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/elastic/driver.h"
#include "lib/rundir/rundir.h"

struct error;
struct json;

enum follow_mode {
	FOLLOW_STARTED,	  /* this process has handed the run over */
	FOLLOW_RESUMED,	  /* gives up if the hosts cannot be reached at first */
	FOLLOW_CHANGED,	  /* likewise, and refuses a run that is still training */
	FOLLOW_COLLECTED, /* as RESUMED, in the background, and only continues a live run */
};

/* Zeroed is valid. Keeps the run directory and its control server between attempts. */
struct follow {
	struct rundir rundir;
	struct control_server *server;
	enum follow_mode mode;

	bool is_detached;
	bool has_skipped;     /* lines of the coordinator's log, such as evaluations */
	bool again;	      /* out: the run has ended, and the caller should resume it */
	struct driver driver; /* each handover is one of its attempts */
};

/* The caller sets the first block, which borrows. */
struct ending {
	struct follow *follow;
	const struct train_flags *flags;
	const struct train *train; /* may be NULL */
	const struct hosts *hosts;
	struct alerts *alerts;
	struct json *record;
	uint64_t newest_step; /* of the hosts' checkpoints */
	bool is_absent;	      /* no host has the run any more */
	bool from_copy;	      /* the coordinator's own files were out of reach */
	bool lacks_outputs;   /* it has no whole generation of them */
	bool was_live;	      /* this process has seen the run train */
	bool is_stopped;      /* the user has asked this process to stop it */
	bool is_killed;	      /* this process has killed the coordinator for that */
	int signal;	      /* that this process has received; 0: none */
	struct json *result;  /* owned; NULL unless the coordinator has sent it */

	bool is_repeated; /* the hosts have ended the run, but this machine may continue it */
	bool has_moved;	  /* it has probably been continued from its copy */
	bool is_ours;	  /* this machine has removed it from the hosts, so no other continues it */
};

/* Reads and checks RUNDIR_UNATTENDED; NULL on failure. Caller frees. */
struct json *ending_read_record(const char *run_dir, struct error *err);
/* Returns the --notify or --alert command: that of this process, or else that of the handover. */
const char *ending_command(const char *given, const struct json *record, const char *key);
/* Records that the hosts no longer have the run. Logs a failure, and returns false. */
bool ending_close_record(const char *run_dir, struct json *record);
/* Logs the complete lines of the coordinator's log after *offset, and advances it. */
void ending_relay_log(struct follow *follow, const struct json *record, uint64_t *offset);

/* Stores the result, and cleans up the hosts. May block. */
void ending_collect(struct ending *ending);
/* Then shows and frees the result, unless it sets follow->again. Returns the exit status. */
int ending_report(struct ending *ending);

#endif
