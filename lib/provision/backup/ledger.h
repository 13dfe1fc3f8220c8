/* The generations of a backup, and the files of the one on this machine. The record in the run
 * directory also serves as the journal of a commit. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_LEDGER_H
#define DSTRAIN_LIB_PROVISION_BACKUP_LEDGER_H

#include "lib/config/opt.h"
#include "lib/protocol/output_files.h"

struct backup_env;

struct generation {
	uint64_t number;
	struct output_files files;
	char *name;		 /* of its newest checkpoint; "": it has none */
	double time;		 /* Unix time at which that was frozen */
	struct opt_texts places; /* where it was when it was last found safe; empty: never */
	bool is_surveyed, is_whole, is_safe, is_home;
};

struct ledger {
	const struct backup_env *env;
	char *path, *store;
	int work;		    /* RUN/work, which is locked during a commit */
	struct generation *entries; /* [count], oldest first */
	size_t count;
	struct output_files home;   /* the committed files */
	struct output_files former; /* during a commit: those before it */
	bool commits;
};

void ledger_open(struct ledger *ledger, const struct backup_env *env);
/* False if the run directory no longer has a whole generation. May first complete a commit. */
bool ledger_has_outputs(const char *run_dir, bool completes);
/* Fails if the run directory has been removed or replaced. */
int ledger_check(const struct ledger *ledger, struct error *err);
int ledger_save(const struct ledger *ledger, struct error *err);
struct generation *ledger_add(struct ledger *ledger, const struct output_files *files,
			      const char *name, double time);
void ledger_remove(struct ledger *ledger, size_t i);
void ledger_release(struct ledger *ledger);

char *ledger_home_path(const struct ledger *ledger, const char *name); /* caller frees */
bool ledger_is_home(const struct ledger *ledger, const struct output_file *file);
/* Forgets the committed files that have since been changed or removed. */
void ledger_verify(struct ledger *ledger);
/* Creates temporary files from the store for those that are not flagged SHARES, which means home.
 */
int ledger_stage(const struct ledger *ledger, const struct output_files *files, struct error *err);
/* Replaces the committed files with the staged ones. After a crash, ledger_open completes that. */
int ledger_commit(struct ledger *ledger, const struct output_files *files, struct error *err);

#endif
