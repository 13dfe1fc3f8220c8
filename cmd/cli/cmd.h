/* A subcommand, as a table row. */
#ifndef DSTRAIN_CMD_CLI_CMD_H
#define DSTRAIN_CMD_CLI_CMD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cmd/cli/flags.h"
#include "lib/protocol/exit_status.h"

/* Completion of the first operand. */
enum operand_kind { OPERAND_NONE, OPERAND_FILE, OPERAND_DIRECTORY, OPERAND_WORD, OPERAND_CATEGORY };

struct command {
	const char *name;
	const char *operands; /* as in "dstrain run RECIPE"; "" if there are none */
	size_t least, most;   /* number of operands */
	enum operand_kind operand_kind;
	const char *const *words;	       /* NULL-terminated, for OPERAND_WORD */
	uint64_t flags;			       /* FLAG_HOSTS | ... */
	const char *summary;		       /* half a line */
	const char *details;		       /* sentences, for --help; may be NULL */
	bool hidden;			       /* internal: no help, no completion */
	bool publishes;			       /* writes files that others may read */
	int (*run)(const struct flags *flags); /* returns the exit status */
};

#endif
