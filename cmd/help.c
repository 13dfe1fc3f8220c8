/* Prints --help from the tables of commands and flags. */
#include "cmd/help.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/table.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

enum { NAME_WIDTH = 10 }; /* of the longest command name */

/* Wraps a paragraph at the terminal's width, as a table of one cell. */
static void print_paragraph(const char *text)
{
	struct table table = { .align = "l", .width = terminal_width(STDOUT_FILENO) };

	table_add(&table, "%s", text);
	output_table(&table);
	table_release(&table);
}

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

static void print_summary(const struct command *command)
{
	struct table table = { .align = "ll", .indent = 2, .width = terminal_width(STDOUT_FILENO) };

	table_add(&table, "%-*s", NAME_WIDTH, command->name);
	table_add(&table, "%s", command->summary);
	output_table(&table);
	table_release(&table);
}

void help_overview(void)
{
	print_paragraph("dstrain trains a model on this machine or on many hosts over SSH.");
	printf("\nUsage: dstrain COMMAND [FLAGS]\n");
	for (size_t i = 0; commands[i]; i++) {
		const char *heading = heading_before(commands[i]);

		if (heading)
			printf("\n%s:\n", heading);
		if (!commands[i]->hidden)
			print_summary(commands[i]);
	}
	printf("\n");
	print_paragraph("See `dstrain COMMAND --help`, `man dstrain` and `man dstrain-recipe`.");
}

void help_command(const struct command *command)
{
	struct table table = { .align = "lll",
			       .indent = 2,
			       .width = terminal_width(STDOUT_FILENO) };

	printf("Usage: dstrain %s%s%s [FLAGS]\n\n", command->name, command->operands[0] ? " " : "",
	       command->operands);
	print_paragraph(command->summary);
	if (command->details) {
		printf("\n");
		print_paragraph(command->details);
	}
	printf("\nFlags:\n");
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		table_add(&table, "%s%c", f->letter ? "-" : "", f->letter);
		table_add(&table, "--%s%s%s", f->opt.key, f->metavar ? " " : "",
			  f->metavar ? f->metavar : "");
		table_add(&table, "%s", f->opt.summary);
	}
	output_table(&table);
	table_release(&table);
}

void help_unknown(const char *word)
{
	const char **names = NULL;
	const char *near;
	size_t count = 0;

	for (size_t i = 0; commands[i]; i++) {
		if (commands[i]->hidden)
			continue;
		names = xrealloc(names, count + 1, sizeof(*names));
		names[count++] = commands[i]->name;
	}
	near = suggest(word, names, count);
	if (near)
		log_error("no command '%s'; did you mean '%s'?", word, near);
	else
		log_error("no command '%s'; see `dstrain --help`", word);
	free(names);
}
