/* The command line as a table: one row gives a flag's name, type, default, range and help text. */
#include "cmd/cli/flags.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "lib/system/terminal.h"

#define TO(field)     offsetof(struct flags, field)
#define LARGEST_BYTES 8589934592.0 /* 8 GiB */
#define SWITCH(key, field, summary)                     \
	{                                               \
		key, OPT_BOOL, TO(field), "no", summary \
	}

static const struct flag table[] = {
	{ FLAG_HOSTS,
	  { "hosts", OPT_TEXT, TO(hosts), "", "a hosts file, 'local:4' or 'a:4,b:4'" },
	  "WHERE",
	  'H' },
	{ FLAG_RANKS | FLAG_RESIZE | FLAG_SWEEP,
	  { "ranks", OPT_TEXT, TO(ranks), "",
	    "go on without lost hosts, with as many ranks as 2..8" },
	  "RANGE" },
	{ FLAG_RANKS,
	  { "patience", OPT_SECONDS, TO(patience_s), "0s",
	    "longest wait for hosts that do not answer; default: 20s, with --ranks 10m",
	    .max = 1e7 },
	  "TIME" },
	{ FLAG_RANKS,
	  { "orphans", OPT_SECONDS, TO(orphans_s), "0s",
	    "longest wait of workers whose orchestrator has died, for attach or resume",
	    .max = 1e7 },
	  "TIME" },
	{ FLAG_LAUNCH,
	  SWITCH("launch", launch,
		 "run the command after -- in each slot, with the environment of torchrun") },
	{ FLAG_SET,
	  { "set", OPT_TEXT, TO(set), "", "override a key of the recipe; repeatable" },
	  "KEY=VALUE" },
	{ FLAG_CHANGES, SWITCH("allow-changes", allow_changes,
			       "accept input files that have changed since the run started") },
	{ FLAG_EMULATE,
	  { "emulate", OPT_TEXT, TO(emulate), "",
	    "emulate a network on this machine: a topology, links.json or a table of rates" },
	  "FILE" },
	{ FLAG_RUN_DIR,
	  { "run-dir", OPT_TEXT, TO(run_dir), "", "directory of the run; default: runs/NAME" },
	  "DIR" },
	{ FLAG_RECIPE,
	  { "recipe", OPT_TEXT, TO(recipe), "", "the model's recipe, if no run directory has it" },
	  "FILE" },
	{ FLAG_SCRIPT,
	  { "recipe", OPT_TEXT, TO(recipe), "", "compare what this recipe's script needs" },
	  "FILE" },
	{ FLAG_DATA,
	  { "data", OPT_TEXT, TO(data), "", "test data; short for --set data.test=FILE" },
	  "FILE" },
	{ FLAG_SAMPLE,
	  { "prompt", OPT_TEXT, TO(prompt), "", "start of the text; default: a new line" },
	  "TEXT" },
	{ FLAG_SAMPLE,
	  { "tokens", OPT_COUNT, TO(tokens), "500", "words or characters to generate", .min = 0,
	    .max = 1e9 },
	  "COUNT" },
	{ FLAG_SAMPLE,
	  { "temperature", OPT_REAL, TO(temperature), "1",
	    "sampling temperature; 0: always the most probable token", .min = 0, .max = 100 },
	  "NUMBER" },
	{ FLAG_SAMPLE,
	  { "top-k", OPT_COUNT, TO(top_k), "0",
	    "sample from this many of the most probable tokens; 0: all", .min = 0, .max = 1e9 },
	  "COUNT" },
	{ FLAG_SAMPLE,
	  { "seed", OPT_COUNT, TO(seed), "0", "random seed", .min = 0, .max = 1e15 },
	  "COUNT" },
	{ FLAG_PREDICT,
	  SWITCH("probabilities", probabilities, "print the probability of every class") },
	{ FLAG_PREDICT, SWITCH("keep", keep, "print the columns of the samples, too") },
	{ FLAG_PREDICT, SWITCH("raw", raw, "do not escape CSV cells that look like formulas") },
	{ FLAG_PREDICT,
	  SWITCH("skip-bad", skip_bad, "print an empty answer for an invalid record, and go on") },
	{ FLAG_LINKS,
	  { "links", OPT_TEXT, TO(links), "",
	    "the network: links saved by dstrain probe, a topology, or a table of rates" },
	  "FILE" },
	{ FLAG_FANOUT,
	  { "fanout", OPT_COUNT, TO(fanout), "32", "hosts to process in parallel", .min = 1,
	    .max = 1024 },
	  "COUNT" },
	{ FLAG_SIZES,
	  { "begin", OPT_BYTES, TO(begin_bytes), "4K", "smallest size", .min = 4,
	    .max = LARGEST_BYTES },
	  "SIZE",
	  'b' },
	{ FLAG_SIZES,
	  { "end", OPT_BYTES, TO(end_bytes), "256M", "largest size", .min = 4,
	    .max = LARGEST_BYTES },
	  "SIZE",
	  'e' },
	{ FLAG_SIZES,
	  { "factor", OPT_COUNT, TO(factor), "2", "ratio of successive sizes", .min = 2,
	    .max = 1024 },
	  "COUNT",
	  'f' },
	{ FLAG_SIZES,
	  { "iters", OPT_COUNT, TO(iters), "0", "iterations of each size; default: 0.2 s of them",
	    .min = 0, .max = 100000 },
	  "COUNT",
	  'n' },
	{ FLAG_PLAN | FLAG_SIMULATE,
	  { "rtt", OPT_TEXT, TO(rtt), "",
	    "round-trip times in ms, if --links is a table of rates" },
	  "FILE" },
	{ FLAG_PLAN,
	  { "bytes", OPT_BYTES, TO(plan_bytes), "0",
	    "size of the parameters; default: those of the recipe, or 4MiB", .min = 0,
	    .max = 1e15 },
	  "SIZE" },
	{ FLAG_PLAN,
	  { "compute", OPT_SECONDS, TO(compute_s), "0s",
	    "compute time of a step; default: from the links file, or measured here", .min = 0,
	    .max = 86400 },
	  "TIME" },
	{ FLAG_PLAN,
	  { "period", OPT_COUNT, TO(period), "0",
	    "steps within which averages are exact; default: the recipe's, or 8", .max = 1024 },
	  "COUNT" },
	{ FLAG_PLAN,
	  { "search", OPT_SECONDS, TO(search_s), "1s",
	    "time limit of the search for better rank orders", .min = 0, .max = 86400 },
	  "TIME" },
	{ FLAG_REPORT,
	  { "output", OPT_TEXT, TO(output), "",
	    "write the page there; -: standard output; default: NAME.html" },
	  "FILE",
	  'o' },
	{ FLAG_EXPORT,
	  { "output", OPT_TEXT, TO(output), "", "file to write; default: model.onnx" },
	  "FILE",
	  'o' },
	{ FLAG_REPORT, SWITCH("serve", serve, "serve the page on this machine while runs go on") },
	{ FLAG_REPORT,
	  { "port", OPT_COUNT, TO(port), "0", "port of --serve; default: any that is free",
	    .min = 0, .max = 65535 },
	  "PORT" },
	{ FLAG_PROBE,
	  { "save", OPT_TEXT, TO(save), "",
	    "write the measured links there, see dstrain-links(5)" },
	  "FILE" },
	{ FLAG_PROBE,
	  { "against", OPT_TEXT, TO(against), "", "print changes since these links were saved" },
	  "FILE" },
	{ FLAG_PROBE,
	  { "seconds", OPT_SECONDS, TO(probe_s), "0s",
	    "approximate time limit; default: depends on hosts and links", .min = 0, .max = 86400 },
	  "TIME" },
	{ FLAG_PROBE,
	  { "bytes", OPT_BYTES, TO(probe_bytes), "0",
	    "approximate bytes to send; default: no limit" },
	  "SIZE" },
	{ FLAG_PROBE,
	  { "concurrent", OPT_COUNT, TO(concurrent), "0",
	    "limit of concurrent flows; default: none", .min = 0, .max = 1e6 },
	  "COUNT" },
	{ FLAG_PROBE, SWITCH("pairs-only", pairs_only,
			     "measure pairs only, not the segments that flows share") },
	{ FLAG_PROBE,
	  SWITCH("ssh-only", ssh_only, "measure nothing; check that all hosts can connect") },
	{ FLAG_DRY_RUN, SWITCH("dry-run", dry_run, "show what would be done, and do nothing") },
	{ FLAG_GRACE,
	  { "grace", OPT_SECONDS, TO(grace_s), "30s",
	    "time to save a checkpoint on a stop request, such as 90s or 2m", .min = 1,
	    .max = 86400 },
	  "TIME" },
	{ FLAG_DETACH,
	  SWITCH("detach", detach, "continue in the background once training has begun") },
	{ FLAG_NOTIFY,
	  { "notify", OPT_TEXT, TO(notify), "",
	    "run this command once the run has ended, however it did" },
	  "COMMAND" },
	{ FLAG_AFTER,
	  { "after", OPT_TEXT, TO(after), "",
	    "start once these jobs have succeeded, such as 3 or 3,5-7; repeatable" },
	  "JOBS" },
	{ FLAG_RETRIES,
	  { "retries", OPT_COUNT, TO(retries), "0", "restart a failed job up to this many times",
	    .min = 0, .max = 1e6 },
	  "COUNT" },
	{ FLAG_STOP,
	  { "grace", OPT_SECONDS, TO(stop_grace_s), "0s",
	    "time to save a checkpoint; default: the run's --grace" },
	  "TIME" },
	{ FLAG_STOP, SWITCH("now", now, "end at once, without a checkpoint") },
	{ FLAG_FOLLOW, SWITCH("follow", follow, "keep printing until the run ends"),
	  .letter = 'f' },
	{ FLAG_CLEAN, SWITCH("force", force, "also clean hosts with an active run, and end it") },
	{ FLAG_CLEAN, SWITCH("yes", yes, "do not ask for confirmation"), .letter = 'y' },
	{ FLAG_INIT,
	  { "label", OPT_TEXT, TO(label), "",
	    "column to predict: its name, or its number from 1; default: detected" },
	  "COLUMN" },
	{ FLAG_INIT,
	  { "output", OPT_TEXT, TO(recipe_out), "",
	    "file to write, or - for standard output; default: the data's name with .yaml" },
	  "FILE",
	  'o' },
	{ FLAG_INIT, SWITCH("force", force, "replace an existing file") },
	{ FLAG_SIMULATE,
	  { "policy", OPT_TEXT, TO(policy), "fifo,sjf,least",
	    "policies to compare, see dstrain list policy" },
	  "NAMES" },
	{ FLAG_SIMULATE,
	  { "elastic", OPT_REAL, TO(elastic), "1", "part of the jobs that can stretch", .min = 0,
	    .max = 1 },
	  "PART" },
	{ FLAG_SIMULATE,
	  { "stretch", OPT_TEXT, TO(stretch), "2",
	    "their slots, as a multiple of what they ask for: 2 or 0.5..4" },
	  "RANGE" },
	{ FLAG_SIMULATE,
	  { "lent", OPT_TEXT, TO(lent), "",
	    "hosts that others lend: 40, for some of them by the time of day, or 4@19:00-08:00" },
	  "HOSTS" },
	{ FLAG_SIMULATE,
	  { "roaming", OPT_REAL, TO(roaming), "1", "part of the jobs that may use lent hosts",
	    .min = 0, .max = 1 },
	  "PART" },
	{ FLAG_SIMULATE,
	  { "pause", OPT_SECONDS, TO(pause_s), "10s", "time that a job loses when its slots change",
	    .min = 0, .max = 86400 },
	  "TIME" },
	{ FLAG_SIMULATE,
	  { "compute", OPT_SECONDS, TO(job_s), "0s",
	    "with --links: compute time of a job's step in one slot", .min = 0, .max = 86400 },
	  "TIME" },
	{ FLAG_SIMULATE,
	  { "bytes", OPT_BYTES, TO(job_bytes), "4MiB", "with --links: size of a job's parameters",
	    .min = 1, .max = 1e15 },
	  "SIZE" },
	{ FLAG_SIMULATE,
	  { "seed", OPT_COUNT, TO(seed), "0", "random seed of the jobs that stretch or roam",
	    .min = 0, .max = 1e15 },
	  "COUNT" },
	{ FLAG_SIMULATE,
	  { "output", OPT_TEXT, TO(output), "", "write a page with curves there" },
	  "FILE",
	  'o' },
	{ FLAG_PRINT, SWITCH("print", print, "print the recipe with every default filled in") },
	{ FLAG_COMPARE,
	  { "sort", OPT_TEXT, TO(sort), "",
	    "sort by this column, such as best, time or lr; default: as given" },
	  "COLUMN" },
	{ FLAG_SWEEP,
	  SWITCH("parallel", parallel, "let the runs share the hosts, through `dstrain queue`") },
	{ FLAG_MARKDOWN, SWITCH("markdown", markdown, "print a Markdown table") },
	{ FLAG_JSON, SWITCH("json", json, "print results as JSON") },
	{ FLAG_ALWAYS, SWITCH("quiet", quiet, "print only errors and warnings"), .letter = 'q' },
	{ FLAG_ALWAYS, SWITCH("verbose", verbose, "print more messages"), .letter = 'v' },
	{ FLAG_ALWAYS,
	  { "color", OPT_CHOICE, TO(color), "auto", "colour: auto, always or never",
	    .choices = terminal_color_names },
	  "WHEN" },
	{ FLAG_ALWAYS, SWITCH("help", help, "show this text"), .letter = 'h' },
	{ FLAG_ALWAYS, SWITCH("version", version, "show the version") },
};

