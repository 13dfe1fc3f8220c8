/* Describes a command: its operands, flags, help and entry point. */
#ifndef DSTRAIN_CMD_CLI_CMD_H
#define DSTRAIN_CMD_CLI_CMD_H

#include <stdbool.h>
#include <stddef.h>

#include "cmd/cli/flags.h"
#include "lib/protocol/exit_status.h"

/* An example or a subcommand in --help. A table ends with a zeroed row. */
struct help_item {
	const char *usage; /* an example starts with the command's name */
	const char *text;  /* NULL: the previous example's text applies */
};

struct command {
	const char *name;
	const char *operands;		     /* as in "dstrain run RECIPE"; "" if there are none */
	size_t least, most;		     /* number of operands */
	enum operand_kind operand_kind;	     /* completion of the first operand */
	const char *const *words;	     /* NULL-terminated, for OPERAND_WORD */
	const struct flag *flags;	     /* in addition to the common flags; may be NULL */
	size_t flags_size;		     /* size of the struct for `flags`; 0: struct flags */
	const char *summary;		     /* half a line */
	const char *details;		     /* paragraphs separated by newlines; may be NULL */
	const struct help_item *subcommands; /* may be NULL */
	const struct help_item *examples;    /* required unless internal */
	const char *manual;		     /* man page in section 1; required unless internal */
	const char *command_usage; /* its form with a command after "--"; NULL: it has none */
	bool command_suffices;	   /* that form needs no operand */
	bool publishes;		   /* keeps the user's umask for its output files */
	int (*run)(const struct flags *flags); /* returns the exit status */
};

#endif
