/* The flags of commands. A table row gives a flag's name, type, default, range and help text. */
#ifndef DSTRAIN_CMD_CLI_FLAGS_H
#define DSTRAIN_CMD_CLI_FLAGS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"

/* The operands and output flags of any command. A command with more flags declares a struct that
 * starts with this one. Strings that were not given are NULL. */
struct flags {
	const char **operands; /* positional arguments, borrowed from argv */
	size_t operand_count;
	size_t plain_count; /* number of operands before "--" */
	bool quiet, verbose, help, version;
	bool json; /* only if the command's table has FLAG_JSON */
	int color; /* enum terminal_color */
};

/* Converts a pointer to the first member into a pointer to the command's struct. */
#define FLAGS_AS(first, type) ((const type *)(const void *)(first))

/* Effect of repeating a flag. */
enum flag_repeat {
	FLAG_LAST,   /* the last value wins */
	FLAG_JOINED, /* the values are joined with commas */
	FLAG_LIST,   /* the field is a struct opt_texts */
};

/* Shell completion of an operand or a flag's value. */
enum operand_kind {
	OPERAND_NONE,
	OPERAND_FILE,
	OPERAND_DIRECTORY,
	OPERAND_WORD,
	OPERAND_CATEGORY, /* of `dstrain list` */
	OPERAND_KEY,	  /* of a recipe */
	OPERAND_ENTRY,	  /* of the category that the flag is named after */
};

/* A table of flags ends with a zeroed row. */
struct flag {
	struct opt opt;	     /* the key uses dashes; an OPT_BOOL takes no value */
	const char *metavar; /* "FILE" */
	char letter;	     /* 'H' for -H; 0: none */
	enum flag_repeat repeat;
	enum operand_kind completion; /* OPERAND_NONE: follows from the type */
	bool takes_command; /* when this switch is set, the operands are a command after "--" */
	const char
		*recipe_key; /* a FLAG_LIST flag is short for --set RECIPE_KEY=VALUE; may be NULL */
};

/* Rows of flag tables; `at` is the offset of the field. */
#define FLAG_MARKDOWN(at) .opt = { "markdown", OPT_BOOL, at, "no", "print a Markdown table" }
#define FLAG_JSON \
	.opt = { "json", OPT_BOOL, offsetof(struct flags, json), "no", "print results as JSON" }

#endif
