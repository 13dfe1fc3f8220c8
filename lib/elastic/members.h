/* Membership of an elastic run: which hosts are available and which are lost. */
#ifndef DSTRAIN_LIB_ELASTIC_MEMBERS_H
#define DSTRAIN_LIB_ELASTIC_MEMBERS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/hosts/hosts.h"

struct error;
struct json;
struct opt_texts;
struct provision_files;
struct reconnect;
struct rundir;

struct members_list {
	struct hosts hosts;
	bool only_names; /* given without their settings */
};

struct elastic_member {
	struct host host;	/* with all its slots; strings are owned by a list */
	struct reconnect *lost; /* reconnection in progress; NULL: available */
	char *why;		/* reason for its last loss; NULL: none */
	double since;		/* clock_now of its last loss or return */
	unsigned losses;	/* consecutive */
	bool noted;		/* already reported lost in this attempt */
	bool owned;		/* lost in this attempt because its owner needs it */
	bool rejected;		/* its workers reported an error when they last tried to join */
	struct buf logged;	/* errors of its reconnection that have been logged */
	bool prepared;		/* its files are uploaded, or being uploaded */
};

/* Zeroed is valid and empty. */
struct members {
	struct elastic_member *entries;
	size_t count;
	size_t least, most;	    /* minimum and maximum number of ranks */
	struct members_list *lists; /* owned; old lists are kept because sessions borrow them */
	size_t list_count;
	const struct provision_files *files; /* borrowed; set by the caller */
	/* If set and not empty, other hosts train only while one of these is lost; borrowed. */
	const struct opt_texts *only;
	/* Checks that the recipe can train on `ranks` ranks; set by the caller. */
	int (*fits)(void *arg, size_t ranks, struct error *err);
	void *arg;
};

/* Parses "2..8" or "4" into `least` and `most`. */
int members_parse(struct members *members, const char *range, struct error *err);
/* Sets the initial hosts. Takes ownership of `hosts` and zeroes it. */
void members_take(struct members *members, struct hosts *hosts);
/* Returns `hosts` as they would be members; free like members_next. With `only_names`, known hosts
 * keep their settings, except an explicit slot count. */
struct hosts members_complete(const struct members *members, const struct hosts *hosts,
			      bool only_names);
/* Replaces the hosts during the run; new hosts join once they are ready. */
void members_replace(struct members *members, struct hosts *hosts, bool only_names);
/* True while the first connection to any host is in progress. */
bool members_prepare(const struct members *members);
/* True if a training host has been removed or has lost slots. */
bool members_miss(const struct members *members, const struct hosts *training);
/* Returns the number of ranks that keep their hosts. */
size_t members_staying(const struct hosts *now, const struct hosts *next);
size_t members_slots(const struct members *members); /* total over all hosts */
size_t members_most(const struct members *members);  /* ranks if all hosts took part */
/* Returns the hosts of those ranks; free like members_next. */
struct hosts members_full(const struct members *members);
/* Returns the number of ranks that can train now, or 0 with the reason in `err`. */
size_t members_ranks(const struct members *members, struct error *err);
/* Returns the hosts for `ranks` ranks, in order. The caller frees only the `entries` array. */
struct hosts members_next(const struct members *members, size_t ranks);
/* Marks the hosts in `next` as training, and provisions the others in the background. */
void members_choose(struct members *members, const struct hosts *next);
struct hosts members_hosts(const struct members *members); /* all hosts; free like members_next */
/* Writes all hosts to the run directory, for a later resume. */
void members_record(const struct members *members, const struct rundir *rundir);
/* Excludes a host and reconnects to it in the background. A host that is still reachable is retried
 * once before it is excluded. Returns false if the loss is already known. */
bool members_lose(struct members *members, const char *name, bool answers, const char *why);
/* Excludes a host that cannot join, for several minutes or until the next resize. Returns false if
 * too few other hosts remain. */
bool members_reject(struct members *members, const char *name, const char *why);
/* Leaves a host with one slot fewer than it trains with, unless it or the run needs that slot. */
void members_drop_slot(struct members *members, const struct host *training);
/* Readmits a lost host that was reached by other means, unless it has an owner. */
void members_regain(struct members *members, const char *name);
/* Logs why new and lost hosts cannot join, once for each cause. */
void members_announce(struct members *members);
void members_explain(const struct members *members, struct error *err); /* appends those causes */
/* Adds the lost hosts, as an array "lost". */
void members_add_lost(const struct members *members, struct json *to);
void members_release(struct members *members);

#endif