/* "dstrain: error: ...", as in the log. */
static const struct place place = { .file = "dstrain: error" };

struct reading {
	const struct command *command;
	struct flags *flags;
	char **argv;
	int argc, next;
	bool ended; /* by "--" */
	struct settings given;
	struct problems problems;
};

const struct flag *flags_next(const struct command *command, const struct flag *previous)
{
	const struct flag *flag = previous ? previous + 1 : table;

	for (; flag < table + ARRAY_SIZE(table); flag++)
		if ((flag->member & (command->flags | FLAG_ALWAYS)) != 0)
			return flag;
	return NULL;
}

/* Name of the flag in messages. Caller frees. */
static char *flags_name_of(const struct flag *flag)
{
	return xasprintf("--%s", flag->opt.key);
}

static void report_unknown(struct reading *r, const char *name)
{
	const char *names[ARRAY_SIZE(table)];
	const char *near;
	size_t count = 0;

	for (const struct flag *f = NULL; (f = flags_next(r->command, f));)
		names[count++] = f->opt.key;
	near = suggest(name, names, count);
	if (near)
		problems_add(&r->problems, place, "unknown flag '--%s'; did you mean '--%s'?", name,
			     near);
	else
		problems_add(&r->problems, place, "unknown flag '--%s'", name);
}

