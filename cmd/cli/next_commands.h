/* Suggests the commands that use the results of a finished run. */
#ifndef DSTRAIN_CMD_CLI_NEXT_COMMANDS_H
#define DSTRAIN_CMD_CLI_NEXT_COMMANDS_H

struct json;

/* Prints the commands that apply to the run with this result, ending with the report of the run or
 * sweep in the directory `reported`. */
void next_commands_print(const struct json *result, const char *reported);

#endif
