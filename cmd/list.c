/* dstrain list: prints the entries of the registries, and their options. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/config/opt.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/job/job.h"

struct list_flags {
	struct flags common;
	bool markdown;
};

/* The manual page of each category, and its recommended entries, best first. */
static const struct category {
	const char *name, *page;
	const char *recommended[7];
} categories[] = {
	{ "sync", "sync", { "bsp", "auto", "ds_sync", "diloco", "adpsgd", "fedavg" } },
	{ "compress", "compress", { "none", "auto", "qsgd", "powersgd" } },
	{ "transport", "transport", { NULL } },
	{ "model", "models", { NULL } },
	{ "layer", "models", { NULL } },
	{ "loss", "models", { NULL } },
	{ "optim", "training", { "sgd", "adamw", "muon" } },
	{ "schedule", "training", { NULL } },
	{ "device", "training", { NULL } },
	{ "data", "data", { NULL } },
	{ "policy", "network", { "least" } },
	{ NULL, "recipe", { NULL } },
};

static const struct category *category_of(const struct registry *registry)
{
	const struct category *category = categories;

	while (category->name && strcmp(category->name, registry->category) != 0)
		category++;
	return category;
}

static bool is_recommended(const struct registry *registry, const struct entry *entry)
{
	for (const char *const *name = category_of(registry)->recommended; *name; name++)
		if (strcmp(*name, entry->name) == 0)
			return true;
	return false;
}

/* Returns entry i in the order of the listing, or NULL past the last one. */
static const struct entry *listed(const struct registry *registry, size_t i)
{
	for (const char *const *name = category_of(registry)->recommended; *name; name++)
		if (i-- == 0)
			return registry_find(registry, *name);
	for (const struct entry *const *at = registry->entries; *at; at++)
		if (!is_recommended(registry, *at) && i-- == 0)
			return *at;
	return NULL;
}

static void add_entry(struct table *table, const struct registry *registry,
		      const struct entry *entry)
{
	table_add(table, "%s", entry->name);
	table_add(table, "%s%s", entry->summary,
		  is_recommended(registry, entry) ? " (recommended)" : "");
}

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

	for (size_t i = 0; listed(registry, i); i++)
		add_entry(&table, registry, listed(registry, i));
	output_table(&table);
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
	SCOPED_BUF struct buf type = { 0 }, text = { 0 };

	opt_describe(row, &type);
	for (const char *c = buf_text(&type); *c; c++)
		buf_add(&text, *c == '|' ? ", " : c, *c == '|' ? 2 : 1);
	if (!row->fallback)
		buf_addf(&text, "; required");
	else if (row->fallback[0])
		buf_addf(&text, "; default: %s", row->fallback);
	table_add(table, "[%s]", buf_text(&text));
}

static void print_options(const struct opt *options)
{
	struct table table = { .align = "ll", .indent = 4, .width = terminal_width(STDOUT_FILENO) };

	for (const struct opt *row = options; row && row->key; row++) {
		table_add_pair(&table, row->key, "%s", row->summary);
		table_add(&table, "%s", "");
		add_values(&table, row);
	}
	output_table(&table);
}

/* Prints the name in bold, followed by the wrapped summary. */
static void print_heading(const struct registry *registry, const struct entry *entry,
			  const struct style *style)
{
	SCOPED(table_release)
	struct table table = { .align = "ll", .width = terminal_width(STDOUT_FILENO) };
	SCOPED_BUF struct buf out = { 0 };

	add_entry(&table, registry, entry);
	table_print(&table, &out);
	terminal_print_styled(style->bold, entry->name);
	fputs(buf_text(&out) + strlen(entry->name), stdout);
}

static void print_category(const struct registry *registry, const struct style *style)
{
	const struct job_section *section = section_of(registry);

	for (size_t i = 0; listed(registry, i); i++) {
		const struct entry *entry = listed(registry, i);

		if (i && (entry->options || listed(registry, i - 1)->options))
			printf("\n");
		print_heading(registry, entry, style);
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
	printf("See `man dstrain-%s` for details.\n", category_of(registry)->page);
}

static void print_markdown(const struct registry *registry)
{
	SCOPED(table_release) struct table table = { .align = "lll" };
	SCOPED_BUF struct buf out = { 0 };

	table_head(&table, (const char *const[]){ "Name", "What it does", "Options", NULL });
	for (size_t i = 0; listed(registry, i); i++) {
		const struct entry *entry = listed(registry, i);
		SCOPED_BUF struct buf options = { 0 };

		for (const struct opt *row = entry->options; row && row->key; row++)
			buf_addf(&options, "%s`%s`", options.length ? ", " : "", row->key);
		table_add(&table, "`%s`", entry->name);
		table_add(&table, "%s", entry->summary);
		table_add(&table, "%s", buf_text(&options));
	}
	table_print_markdown(&table, &out);
	fputs(buf_text(&out), stdout);
}

static struct json *options_json(const struct opt *options)
{
	struct json *list = json_array_new();

	for (const struct opt *row = options; row && row->key; row++) {
		struct json *item = json_add_object(list, NULL);
		SCOPED_BUF struct buf type = { 0 };

		opt_describe(row, &type);
		json_add_text(item, "key", row->key);
		json_add_text(item, "type", buf_text(&type));
		json_add_text(item, "default", row->fallback);
		json_add_text(item, "summary", row->summary);
	}
	return list;
}

static struct json *registry_json(const struct registry *registry)
{
	struct json *list = json_array_new();

	for (size_t i = 0; registry->entries[i]; i++) {
		struct json *item = json_add_object(list, NULL);

		json_add_text(item, "name", registry->entries[i]->name);
		json_add_text(item, "summary", registry->entries[i]->summary);
		json_add_bool(item, "recommended", is_recommended(registry, registry->entries[i]));
		json_add(item, "options", options_json(registry->entries[i]->options));
	}
	return list;
}

/* Prints one category, or all if `only` is NULL. */
static void list_print_json(const struct registry *only)
{
	SCOPED_JSON struct json *result = json_object_new();

	for (size_t i = 0; job_registries[i]; i++)
		if (!only || only == job_registries[i])
			json_add(result, job_registries[i]->category,
				 registry_json(job_registries[i]));
	output_json(result);
}

/* Returns NULL after logging an unknown category. */
static const struct registry *find_category(const char *word)
{
	const char *names[32];
	struct error err;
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
	output_unknown("category", word, names, count, "dstrain list", &err);
	log_error("%s", err.text);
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
