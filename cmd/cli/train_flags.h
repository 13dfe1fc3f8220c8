/* Flags of the commands that start workers. */
#ifndef DSTRAIN_CMD_CLI_TRAIN_FLAGS_H
#define DSTRAIN_CMD_CLI_TRAIN_FLAGS_H

#include "cmd/cli/job_flags.h"

/* Fields that a command has no flag for stay zero. */
struct train_flags {
	struct flags common;
	struct job_flags job;
	char *run_dir;
	const char *notify, *alert;
	size_t fanout;
	double grace_s;	   /* 0: not given */
	double patience_s; /* 0: not given */
	double orphans_s;  /* 0: workers exit with the orchestrator */
	double alert_s;	   /* 0: not given */
	double abandon_s;  /* replaces orphans_s in an unattended run */
	char *from;
	bool dry_run, detach, unattended, allow_changes;
};

/* Rows of flag tables; `at` is the offset of the field. */
#define FLAG_PATIENCE(at)                                                                       \
	.opt = { "patience",                                                                    \
		 OPT_SECONDS,                                                                   \
		 at,                                                                            \
		 "0s",                                                                          \
		 "how long to wait for unresponsive hosts (default: 20s, or 10m with --ranks)", \
		 .max = 1e7 },                                                                  \
	.metavar = "TIME"
#define FLAG_ORPHANS(at)                                                                    \
	.opt = { "orphans",                                                                 \
		 OPT_SECONDS,                                                               \
		 at,                                                                        \
		 "0s",                                                                      \
		 "if the orchestrator dies, how long workers wait for `dstrain attach` or " \
		 "`dstrain resume`; requires --ranks",                                      \
		 .max = 1e7 },                                                              \
	.metavar = "TIME"
#define FLAG_ALLOW_CHANGES(at)                        \
	.opt = { "allow-changes", OPT_BOOL, at, "no", \
		 "accept input files that have changed since the run started" }
#define FLAG_RUN_DIR(at)                                                                   \
	.opt = { "run-dir", OPT_TEXT, at, "", "output directory (default: under runs/)" }, \
	.metavar = "DIR", .completion = OPERAND_DIRECTORY
#define FLAG_FANOUT(at)                                                                       \
	.opt = { "fanout", OPT_COUNT,  at, "32", "number of hosts to connect to in parallel", \
		 .min = 1, .max = 1024 },                                                     \
	.metavar = "COUNT"
#define FLAG_DRY_RUN(at) \
	.opt = { "dry-run", OPT_BOOL, at, "no", "show what would be done without doing it" }
#define FLAG_GRACE(at)                                                                    \
	.opt = { "grace",                                                                 \
		 OPT_SECONDS,                                                             \
		 at,                                                                      \
		 "",                                                                      \
		 "time limit for a stop (default: 30s, plus the time that saving takes)", \
		 .min = 1,                                                                \
		 .max = 86400 },                                                          \
	.metavar = "TIME"
#define FLAG_DETACH(at)                        \
	.opt = { "detach", OPT_BOOL, at, "no", \
		 "continue in the background once training has started" }
#define FLAG_UNATTENDED(at)                                                                        \
	.opt = { "unattended", OPT_BOOL, at, "no",                                                 \
		 "keep training while this machine sleeps, is offline or is switched off, for up " \
		 "to --orphans (default: 72h)" }
#define FLAG_NOTIFY(at)                                                        \
	.opt = { "notify", OPT_TEXT, at, "",                                   \
		 "shell command to run when the run ends, even if it fails" }, \
	.metavar = "COMMAND"
#define FLAG_ALERT(at)                                                            \
	.opt = { "alert", OPT_TEXT, at, "",                                       \
		 "shell command to run on a lost host, a long wait or a stall" }, \
	.metavar = "COMMAND"
#define FLAG_ALERT_AFTER(at)                                                       \
	.opt = { "alert-after", OPT_SECONDS, at, "0s",                             \
		 "length of a wait or stall that raises an alert (default: 5m)" }, \
	.metavar = "TIME"

#endif
