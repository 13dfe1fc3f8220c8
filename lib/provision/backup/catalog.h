/* The generations of a backup, and the files of the one on this machine. The record in the run
 * directory also serves as the journal of a commit. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_CATALOG_H
#define DSTRAIN_LIB_PROVISION_BACKUP_CATALOG_H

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

struct catalog {
	const struct backup_env *env;
	char *path, *store;
	int work;		    /* RUN/work, which is locked during a commit */
	struct generation *entries; /* [count], oldest first */
	size_t count;
	struct output_files home;   /* the committed files */
	struct output_files former; /* during a commit: those before it */
	bool commits;
};

void catalog_open(struct catalog *catalog, const struct backup_env *env);
/* False if the run directory no longer has a whole generation. May first complete a commit. */
bool catalog_has_outputs(const char *run_dir, bool completes);
bool catalog_is_collected(const char *run_dir); /* true if its newest generations are home */
/* Fails if the run directory has been removed or replaced. */
int catalog_check(const struct catalog *catalog, struct error *err);
int catalog_save(const struct catalog *catalog, struct error *err);
struct generation *catalog_add(struct catalog *catalog, const struct output_files *files,
			       const char *name, double time);
void catalog_remove(struct catalog *catalog, size_t i);
void catalog_release(struct catalog *catalog);

char *catalog_home_path(const struct catalog *catalog, const char *name); /* caller frees */
bool catalog_is_home(const struct catalog *catalog, const struct output_file *file);
/* Forgets the committed files that have since been changed or removed. */
void catalog_verify(struct catalog *catalog);
/* Creates temporary files from the store for those that are not flagged SHARES, which means home.
 */
int catalog_stage(const struct catalog *catalog, const struct output_files *files,
		  struct error *err);
/* Replaces the committed files with the staged ones. After a crash, catalog_open completes that. */
int catalog_commit(struct catalog *catalog, const struct output_files *files, struct error *err);

#endif
