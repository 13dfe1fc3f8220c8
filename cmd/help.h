/* Prints --help from the tables of commands and flags. */
#ifndef DSTRAIN_CMD_HELP_H
#define DSTRAIN_CMD_HELP_H

struct command;

void help_overview(void);
void help_command(const struct command *command);
void help_version(void);
void help_unknown(const char *word); /* logs an unknown command, with a suggestion */

#endif
