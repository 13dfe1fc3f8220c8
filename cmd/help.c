/* Prints --help from the tables of commands and flags. */
#include "cmd/help.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/flags_read.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/system/log.h"
#include "lib/system/program.h"
#include "lib/system/terminal.h"

enum { NAME_WIDTH = 10 }; /* length of the longest command name */

/* Returns the heading of the group that begins with this command, or NULL. */
static const char *heading_before(const struct command *command)
{
	static const struct {
		const struct command *first;
		const char *heading;
	} groups[] = {
		{ &init_command, "Train" },
		{ &ps_command, "Monitor and control runs" },
		{ &report_command, "Use the results" },
		{ &hosts_command, "Manage hosts and networks" },
		{ &list_command, "Other commands" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
		if (groups[i].first == command)
			return groups[i].heading;
	return NULL;
}

void help_overview(void)
{
	output_paragraph(
		"dstrain reads a YAML recipe, starts workers over SSH, measures the links between "
		"them, and trains in groups that avoid the network's bottlenecks.");
	printf("Usage: dstrain COMMAND [FLAGS]\n");
	for (size_t i = 0; commands[i]; i++) {
		const char *heading = heading_before(commands[i]);

		if (heading)
			printf("\n%s:\n", heading);
		output_definition(2, NAME_WIDTH, commands[i]->name, commands[i]->summary);
	}
	printf("\n");
	output_paragraph(
		"To start: `dstrain init my.csv`, `dstrain run my.yaml [-H HOSTS] [--auto]`.");
	output_paragraph("For a PyTorch script: `dstrain run -H HOSTS --auto -- python train.py`.");
	output_paragraph("See `dstrain COMMAND --help`, `man dstrain` and `man dstrain-recipe`.");
}

static void help_details(const char *text)
{
	while (text && *text) {
		int length = (int)strcspn(text, "\n");

		printf("\n");
		output_paragraph("%.*s", length, text);
		text += length + (text[length] != '\0');
	}
}

static void help_subcommands(const struct help_item *items)
{
	struct table table = { .align = "ll", .indent = 2, .width = terminal_width(STDOUT_FILENO) };

	printf("\nSubcommands:\n");
	for (; items->usage; items++)
		table_add_pair(&table, items->usage, "%s", items->text);
	output_table(&table);
}

/* Length of the first line of `words`: all of it if that fits into `width`, otherwise up to the
 * last flag or redirection that leaves space for " \", or else up to the last blank that does. */
static size_t help_line_length(const char *words, size_t width)
{
	size_t length = strlen(words), blank = 0, flag = 0;

	if (length <= width)
		return length;
	for (size_t i = 1; i < length && (i + 2 <= width || !blank); i++) {
		if (words[i] != ' ')
			continue;
		blank = i;
		if (strchr("->", words[i + 1]))
			flag = i;
	}
	return flag ? flag : blank ? blank : length;
}

/* Wraps with backslashes, so that the example can be pasted into a shell. */
static void help_example(const char *words)
{
	static const char prefix[] = "  dstrain ";
	size_t indent = strlen(prefix), width = terminal_width(STDOUT_FILENO);

	printf("%s", prefix);
	for (;;) {
		size_t length = help_line_length(words, width > indent ? width - indent : 0);

		printf("%.*s", (int)length, words);
		if (!words[length])
			break;
		indent = 4;
		printf(" \\\n%*s", (int)indent, "");
		words += length + 1;
	}
	printf("\n");
}

static void help_examples(const struct help_item *items)
{
	printf("\nExamples:\n");
	for (; items->usage; items++) {
		if (items->text)
			printf("  # %s\n", items->text);
		help_example(items->usage);
	}
}

/* A default of zero means "not given"; the flag's summary describes the effect. */
static bool help_shows_default(const struct opt *opt)
{
	return opt->type != OPT_BOOL && opt->fallback[0] && strcmp(opt->fallback, "0") != 0 &&
	       strcmp(opt->fallback, "0s") != 0;
}

static void help_flags(const struct command *command)
{
	struct table table = { .align = "lll",
			       .indent = 2,
			       .width = terminal_width(STDOUT_FILENO) };

	printf("\nFlags:\n");
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		table_add(&table, "%s%c", f->letter ? "-" : "", f->letter);
		table_add(&table, "--%s%s%s", f->opt.key, f->metavar ? " " : "",
			  f->metavar ? f->metavar : "");
		if (help_shows_default(&f->opt))
			table_add(&table, "%s (default: %s)", f->opt.summary, f->opt.fallback);
		else
			table_add(&table, "%s", f->opt.summary);
	}
	output_table(&table);
}

void help_command(const struct command *command)
{
	printf("Usage: dstrain %s%s%s [FLAGS]\n", command->name, command->operands[0] ? " " : "",
	       command->operands);
	if (command->command_usage)
		printf("       dstrain %s %s\n", command->name, command->command_usage);
	printf("\n");
	output_paragraph("%s.", command->summary);
	help_details(command->details);
	if (command->subcommands)
		help_subcommands(command->subcommands);
	if (command->examples)
		help_examples(command->examples);
	help_flags(command);
	if (command->manual)
		printf("\nSee `man %s` for details.\n", command->manual);
}

void help_version(void)
{
	char id[DIGEST_HEX];

	program_build_id(id);
	printf("dstrain %s\nbuild %s\n", DSTRAIN_VERSION, id[0] ? id : "unknown");
}

void help_unknown(const char *word)
{
	SCOPED_FREE const char **names = NULL;
	struct error err;
	size_t count = 0;

	for (size_t i = 0; commands[i]; i++)
		ARRAY_APPEND(names, count, commands[i]->name);
	output_unknown("command", word, names, count, "dstrain --help", &err);
	log_error("%s", err.text);
}
