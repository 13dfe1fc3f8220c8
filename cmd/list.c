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
#include "runtime/compress/core/compress.h"
#include "runtime/job/job.h"
#include "runtime/sync/registry.h"

enum { NAME_WIDTH = 12 }; /* a longer name shifts its own line only */

struct list_flags {
	struct flags common;
	bool markdown, options;
};

/* The recommended entries, best first, and the situations that they suit. */
static const struct recommendation {
	const char *category, *name, *use;
} recommendations[] = {
	{ "sync", "bsp", "exact allreduce in every step, for fast networks" },
	{ "sync", "ds_sync", "DS-Sync: groups that avoid a slow link between racks" },
	{ "sync", "diloco", "DiLoCo: rare averages, for long runs on very slow links" },
	{ "sync", "adpsgd", "AD-PSGD: asynchronous pairs, a first choice for stragglers" },
	{ "sync", "dsgd_aau", "DSGD-AAU: gossip among ready ranks, for changing stragglers" },
	{ "sync", "fedavg", "FedAvg: federated learning, for hosts with their own data" },
	{ "compress", "none", "exact float32, for fast networks" },
	{ "compress", "qsgd", "QSGD: 2 to 8 bits per value, a safe first choice" },
	{ "compress", "powersgd", "PowerSGD: strong compression of large weight matrices" },
	{ "compress", "dq_sgd", "DQ-SGD: a bit width that adapts during training" },
	{ "compress", "cat", "CAT: top-k that adapts to the cost of a message" },
	{ "optim", "sgd", "stochastic gradient descent with optional momentum" },
	{ "optim", "adamw", "Adam with decoupled weight decay" },
	{ "optim", "muon", "orthogonalised momentum, for hidden weight matrices" },
	{ "policy", "least", "least attained service first, for jobs of unknown length" },
	{ "policy", "aryl", "Aryl: borrowed hosts and elastic jobs, if lengths are known" },
};

static const char *manual_page(const struct registry *registry)
{
	static const char *const pages[][2] = {
		{ "sync", "sync" },	 { "compress", "compress" }, { "transport", "transport" },
		{ "model", "models" },	 { "layer", "models" },	     { "loss", "models" },
		{ "optim", "training" }, { "schedule", "training" }, { "device", "training" },
		{ "data", "data" },	 { "policy", "network" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
		if (strcmp(pages[i][0], registry->category) == 0)
			return pages[i][1];
	return "recipe";
}

/* Returns NULL if the entry is not recommended. */
static const char *recommended_use(const struct registry *registry, const struct entry *entry)
{
	for (size_t i = 0; i < ARRAY_SIZE(recommendations); i++)
		if (strcmp(recommendations[i].category, registry->category) == 0 &&
		    strcmp(recommendations[i].name, entry->name) == 0)
			return recommendations[i].use;
	return NULL;
}

/* Returns entry i in the order of the listing, or NULL past the last one. */
static const struct entry *listed(const struct registry *registry, size_t i)
{
	for (size_t k = 0; k < ARRAY_SIZE(recommendations); k++) {
		const struct recommendation *row = &recommendations[k];
		const struct entry *entry = registry_find(registry, row->name);

		if (entry && strcmp(row->category, registry->category) == 0 && i-- == 0)
			return entry;
	}
	for (const struct entry *const *at = registry->entries; *at; at++)
		if (!recommended_use(registry, *at) && i-- == 0)
			return *at;
	return NULL;
}

static void add_entry(struct table *table, const struct registry *registry,
		      const struct entry *entry)
{
	table_add(table, "%s", entry->name);
	table_add(table, "%s%s", entry->summary,
		  recommended_use(registry, entry) ? " (recommended)" : "");
}

static const struct job_section *section_of(const struct registry *registry)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry && strcmp(s->registry->category, registry->category) == 0)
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

/* Prints one line per entry, and cuts a summary that does not fit after a word. */
static void print_brief(const struct registry *registry)
{
	size_t width = terminal_width(STDOUT_FILENO);
	const struct entry *entry;

	for (size_t i = 0; (entry = listed(registry, i)); i++) {
		const char *use = recommended_use(registry, entry);
		SCOPED_FREE char *line = xasprintf("%c %-*s  %s", use ? '*' : ' ', NAME_WIDTH,
						   entry->name, use ? use : entry->summary);
		const char *end = strlen(line) > width ? " ..." : "";
		char *blank;

		while (strlen(line) + strlen(end) > width && (blank = strrchr(line + 2, ' ')))
			*blank = '\0';
		printf("%s%s\n", line, end);
	}
}

/* Prints one category, or all if `only` is NULL. */
static void print_overview(const struct registry *only, bool brief, const struct style *style)
{
	for (size_t i = 0; job_registries[i]; i++) {
		if (only && only != job_registries[i])
			continue;
		terminal_print_styled(style->bold, job_registries[i]->category);
		printf("\n");
		if (brief)
			print_brief(job_registries[i]);
		else
			print_entries(job_registries[i]);
		printf("\n");
	}
	if (!brief) {
		printf("See `dstrain list CATEGORY` for the options of each entry.\n");
		return;
	}
	if (!only || recommended_use(only, listed(only, 0)))
		printf("* recommended\n");
	if (!only || only == &sync_strategies || only == &compressors)
		output_paragraph(
			"Select with --sync NAME and --compress NAME, or let --auto choose both.");
	output_paragraph("See `dstrain list %s NAME` for the options of an entry.",
			 only ? only->category : "CATEGORY");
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
	printf("See `man dstrain-%s` for details.\n", manual_page(registry));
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
		json_add_bool(item, "recommended",
			      recommended_use(registry, registry->entries[i]) != NULL);
		json_add(item, "options", options_json(registry->entries[i]->options));
	}
	return list;
}

