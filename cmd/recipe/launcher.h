/* Finds a launcher, such as torchrun, in a command. runtime/script/dstrain/_launchers.py runs it.
 */
#ifndef DSTRAIN_CMD_RECIPE_LAUNCHER_H
#define DSTRAIN_CMD_RECIPE_LAUNCHER_H

#include <stdbool.h>
#include <stddef.h>

struct opt_texts;

/* Zeroed: the command has no launcher. */
struct launcher {
	const char *name; /* borrowed from the command */
	bool supported;
	size_t script;		 /* index of the first word after its options; may be the end */
	unsigned long processes; /* 0: its options have no such number */
};

struct launcher launcher_find(char *const *words, size_t count);
/* True if the word names a Python or shell script. */
bool launcher_is_script(const char *word);
/* Adds a variable that holds this machine's default configuration for Accelerate, if it has one. */
void launcher_add_defaults(struct opt_texts *variables);

#endif
