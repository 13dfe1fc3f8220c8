/* dstrain list: prints the entries of the registries, and their options. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/table.h"
#include "lib/config/opt.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/job/job.h"

struct list_flags {
	struct flags common;
	bool markdown;
};

static const struct job_section *section_of(const struct registry *registry)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry == registry)
			return s;
	return NULL;
}

static void print_entries(const struct registry *registry)
{
	struct table table = { .align = "ll", .indent = 2, .width = terminal_width(STDOUT_FILENO) };

	for (size_t i = 0; registry->entries[i]; i++) {
		table_add(&table, "%s", registry->entries[i]->name);
		table_add(&table, "%s", registry->entries[i]->summary);
	}
	output_table(&table);
	table_release(&table);
}

static void print_overview(const struct style *style)
{
	for (size_t i = 0; job_registries[i]; i++) {
		printf("%s", i ? "\n" : "");
		terminal_print_styled(style->bold, job_registries[i]->category);
		printf("\n");
		print_entries(job_registries[i]);
	}
	printf("\nSee `dstrain list CATEGORY` for the options of each entry.\n");
}

/* Adds "[auto, ring, tree; default: auto]". */
static void add_values(struct table *table, const struct opt *row)
{
	struct buf type = { 0 }, text = { 0 };

	opt_describe(row, &type);
	for (const char *c = buf_text(&type); *c; c++)
		buf_add(&text, *c == '|' ? ", " : c, *c == '|' ? 2 : 1);
	if (!row->fallback)
		buf_addf(&text, "; required");
	else if (row->fallback[0])
		buf_addf(&text, "; default: %s", row->fallback);
	table_add(table, "[%s]", buf_text(&text));
	buf_release(&type);
	buf_release(&text);
}

static void print_options(const struct opt *options)
{
	struct table table = { .align = "ll", .indent = 4, .width = terminal_width(STDOUT_FILENO) };

	for (const struct opt *row = options; row && row->key; row++) {
		table_add(&table, "%s", row->key);
		table_add(&table, "%s", row->summary);
		table_add(&table, "%s", "");
		add_values(&table, row);
	}
	output_table(&table);
	table_release(&table);
}

/* Prints the name in bold, followed by the wrapped summary. */
static void print_heading(const struct entry *entry, const struct style *style)
{
	struct table table = { .align = "ll", .width = terminal_width(STDOUT_FILENO) };
	struct buf out = { 0 };

	table_add(&table, "%s", entry->name);
	table_add(&table, "%s", entry->summary);
	table_print(&table, &out);
	terminal_print_styled(style->bold, entry->name);
	fputs(buf_text(&out) + strlen(entry->name), stdout);
	buf_release(&out);
	table_release(&table);
}