/* `value` is the text after '=' or right after a letter; NULL if there is none. */
static void set_flag(struct reading *r, const struct flag *flag, const char *value)
{
	struct setting *entry;
	char *key, *text;

	if (!value && flag->opt.type == OPT_BOOL)
		value = "yes";
	if (!value && r->next < r->argc)
		value = r->argv[r->next++];
	if (!value || !value[0]) {
		problems_add(&r->problems, place, "'--%s' needs a value (%s)", flag->opt.key,
			     flag->metavar ? flag->metavar : "yes or no");
		return;
	}
	if (flag->member == FLAG_SET) {
		r->flags->set =
			xrealloc(r->flags->set, r->flags->set_count + 1, sizeof(*r->flags->set));
		r->flags->set[r->flags->set_count++] = value;
		return;
	}
	key = flags_name_of(flag);
	entry = flag->member == FLAG_AFTER ? settings_find(&r->given, key) : NULL;
	text = entry ? xasprintf("%s,%s", entry->values[0], value) : xstrdup(value);
	settings_remove(&r->given, key);
	entry = settings_add(&r->given, key, SETTING_SCALAR, place);
	setting_add_value(entry, text, strlen(text));
	free(text);
	free(key);
}

static void read_long(struct reading *r, const char *text)
{
	size_t length = strcspn(text, "=");
	char *name = xstrndup(text, length);

	for (char *c = name; (c = strchr(c, '_'));)
		*c = '-';
	for (const struct flag *f = NULL; (f = flags_next(r->command, f));) {
		if (strcmp(f->opt.key, name) == 0) {
			set_flag(r, f, text[length] ? text + length + 1 : NULL);
			free(name);
			return;
		}
	}
	report_unknown(r, name);
	free(name);
}

