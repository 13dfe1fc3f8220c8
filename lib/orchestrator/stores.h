/*
 * Checkpoints that workers write to the stores of their hosts. Each becomes a generation of a
 * backup, with the files step-N/NAME, and with the best checkpoint until that is on this machine.
 * Generations arrive in RUN/work/arrived, and are linked from there into RUN/checkpoints.
 */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_STORES_H
#define DSTRAIN_LIB_ORCHESTRATOR_STORES_H

#include "lib/base/error.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/workdir.h"

struct manifest;
struct restore;
struct supervise;

enum { STORES_LEAST_BYTES = 1 << 19 }; /* smaller checkpoints are sent directly */
enum { STORES_MOST_KEPT = 3 };	       /* the default of checkpoint.keep */

/* Zeroed is valid. The caller sets the first block, and in `env` whatever describes the run. */
struct stores {
	struct backup_env env;
	size_t keep;
	bool has_residuals;
	bool has_lost;			      /* the previous attempt has lost a host */
	const struct host_sessions *sessions; /* of the current attempt */

	struct backup *backup; /* NULL until it is needed */
	struct workdir workdir;
	struct hosts former; /* of a resumed run */
	uint64_t step;	     /* of the newest checkpoint in the stores; 0: none */
	bool is_found;	     /* the last call of stores_find has chosen it */
	struct error missed; /* why it could not choose a newer one that was safe; or empty */
};

/* Like rundir_newest_checkpoint, but the directory may not exist before stores_finish. May connect
 * to the run's former hosts. */
char *stores_find(struct stores *stores, struct manifest *manifest, struct error *err);
/* Makes the ranks, which are ready, use the stores. Returns 1 if they read their checkpoint from
 * there, and 0 if `restore`, which may be NULL, has to be sent. */
int stores_begin(struct stores *stores, const struct supervise *s, const struct restore *restore,
		 struct error *err);
void stores_start(const struct stores *stores, const struct supervise *s); /* queues START */
/* Like backup_finish, but succeeds if only the ranks' own state is missing. */
int stores_finish(struct stores *stores, enum backup_end end, double deadline,
		  struct control_server *server, struct error *err);
void stores_release(struct stores *stores);

#endif
