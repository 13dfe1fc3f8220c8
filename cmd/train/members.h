/* Hosts of a run that outlives some of them: which ones take part, and which are lost. */
#ifndef DSTRAIN_CMD_TRAIN_MEMBERS_H
#define DSTRAIN_CMD_TRAIN_MEMBERS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/hosts/hosts.h"

struct buf;
struct error;
struct job_load;
struct json;
struct provision_files;
struct reconnect;
struct rundir;

struct members_list {
	struct hosts hosts;
	bool only_names; /* their settings may be missing */
};

struct member {
	struct host host;	/* with all its slots; its texts belong to a list */
	struct reconnect *lost; /* asks it again; NULL: it can take part */
	char *why;		/* reason of its last loss; NULL: none */
	double since;		/* clock_now of its last loss or return */
	unsigned losses;	/* in a row */
	bool noted;		/* its loss in this attempt */
	bool owned;		/* the same, as its owner needs it */
	bool rejected;		/* its workers reported an error when they last tried to join */
	bool announced;		/* the reason why it cannot be prepared is logged */
	bool prepared;		/* it has the files, or is being sent them */
};

/* Zeroed is valid and empty. */
struct members {
	struct member *entries;
	size_t count;
	size_t least, most;	    /* ranks */
	struct members_list *lists; /* owned; earlier ones live on, as sessions borrow them */
	size_t list_count;
	const struct provision_files *files; /* borrowed; set by the caller */
};

/* Reads "2..8" or "4" into least and most. */
int members_parse(struct members *members, const char *range, struct error *err);
/* Sets the hosts to begin with; takes `hosts` and zeroes it. */
void members_take(struct members *members, struct hosts *hosts);
/* The same for other hosts during the run: new ones take part once they are ready. Where hosts are
 * `only_names`, known ones keep their settings. */
void members_replace(struct members *members, struct hosts *hosts, bool only_names);
/* True while a host is asked for the first time. */
bool members_prepare(const struct members *members);
/* True if one of the hosts that train must not go on as it does. */
bool members_miss(const struct members *members, const struct hosts *training);
size_t members_slots(const struct members *members); /* of all hosts */
/* Number of ranks that can train now; 0: fewer than `least`, or err has why the recipe does not
 * allow so many. */
size_t members_ranks(const struct members *members, const struct job_load *load, struct error *err);
/* The hosts for so many ranks, in order. Free only their entries, as for members_hosts. */
struct hosts members_next(const struct members *members, size_t ranks);
/* Notes that those hosts begin to train; the others are prepared meanwhile. */
void members_choose(struct members *members, const struct hosts *next);
struct hosts members_hosts(const struct members *members); /* all of them */
/* Writes them to the run directory, for a later resume. */
void members_record(const struct members *members, const struct rundir *rundir);
/* Leaves a host out, and asks it again in the background. One that answers gets another chance
 * first. */
void members_lose(struct members *members, const char *name, bool answers, const char *why);
/* Leaves out a host that cannot join, for some minutes or until the next resize. False: too few
 * others remain. */
bool members_reject(struct members *members, const char *name, const char *why);
/* Takes back a lost host that was reached by other means, unless its owner has to be asked. */
void members_regain(struct members *members, const char *name);
/* Logs new hosts that cannot be prepared, once each. */
void members_announce(struct members *members);
/* Adds the lost hosts, as an array "lost". */
void members_add_lost(const struct members *members, struct json *to);
void members_release(struct members *members);

#endif
