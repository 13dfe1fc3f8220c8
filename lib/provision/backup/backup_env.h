/* The settings of a backup, and the kinds of its files. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_ENV_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_ENV_H

#include "lib/protocol/backup_store.h"
#include "lib/protocol/output_files.h"

struct alerts;
struct provision_files;

/* Flags of a generation's files, in addition to enum output_flag. A generation can be restored
 * without either kind. */
enum {
	BACKUP_SPARE = 1 << 18, /* it travels when there is time, like an older checkpoint */
	BACKUP_NEAR = 1 << 19,	/* it stays on its host until backup_finish */
};

/* A file whose name is this prefix and NAME goes to HOME.NAME, and is never removed from there. */
#define BACKUP_BESIDE "../"
bool backup_is_beside(const char *name);

/* All borrowed until backup_free. */
struct backup_env {
	enum backup_kind kind;
	const char *run_dir;
	const char *home; /* its subdirectory that gets the files of each generation that arrives */
	const struct opt_texts *patterns;    /* select the files there; may be NULL */
	const char *id;			     /* of the stores; see workdir.h */
	const struct provision_files *files; /* for links and ports; may be NULL */
	const char *coordinator;	     /* the name of this machine if it is one, or NULL */
	size_t width;			     /* hosts served in parallel */
	double grace_s;			     /* --grace; 0: not given */
	struct alerts *alerts;		     /* may be NULL */
	/* Called on another thread after `home` has changed; may be NULL. */
	void (*arrived)(void *arg);
	void *arg;
	bool resumes;
};

#endif
