/*
 * The journal of a user's queue on this machine: all that is known of its jobs, a line of JSON for
 * each event, in ~/.local/state/dstrain/queue/journal.jsonl. Every command and process of the queue
 * adds lines, each on disk before anything is done about it. A line that was cut off is no event.
 */
#ifndef DSTRAIN_LIB_QUEUE_JOURNAL_H
#define DSTRAIN_LIB_QUEUE_JOURNAL_H

#include <stddef.h>
#include <stdint.h>

struct error;
struct json;

#define JOURNAL_FILE "journal.jsonl"

struct journal {
	char *dir;	/* of the queue; owned */
	int lock;	/* descriptor while it is locked, else -1 */
	uint64_t inode; /* of the file that was read */
	size_t read;	/* bytes of it */
	unsigned only;	/* if not 0, journal_read may skip the events of all other jobs */
};

/* Makes the directory. */
int journal_open(struct journal *out, struct error *err);
/* Keeps others from adding events until journal_unlock. Blocks while they do, which is short. */
int journal_lock(struct journal *journal, struct error *err);
void journal_unlock(struct journal *journal);

/* "event", "job" and the time, to add more members. Caller frees. */
struct json *journal_event(const char *event, unsigned job);
/* Writes an event to the disk. Locks the journal if it is not. */
int journal_add(struct journal *journal, const struct json *event, struct error *err);
/* Calls `take`, which frees the event, for each event since the last call. Returns 1 after `reset`,
 * if the file is another one since: then these are all events. */
int journal_read(struct journal *journal, void (*take)(void *arg, struct json *event),
		 void (*reset)(void *arg), void *arg, struct error *err);
/* Finds the ID of the newest job, 0 if there is none, without parsing the whole file. */
int journal_last_job(const struct journal *journal, unsigned *id, struct error *err);
/* Replaces the file by one with the events that `keeps` wants. Locked; atomic. */
int journal_compact(struct journal *journal, int (*keeps)(void *arg, const struct json *event),
		    void *arg, struct error *err);
void journal_release(struct journal *journal);

#endif
