/* Parses the command line according to a command's table of flags. */
#ifndef DSTRAIN_CMD_CLI_FLAGS_READ_H
#define DSTRAIN_CMD_CLI_FLAGS_READ_H

struct command;
struct flag;
struct flags;

/* Iterates over the command's table, then the flags that all commands have. Pass NULL for the
 * first row; returns NULL after the last. */
const struct flag *flags_next(const struct command *command, const struct flag *previous);

/*
 * Parses argv[0 .. argc) into a new struct of the command; free it with flags_free. Flags may
 * appear anywhere before "--", as --key value or --key=value, with '_' for '-'. Returns NULL after
 * printing all errors to stderr, including a wrong number of operands.
 */
struct flags *flags_read(const struct command *command, int argc, char **argv);
void flags_free(struct flags *flags, const struct command *command);

#endif