static void read_letters(struct reading *r, const char *letters)
{
	while (*letters) {
		const struct flag *flag = NULL;
		char letter = *letters++;

		while ((flag = flags_next(r->command, flag)) && flag->letter != letter)
			;
		if (!flag) {
			problems_add(&r->problems, place, "unknown flag '-%c'", letter);
		} else if (flag->opt.type == OPT_BOOL) {
			set_flag(r, flag, NULL);
		} else {
			set_flag(r, flag, *letters ? letters : NULL);
			return;
		}
	}
}

static void read_words(struct reading *r)
{
	r->flags->operands = xcalloc((size_t)r->argc, sizeof(*r->flags->operands));
	while (r->next < r->argc) {
		const char *word = r->argv[r->next++];

		if (r->ended || word[0] != '-' || !word[1]) {
			r->flags->operands[r->flags->operand_count++] = word;
			r->flags->plain_count += !r->ended;
		} else if (strcmp(word, "--") == 0)
			r->ended = true;
		else if (word[1] == '-')
			read_long(r, word + 2);
		else
			read_letters(r, word + 1);
	}
}

/* Flags of a launched command must not be taken for ours. */
static void check_launched(struct reading *r)
{
	const struct flags *flags = r->flags;

	if (flags->plain_count || !flags->operand_count)
		problems_add(&r->problems, place,
			     "'--launch' needs a command after '--': dstrain %s --launch "
			     "[FLAGS] -- %s",
			     r->command->name,
			     flags->operand_count ? flags->operands[0] : "COMMAND");
}

