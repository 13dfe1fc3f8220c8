/* Creates, locks and writes the directory of a run. */
#ifndef DSTRAIN_LIB_RUNDIR_RUNDIR_H
#define DSTRAIN_LIB_RUNDIR_RUNDIR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/rundir/layout.h"

struct buf;
struct error;
struct lock;
struct manifest;
struct lock_holder;

/* Environment variable with which the queue marks the directory of a new run as that of a job. */
#define RUNDIR_CREATOR "DSTRAIN_QUEUE_KEY"
/* Environment variable with which the queue and a sweep pass a packed snapshot to a new run. */
#define RUNDIR_SNAPSHOT "DSTRAIN_SNAPSHOT_FILE"

/* Longest wait until weights or outputs that have no other copy here can be written. */
#define RUNDIR_WAIT_S (12 * 3600.0)

/* Locked against other dstrain processes while it is open. Zeroed is valid. */
struct rundir {
	char *path;
	struct lock *lock;
};

/* Creates `path` or, if that is NULL, the first free name of "runs/NAME", "runs/NAME-2", ... A
 * directory is free if it is empty or its run ended before the first step. */
int rundir_create(struct rundir *out, const char *path, const char *name, struct error *err);
/* Returns -1 if rundir_create would refuse `path` because of its contents. Changes nothing. */
int rundir_check_free(const char *path, struct error *err);
/* True if RUNDIR_CREATOR had this value when the run in `path` was created. */
bool rundir_created_by(const char *path, const char *creator);
/* Opens the directory of an earlier run. */
int rundir_open(struct rundir *out, const char *path, struct error *err);
/* Removes the results of a run without checkpoints, so that rundir_create accepts the directory
 * again. All other files stay. Fails if the directory is in use. */
int rundir_reset(const char *path, struct error *err);
/* True if another dstrain process on any host has the directory open. */
bool rundir_in_use(const char *path);
bool rundir_holder(const char *path, struct lock_holder *holder); /* also identifies the process */
/* True if hosts may be training the run, or hold results that this directory lacks. */
bool rundir_is_unattended(const char *path);
/* True if the run has a complete checkpoint, valid or not. */
bool rundir_has_checkpoint(const char *path);
bool rundir_has_stores(const char *path);    /* its hosts may have checkpoints */
uint64_t rundir_last_step(const char *path); /* with a checkpoint on this machine; 0: none */
/* Return the directory of the newest, or the best, valid checkpoint, as collect_newest and
 * collect_best do. Caller frees. */
char *rundir_newest_checkpoint(const char *path, struct manifest *manifest, struct error *err);
char *rundir_best_checkpoint(const char *path, struct manifest *manifest, struct error *err);
/* Appends to `err` how to start the run over. Always returns -1. */
int rundir_advise_restart(const char *path, struct error *err);
/* Fails, with that advice, unless the run has a valid checkpoint or uses --launch. */
int rundir_check_resumable(const char *path, struct error *err);
/* True if the run uses --launch, and so can be restarted without a checkpoint. */
bool rundir_launches(const char *path);
/* Returns -1 if the directory was removed, renamed or taken over by another process. */
int rundir_check(const struct rundir *rundir, struct error *err);
char *rundir_file(const struct rundir *rundir, const char *name); /* caller frees */
int rundir_write(const struct rundir *rundir, const char *name, const void *bytes, size_t length,
		 struct error *err);
/* Writes recipe.yaml and hosts.yaml if their contents have changed. New files are not synced until
 * rundir_sync, so that workers need not wait for the disk. */
int rundir_record(const struct rundir *rundir, const struct buf *recipe, const struct buf *hosts,
		  struct error *err);
int rundir_sync(const struct rundir *rundir, struct error *err);
char *rundir_id(const struct rundir *rundir); /* differs in copies; caller frees */
void rundir_release(struct rundir *rundir);

#endif
