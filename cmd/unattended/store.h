/*
 * A run directory in a host's cache: CACHE/runs/ID.0 on the coordinator, and CACHE/runs/ID.1 on the
 * host that keeps the copy. A store is locked while its run may be training.
 */
#ifndef DSTRAIN_CMD_UNATTENDED_STORE_H
#define DSTRAIN_CMD_UNATTENDED_STORE_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct rundir;

#define STORE_KIND     "run"
#define STORE_VARIABLE "DSTRAIN_STORE"	  /* the path of the store that an agent serves */
#define STORE_PROGRAM  ".dstrain-program" /* a link to the executable that wrote the store */
#define STORE_NAME     ".dstrain-name"	  /* has the name of the run */
/* JSON: the work that the second host has, or a `problem`. */
#define STORE_SECOND ".dstrain-second"

#define STORE_STALL_S 60.0 /* longest silence of a transfer */

/* An ID has hexadecimal digits for the run, then three that count its handovers, and three more. */
enum { STORE_RUN_DIGITS = 10, STORE_ID_DIGITS = 16 };

char *store_path(const char *cache_dir, const char *id, bool is_copy); /* caller frees */
/* Creates and locks the store, and sets STORE_VARIABLE. Call it before any other thread starts. */
int store_create(struct rundir *out, const char *path, const char *name, struct error *err);
/* Unlocks the store, and removes it if it has never received a run. Accepts a zeroed one. */
void store_close(struct rundir *store);
/* Records contact with the starting machine or, for a copy, with the coordinator. */
void store_touch(const char *path);
double store_idle(const char *path); /* seconds since then */

#endif
