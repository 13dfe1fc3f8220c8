/*
 * The journal of a user's queue on this machine: one line of JSON per event, in
 * ~/.local/state/dstrain/queue/journal.jsonl. It holds the complete state of the jobs. Every queue
 * process appends to it, and syncs each event to disk before acting on it. A truncated line is
 * ignored.
 */
#ifndef DSTRAIN_LIB_QUEUE_JOURNAL_H
#define DSTRAIN_LIB_QUEUE_JOURNAL_H

#include <stddef.h>
#include <stdint.h>

struct error;
struct json;

#define JOURNAL_FILE "journal.jsonl"

struct journal {
	char *dir;	/* queue directory; owned */
	int lock;	/* file descriptor while locked, otherwise -1 */
	uint64_t inode; /* of the file that was read */
	size_t read;	/* bytes read so far */
	unsigned only;	/* if not 0, journal_read may skip the events of all other jobs */
};

/* Creates the directory if needed. */
int journal_open(struct journal *out, struct error *err);
/* Prevents other processes from adding events until journal_unlock. May block briefly. */
int journal_lock(struct journal *journal, struct error *err);
void journal_unlock(struct journal *journal);

/* Creates an event with the members "event", "job" and the time. Caller frees. */
struct json *journal_event(const char *event, unsigned job);
/* Writes an event to disk, taking the lock if it is not already held. */
int journal_add(struct journal *journal, const struct json *event, struct error *err);
/* Calls `take`, which frees the event, for each event since the last call. If the file has been
 * replaced, calls `reset` first, replays all events and returns 1. */
int journal_read(struct journal *journal, void (*take)(void *arg, struct json *event),
		 void (*reset)(void *arg), void *arg, struct error *err);
/* Finds the ID of the newest job, 0 if there is none, without parsing the whole file. */
int journal_last_job(const struct journal *journal, unsigned *id, struct error *err);
/* Atomically rewrites the file with the events that `keeps` accepts. Requires the lock. */
int journal_compact(struct journal *journal, int (*keeps)(void *arg, const struct json *event),
		    void *arg, struct error *err);
void journal_release(struct journal *journal);

#endif
