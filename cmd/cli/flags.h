/* The command line as a table: one row gives a flag's name, type, default, range and help text. */
#ifndef DSTRAIN_CMD_CLI_FLAGS_H
#define DSTRAIN_CMD_CLI_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"

struct command;

/* Sets of flags that a command takes; all take FLAG_ALWAYS. Too many for an enum. */
#define FLAG_ALWAYS   (UINT64_C(1) << 0)
#define FLAG_HOSTS    (UINT64_C(1) << 1)
#define FLAG_SET      (UINT64_C(1) << 2)
#define FLAG_RUN_DIR  (UINT64_C(1) << 3)
#define FLAG_FANOUT   (UINT64_C(1) << 4)
#define FLAG_DRY_RUN  (UINT64_C(1) << 5)
#define FLAG_JSON     (UINT64_C(1) << 6)
#define FLAG_PRINT    (UINT64_C(1) << 7)
#define FLAG_MARKDOWN (UINT64_C(1) << 8)
#define FLAG_SIZES    (UINT64_C(1) << 9)
#define FLAG_GRACE    (UINT64_C(1) << 10)
#define FLAG_DETACH   (UINT64_C(1) << 11)
#define FLAG_STOP     (UINT64_C(1) << 12)
#define FLAG_FOLLOW   (UINT64_C(1) << 13)
#define FLAG_CLEAN    (UINT64_C(1) << 14) /* --force and --yes */
#define FLAG_RECIPE   (UINT64_C(1) << 15)
#define FLAG_DATA     (UINT64_C(1) << 16)
#define FLAG_SAMPLE   (UINT64_C(1) << 17)
#define FLAG_LINKS    (UINT64_C(1) << 18)
#define FLAG_EMULATE  (UINT64_C(1) << 19)
#define FLAG_PROBE    (UINT64_C(1) << 20)
#define FLAG_PLAN     (UINT64_C(1) << 21)
#define FLAG_LAUNCH   (UINT64_C(1) << 22)
#define FLAG_SCRIPT   (UINT64_C(1) << 23) /* --recipe, of a script */
#define FLAG_PREDICT  (UINT64_C(1) << 24)
#define FLAG_INIT     (UINT64_C(1) << 25)
#define FLAG_REPORT   (UINT64_C(1) << 26)
#define FLAG_RANKS    (UINT64_C(1) << 27)
#define FLAG_RESIZE   (UINT64_C(1) << 28) /* --ranks alone */
#define FLAG_NOTIFY   (UINT64_C(1) << 29)
#define FLAG_EXPORT   (UINT64_C(1) << 30)
#define FLAG_COMPARE  (UINT64_C(1) << 31)
#define FLAG_SIMULATE (UINT64_C(1) << 33)
#define FLAG_SWEEP    (UINT64_C(1) << 34)
#define FLAG_CHANGES  (UINT64_C(1) << 35)
#define FLAG_AFTER    (UINT64_C(1) << 40)
#define FLAG_RETRIES  (UINT64_C(1) << 41)

/* Values of the flags, or their defaults. Texts that were not given are NULL. */
struct flags {
	const char **operands; /* arguments that are no flags, from argv */
	size_t operand_count;
	size_t plain_count; /* of these, the ones before a "--" */
	const char **set;   /* KEY=VALUE in order, from argv */
	size_t set_count;

	char *hosts, *ranks, *run_dir, *recipe, *data, *prompt, *emulate;
	char *links, *rtt;
	double compute_s, search_s; /* compute_s 0: not given */
	size_t plan_bytes, period;  /* plan_bytes 0: not given */
	char *save, *against;
	char *label, *recipe_out;
	size_t probe_bytes, concurrent;
	double probe_s;
	bool pairs_only, ssh_only;
	size_t fanout;
	size_t tokens, top_k, seed;
	double temperature;
	size_t begin_bytes, end_bytes, factor, iters;
	char *notify;
	char *after; /* all values of --after, separated by commas */
	size_t retries;
	double grace_s, stop_grace_s; /* stop_grace_s 0: not given */
	double patience_s;	      /* 0: not given */
	double orphans_s;	      /* 0: workers end with the orchestrator */
	bool dry_run, json, print, markdown, force, yes, detach, now, follow, launch;
	bool probabilities, keep, raw, skip_bad;
	bool parallel, allow_changes;
	bool quiet, verbose, help, version;
	char *output, *sort;
	char *policy, *stretch, *lent; /* of simulate, as the next */
	double elastic, roaming, pause_s, job_s;
	size_t job_bytes;
	bool serve;
	size_t port; /* 0: any */
	int color;   /* enum terminal_color */
};

struct flag {
	uint64_t member;     /* FLAG_HOSTS, ... */
	struct opt opt;	     /* the key has dashes; OPT_BOOL: takes no value */
	const char *metavar; /* "FILE" */
	char letter;	     /* 'H' for -H; 0: none */
};

/* The rows that `command` takes, one after the other: NULL gives the first, the last gives NULL. */
const struct flag *flags_next(const struct command *command, const struct flag *previous);

/*
 * Reads argv[0 .. argc): flags anywhere, as --key value or --key=value, '_' for '-'; "--" ends
 * them. Returns -1 after printing all errors to stderr, a wrong number of operands included.
 * `flags` must be zeroed, and is releasable in any case.
 */
int flags_read(struct flags *flags, const struct command *command, int argc, char **argv);
void flags_release(struct flags *flags, const struct command *command);

#endif