/* Prints one category, or all if `only` is NULL. */
static void list_print_json(const struct registry *only)
{
	SCOPED_JSON struct json *result = json_object_new();

	if (only)
		json_add(result, only->category, registry_json(only));
	for (size_t i = 0; !only && job_registries[i]; i++)
		json_add(result, job_registries[i]->category, registry_json(job_registries[i]));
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
		const struct entry *entry = registry_find(job_registries[i], word);

		if (entry) {
			log_error("'%s' is not a category; use `dstrain list %s %s`", word,
				  names[i], entry->name);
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
	const struct entry *selected[] = { NULL, NULL };
	struct registry single;
	bool brief = isatty(STDOUT_FILENO) && !flags->options && common->operand_count < 2;

	if (flags->common.operand_count) {
		registry = find_category(flags->common.operands[0]);
		if (!registry)
			return EXIT_USAGE;
	}
	if (registry && common->operand_count == 2) {
		selected[0] = registry_find(registry, common->operands[1]);
		if (!selected[0])
			return output_misuse("unknown %s '%s'; see `dstrain list %s`",
					     registry->noun, common->operands[1],
					     registry->category);
		single = (struct registry){ registry->category, registry->noun, selected };
		registry = &single;
	}
	if ((flags->markdown || flags->options) && !registry) {
		const char *flag = flags->markdown ? "--markdown" : "--options";

		return output_misuse("'%s' needs a category, such as `dstrain list sync %s`", flag,
				     flag);
	}
	if (flags->common.json)
		list_print_json(registry);
	else if (flags->markdown)
		print_markdown(registry);
	else if (registry && !brief)
		print_category(registry, &style);
	else
		print_overview(registry, brief, &style);
	return EXIT_DONE;
}

#define TO(field) offsetof(struct list_flags, field)

static const struct flag list_flag_table[] = {
	{ { "options", OPT_BOOL, TO(options), "no",
	    "show the options of every entry of CATEGORY" } },
	{ FLAG_MARKDOWN(TO(markdown)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item list_examples[] = {
	{ "list", "List everything that a recipe can use" },
	{ "list sync", "List the sync strategies" },
	{ "list sync ds_sync", "Show the options of one strategy" },
	{ 0 },
};

const struct command list_command = {
	.name = "list",
	.operands = "[CATEGORY [NAME]]",
	.most = 2,
	.operand_kind = OPERAND_CATEGORY,
	.flags = list_flag_table,
	.flags_size = sizeof(struct list_flags),
	.summary = "List the strategies, compression schemes, models and more",
	.details = "Prints one line per entry, with the recommended ones first. With a NAME or "
		   "--options, shows the options with their ranges and defaults. Redirected output "
		   "of a CATEGORY always includes them.",
	.examples = list_examples,
	.manual = "dstrain",
	.run = list,
};
