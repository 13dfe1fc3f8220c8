/*
 * Keeps the newest work of a run safe. A generation is a consistent set of files, frozen in the
 * stores of the hosts that wrote them (lib/protocol/backup_store.h). One thread copies the newest
 * generation to a second host, and another brings it to this machine. Each finishes its generation
 * before it skips to the newest. A generation is safe once every file is here or on two hosts, and
 * older ones are removed only then.
 *
 * A backup lasts for all attempts of a run, and keeps its hosts' connections open. Between
 * backup_start and the next backup_seat or backup_finish, any thread may use it.
 */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_H

#include "lib/provision/backup/backup_env.h"

struct backup;
struct control_server;
struct host_sessions;

/* Reads the generations of a resumed run, and finishes an interrupted commit. Files that the user
 * has added to `home`, changed or removed there, change in all generations. */
struct backup *backup_new(const struct backup_env *env);
/* Returns the store for files that are written on this machine. */
const char *backup_local_store(const struct backup *backup);

/* Before an attempt: pauses the copies, adds these hosts, and finds out what all hosts have. */
void backup_seat(struct backup *backup, const struct host_sessions *sessions);
void backup_refresh(struct backup *backup); /* finds that out again */
/* Lists the newest generation that the reachable hosts and this machine have whole, without its
 * missing SPARE and NEAR files. Those in `home` are flagged SHARES. If there was a newer one,
 * describes it, and returns -1 if it was safe on hosts, or else 1. */
int backup_newest(struct backup *backup, struct output_files *out, struct error *err);
/* After backup_seat: true if only other hosts than these have part of the newest generation. */
bool backup_needs_others(const struct backup *backup, const struct host_sessions *sessions);
/* Forgets all other hosts and all generations after backup_newest, and begins to copy. */
int backup_start(struct backup *backup, const struct host_sessions *sessions, struct error *err);

/* True while a further generation would only wait for the previous one. */
bool backup_is_busy(struct backup *backup);
/* Optional: announces that files of this Unix time are being frozen, which protects their objects
 * until backup_add or backup_discard. */
void backup_freeze(struct backup *backup, double time);
/* Records a generation. `files` are sorted, and have digests of objects in any of the stores.
 * `name` identifies it for the user; NULL: only logs have changed. Does not wait for a host. */
void backup_add(struct backup *backup, const struct output_files *files, const char *name);
/* Removes frozen files that have not become a generation. */
void backup_discard(struct backup *backup, const struct output_files *files);
/* Reports why the newest work cannot be frozen; NULL: it has been. */
void backup_delay(struct backup *backup, const char *why);
/* Call it often on the main thread. Paces the copies by the steps, and warns about old ones. */
void backup_poll(struct backup *backup, uint64_t step);

enum backup_end {
	BACKUP_KEEP,  /* bring the newest generation here, and leave it on the hosts for a resume */
	BACKUP_REMOVE /* bring it here, and then remove the stores */
};

/* Waits with progress while serving `server`, which may be NULL. Ctrl-C, `stop --now` or the
 * deadline ends the wait, as does another signal after the grace period. */
int backup_finish(struct backup *backup, enum backup_end end, double deadline,
		  struct control_server *server, struct error *err);
/* Then lists the files of the run directory that a coordinator can fetch from hosts, as GONE. */
void backup_list_held(const struct backup *backup, struct output_files *out);
void backup_free(struct backup *backup); /* accepts NULL */

#endif