static void check_operands(struct reading *r)
{
	const struct flags *flags = r->flags;

	if (flags->help || flags->version)
		return;
	if (flags->launch) {
		check_launched(r);
		return;
	}
	if (flags->operand_count < r->command->least)
		problems_add(&r->problems, place, "'dstrain %s' needs %s", r->command->name,
			     r->command->operands);
	if (flags->operand_count > r->command->most)
		problems_add(&r->problems, place, "unexpected '%s'",
			     flags->operands[r->command->most]);
}

int flags_read(struct flags *flags, const struct command *command, int argc, char **argv)
{
	struct reading r = { .command = command, .flags = flags, .argv = argv, .argc = argc };
	struct settings resolved = { 0 };
	size_t count;

	read_words(&r);
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		struct opt rows[] = { f->opt, { 0 } };
		char *key = flags_name_of(f);

		rows[0].key = key;
		if (f->member != FLAG_SET)
			opt_read(rows, &r.given, "", flags, &resolved, &r.problems);
		free(key);
	}
	check_operands(&r);
	count = r.problems.count;
	if (count)
		fprintf(stderr, "%sdstrain: see `dstrain %s --help`\n", buf_text(&r.problems.text),
			command->name);
	settings_release(&r.given);
	settings_release(&resolved);
	problems_release(&r.problems);
	return count ? -1 : 0;
}

void flags_release(struct flags *flags, const struct command *command)
{
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		struct opt rows[] = { f->opt, { 0 } };

		if (f->member != FLAG_SET)
			opt_release(rows, flags);
	}
	free(flags->set);
	free(flags->operands);
	*flags = (struct flags){ 0 };
}
