/* The arguments of the stage that collects and records a run's inputs. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_INPUTS_ENV_H
#define DSTRAIN_CMD_TRAIN_INPUTS_INPUTS_ENV_H

#include "lib/base/error.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/provision.h"
#include "lib/rundir/inputs.h"

struct job_load;
struct members;
struct train_flags;

/* All pointers are borrowed. */
struct inputs_env {
	const struct train_flags *flags;
	struct job_load *load;
	const struct hosts *hosts;     /* that train */
	const struct members *members; /* all hosts of an elastic run; NULL: a fixed run */
	const char *run_dir;	       /* NULL: a new run has none yet */
	struct inputs *inputs;	       /* the files that the recipe names, with their digests */
	struct provision_files *files; /* the uploads */
};

#endif
