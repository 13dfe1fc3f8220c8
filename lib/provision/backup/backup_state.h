/* The state of a backup, which the files of this folder share. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_STATE_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "lib/base/error.h"
#include "lib/provision/backup/backup_env.h"
#include "lib/provision/backup/catalog.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/upload/upload_tree.h"

enum { BACKUP_OPTIONAL = BACKUP_SPARE | BACKUP_NEAR };

struct backup_host {
	struct host_session session; /* a copy, whose cache_dir is the store */
	char *root;		     /* the program's directory */
	struct output_files objects; /* lock: none while it is unreachable */
	_Atomic double down_until;   /* it is not asked before then */
	_Atomic double full_until;   /* it gets no copies before then */
};

/* One of the two threads that copy generations. */
struct backup_copier {
	struct backup *backup;
	pthread_t thread;
	bool runs;
	atomic_bool is_moving; /* it uses the network */
	uint64_t number;       /* lock: of the generation that it has to finish; 0: none */
	uint64_t done;	       /* lock: the survey after which it found nothing to do */
	double due;	       /* lock: end of its pause */
	unsigned failures;     /* lock: in a row */
	struct error problem;  /* lock: the last of them */
	unsigned stalls;       /* lock: copies in a row that succeeded without any effect */
	uint64_t abandoned;    /* lock: the generation that it has given up for that reason */
};

/* Steps of training, and the time that they took. */
struct backup_pace {
	double steps, seconds;
};

struct backup {
	struct backup_env env;
	struct backup_host *hosts; /* [count]; they change only while no thread runs */
	size_t count;
	struct upload_tree tree; /* has their rates */
	struct backup_copier near, far;
	pthread_t surveyor;
	bool has_surveyor;
	volatile int stop;
	_Atomic uint64_t received, expected; /* bytes on their way to this machine */
	atomic_bool trains;		     /* the workers have taken their ports */

	pthread_mutex_t surveying;
	pthread_mutex_t lock; /* of all that follows */
	struct catalog catalog;
	struct json *here;    /* the path on this machine of each digest */
	struct json *garbage; /* its keys are digests that may be unused */
	uint64_t surveys;
	double surveyed; /* time of the last survey; 0: it is out of date */
	double freezes;	 /* Unix time of the files that are being frozen; 0: none are */
	bool sweeps;	 /* garbage is being removed */
	bool finishes, brings_all;
	double unsafe_since;	     /* Unix time of the oldest work that is not safe; 0: none */
	double warned_s;	     /* its age at the last warning */
	struct error delay;	     /* why it is not frozen */
	struct error unrecorded;     /* why the catalog is not saved */
	struct backup_pace paces[2]; /* without and with a copy in progress */
	uint64_t step;
	double polled;
};

#endif
