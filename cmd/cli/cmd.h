/* A subcommand, as a table row. */
#ifndef DSTRAIN_CMD_CLI_CMD_H
#define DSTRAIN_CMD_CLI_CMD_H

#include <stdbool.h>
#include <stddef.h>

#include "cmd/cli/flags.h"
#include "lib/protocol/exit_status.h"

struct command {
	const char *name;
	const char *operands;		/* as in "dstrain run RECIPE"; "" if there are none */
	size_t least, most;		/* number of operands */
	enum operand_kind operand_kind; /* of the first operand */
	const char *const *words;	/* NULL-terminated, for OPERAND_WORD */
	const struct flag *flags;	/* in addition to those of all commands; may be NULL */
	size_t flags_size;		/* of the struct that `flags` fills; 0: struct flags */
	const char *summary;		/* half a line */
	const char *details;		/* sentences, for --help; may be NULL */
	bool hidden;			/* internal: no help, no completion */
	bool publishes;			/* writes files that others may read */
	int (*run)(const struct flags *flags); /* returns the exit status */
};

#endif