static const char *manual_of(const struct registry *registry)
{
	static const struct {
		const char *category, *page;
	} pages[] = {
		{ "sync", "sync" },	 { "compress", "compress" }, { "transport", "sync" },
		{ "model", "models" },	 { "layer", "models" },	     { "loss", "models" },
		{ "optim", "training" }, { "schedule", "training" }, { "device", "training" },
		{ "data", "data" },	 { "policy", "network" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
		if (strcmp(pages[i].category, registry->category) == 0)
			return pages[i].page;
	return "recipe";
}

static void print_category(const struct registry *registry, const struct style *style)
{
	const struct job_section *section = section_of(registry);

	for (size_t i = 0; registry->entries[i]; i++) {
		const struct entry *entry = registry->entries[i];

		if (i && (entry->options || registry->entries[i - 1]->options))
			printf("\n");
		print_heading(entry, style);
		print_options(entry->options);
	}
	if (section && section->options) {
		printf("\nOptions for every %s:\n", registry->noun);
		print_options(section->options);
	}
	printf("\n");
	if (section)
		printf("In a recipe: `%s: {%s: %s}`\n", section->prefix, section->key,
		       registry->entries[0]->name);
	printf("See `man dstrain-%s` for details.\n", manual_of(registry));
}

static void print_markdown(const struct registry *registry)
{
	struct table table = { .align = "lll" };
	struct buf out = { 0 };

	table_add(&table, "Name");
	table_add(&table, "What it does");
	table_add(&table, "Options");
	for (size_t i = 0; registry->entries[i]; i++) {
		const struct entry *entry = registry->entries[i];
		struct buf options = { 0 };

		for (const struct opt *row = entry->options; row && row->key; row++)
			buf_addf(&options, "%s`%s`", options.length ? ", " : "", row->key);
		table_add(&table, "`%s`", entry->name);
		table_add(&table, "%s", entry->summary);
		table_add(&table, "%s", buf_text(&options));
		buf_release(&options);
	}
	table_print_markdown(&table, &out);
	fputs(buf_text(&out), stdout);
	buf_release(&out);
	table_release(&table);
}

static struct json *options_json(const struct opt *options)
{
	struct json *list = json_array_new();

	for (const struct opt *row = options; row && row->key; row++) {
		struct json *item = json_object_new();
		struct buf type = { 0 };

		opt_describe(row, &type);
		json_add_text(item, "key", row->key);
		json_add_text(item, "type", buf_text(&type));
		json_add_text(item, "default", row->fallback);
		json_add_text(item, "summary", row->summary);
		json_add(list, NULL, item);
		buf_release(&type);
	}
	return list;
}

static struct json *registry_json(const struct registry *registry)
{
	struct json *list = json_array_new();

	for (size_t i = 0; registry->entries[i]; i++) {
		struct json *item = json_object_new();

		json_add_text(item, "name", registry->entries[i]->name);
		json_add_text(item, "summary", registry->entries[i]->summary);
		json_add(item, "options", options_json(registry->entries[i]->options));
		json_add(list, NULL, item);
	}
	return list;
}

/* Prints one category, or all if `only` is NULL. */
static void list_print_json(const struct registry *only)
{
	struct json *result = json_object_new();

	for (size_t i = 0; job_registries[i]; i++)
		if (!only || only == job_registries[i])
			json_add(result, job_registries[i]->category,
				 registry_json(job_registries[i]));
	output_json(result);
	json_free(result);
}

/* Returns NULL after logging an unknown category. */
static const struct registry *find_category(const char *word)
{
	const char *names[32];
	const char *near;
	size_t count = 0;

	for (; job_registries[count] && count < ARRAY_SIZE(names); count++) {
		names[count] = job_registries[count]->category;
		if (strcmp(names[count], word) == 0)
			return job_registries[count];
	}
	for (size_t i = 0; i < count; i++) {
		if (registry_find(job_registries[i], word)) {
			log_error("'%s' is not a category; it is listed in `dstrain list %s`", word,
				  names[i]);
			return NULL;
		}
	}
	near = suggest(word, names, count);
	if (near)
		log_error("unknown category '%s'; did you mean '%s'?", word, near);
	else
		log_error("unknown category '%s'; see `dstrain list`", word);
	return NULL;
}

static int list(const struct flags *common)
{
	const struct list_flags *flags = FLAGS_AS(common, struct list_flags);
	struct style style = terminal_style(STDOUT_FILENO, flags->common.color);
	const struct registry *registry = NULL;

	if (flags->common.operand_count) {
		registry = find_category(flags->common.operands[0]);
		if (!registry)
			return EXIT_USAGE;
	}
	if (flags->markdown && !registry) {
		log_error("'--markdown' needs a category, such as `dstrain list sync --markdown`");
		return EXIT_USAGE;
	}
	if (flags->common.json)
		list_print_json(registry);
	else if (flags->markdown)
		print_markdown(registry);
	else if (registry)
		print_category(registry, &style);
	else
		print_overview(&style);
	return EXIT_DONE;
}

#define TO(field) offsetof(struct list_flags, field)

static const struct flag list_flag_table[] = {
	{ FLAG_MARKDOWN(TO(markdown)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item list_examples[] = {
	{ "list", "List everything that a recipe can use" },
	{ "list sync", "Show the sync strategies and their options" },
	{ 0 },
};

const struct command list_command = {
	.name = "list",
	.operands = "[CATEGORY]",
	.most = 1,
	.operand_kind = OPERAND_CATEGORY,
	.flags = list_flag_table,
	.flags_size = sizeof(struct list_flags),
	.summary = "List the strategies, compressors, models and other options",
	.details = "With a CATEGORY, also shows the options of each entry, with their ranges and "
		   "defaults.",
	.examples = list_examples,
	.manual = "dstrain",
	.run = list,
};
