/* dstrain ckpt: lists the checkpoints of a run and verifies their files. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/checkpoint/manifest.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

enum { LOOKS = 20 };

/* A checkpoint on disk. */
struct checkpoint {
	struct collect_found found; /* owned by the list */
	struct manifest manifest;   /* empty where it could not be read */
	time_t written;		    /* 0: unknown */
	struct buf problems;	    /* a line each */
};

struct listing {
	struct collect_found *found;
	size_t found_count;
	struct checkpoint *entries; /* [count] */
	size_t count;
};

static void add_problem(struct checkpoint *checkpoint, const char *text)
{
	buf_addf(&checkpoint->problems, "%s%s", checkpoint->problems.length ? "\n" : "", text);
}

static void examine(struct checkpoint *checkpoint, bool quick)
{
	const struct manifest *manifest = &checkpoint->manifest;
	const char *dir = checkpoint->found.path;
	SCOPED_FREE char *path = path_join(dir, "manifest.json");
	struct error err;
	struct stat about;

	if (stat(path, &about) == 0 || stat(dir, &about) == 0)
		checkpoint->written = about.st_mtime;
	if (checkpoint->found.unfinished) {
		add_problem(checkpoint, "unfinished: still being written, or left by a killed run; "
					"it is removed when the next checkpoint is saved");
		return;
	}
	if (collect_parse(&checkpoint->manifest, &checkpoint->found, &err) < 0) {
		add_problem(checkpoint, err.text);
		return;
	}
	for (size_t i = 0; i < manifest->file_count; i++)
		if (manifest_check(dir, &manifest->files[i], quick, &err) < 0)
			add_problem(checkpoint, err.text);
}

/* Returns 1 if `path` is the directory of a single checkpoint, otherwise 0. */
static size_t find_single(const char *path, struct collect_found **found)
{
	const char *name = path_base(path);
	unsigned long long step;
	SCOPED(manifest_release) struct manifest about = { 0 };

	if (sscanf(name, "step-%llu", &step) != 1 && sscanf(name, ".step-%llu", &step) != 1) {
		if (!run_file_exists(path, "manifest.json"))
			return 0;
		/* This is a copy under another name. */
		step = manifest_parse(&about, path, IGNORE_ERROR) == 0 ? about.step : 0;
	}
	*found = xcalloc(1, sizeof(**found));
	**found = (struct collect_found){ .step = step,
					  .path = xstrdup(path),
					  .unfinished = name[0] == '.' };
	return 1;
}

static int ckpt_find(struct listing *listing, const char *path, struct error *err)
{
	SCOPED_FREE char *dir = path_join(path, RUNDIR_CHECKPOINTS);

	listing->found_count = find_single(path, &listing->found);
	if (!listing->found_count)
		listing->found = collect_list(dir, &listing->found_count);
	if (!listing->found_count && run_file_exists(path, RUNDIR_OUTPUTS))
		return error_set(
			err,
			"no checkpoints found in '%s'; the program's own are in '%s/" RUNDIR_OUTPUTS
			"'",
			dir, path);
	return listing->found_count
		       ? 0
		       : error_set(err, "no checkpoints found in '%s/checkpoints'", path);
}

static void checkpoint_release(struct checkpoint *checkpoint)
{
	manifest_release(&checkpoint->manifest);
	buf_release(&checkpoint->problems);
}

/* A live run removes old checkpoints meanwhile; those that are gone are skipped. */
static void examine_all(struct listing *listing, bool quick)
{
	listing->entries = xcalloc(listing->found_count, sizeof(*listing->entries));
	for (size_t i = 0; i < listing->found_count; i++) {
		struct checkpoint *entry = &listing->entries[listing->count];

		*entry = (struct checkpoint){ .found = listing->found[i] };
		examine(entry, quick);
		if (entry->problems.length && !file_exists(entry->found.path))
			checkpoint_release(entry);
		else
			listing->count++;
	}
}

static void listing_release(struct listing *listing)
{
	for (size_t i = 0; i < listing->count; i++)
		checkpoint_release(&listing->entries[i]);
	free(listing->entries);
	collect_found_free(listing->found, listing->found_count);
	*listing = (struct listing){ 0 };
}

/* The checkpoint that resume loads; NULL: none. */
static const struct checkpoint *newest_valid(const struct listing *listing)
{
	const struct checkpoint *newest = NULL;

	for (size_t i = 0; i < listing->count; i++)
		if (!listing->entries[i].problems.length)
			newest = &listing->entries[i];
	return newest;
}

/* Returns the best checkpoint according to the newest one; NULL: none was selected, or it is
 * invalid. */
static const struct checkpoint *best_valid(const struct listing *listing)
{
	const struct checkpoint *newest = newest_valid(listing);

	for (size_t i = 0; newest && newest->manifest.best.step && i < listing->count; i++)
		if (!listing->entries[i].problems.length &&
		    listing->entries[i].found.step == newest->manifest.best.step)
			return &listing->entries[i];
	return NULL;
}

static void print_list(const struct listing *listing)
{
	struct table table = { .align = "rlrrl" };
	const struct checkpoint *best = best_valid(listing);
	char figure[BEST_TEXT];

	table_head(&table,
		   (const char *const[]){ "step", "written", "size", "ranks", "valid", NULL });
	for (size_t i = 0; i < listing->count; i++) {
		const struct checkpoint *entry = &listing->entries[i];

		table_add(&table, "%llu", (unsigned long long)entry->found.step);
		table_add(&table, "%s", moment_show((double)entry->written).text);
		table_add(&table, "%s",
			  units_show_bytes((double)manifest_bytes(&entry->manifest)).text);
		table_add(&table, "%u", entry->manifest.world);
		if (entry == best)
			table_add(&table, "yes (best: %s)",
				  best_show(figure, &entry->manifest.best));
		else
			table_add(&table, "%s%.*s", entry->problems.length ? "no: " : "yes",
				  (int)strcspn(buf_text(&entry->problems), "\n"),
				  buf_text(&entry->problems));
	}
	output_table(&table);
}

static void print_verdicts(const struct listing *listing, const struct flags *flags)
{
	struct style style = terminal_style(STDOUT_FILENO, (enum terminal_color)flags->color);

	for (size_t i = 0; i < listing->count; i++) {
		const struct checkpoint *entry = &listing->entries[i];
		const char *problem = buf_text(&entry->problems);

		if (!entry->problems.length && !flags->quiet) {
			terminal_print_styled(style.green, "ok");
			printf("      %s: %zu files, %s\n", path_base(entry->found.path),
			       entry->manifest.file_count,
			       units_show_bytes((double)manifest_bytes(&entry->manifest)).text);
		}
		for (; *problem; problem += strspn(problem, "\n")) {
			int length = (int)strcspn(problem, "\n");

			terminal_print_styled(entry->found.unfinished ? style.yellow : style.red,
					      entry->found.unfinished ? "warning" : "problem");
			printf(" %s: %.*s\n", path_base(entry->found.path), length, problem);
			problem += length;
		}
	}
}

static struct json *checkpoint_json(const struct checkpoint *entry)
{
	struct json *json = json_object_new();
	char text[64];
	struct tm utc;

	json_add_count(json, "step", entry->found.step);
	json_add_text(json, "path", entry->found.path);
	gmtime_r(&entry->written, &utc);
	strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &utc);
	json_add_text(json, "written", entry->written ? text : NULL);
	json_add_count(json, "bytes", manifest_bytes(&entry->manifest));
	json_add_count(json, "world", entry->manifest.world);
	json_add_bool(json, "finished", !entry->found.unfinished);
	json_add_bool(json, "valid", !entry->problems.length);
	json_add(json, "problems", output_lines_json(buf_text(&entry->problems)));
	return json;
}

static void ckpt_print_json(const struct listing *listing)
{
	const struct checkpoint *newest = newest_valid(listing), *best = best_valid(listing);
	struct json *json = json_object_new(), *list = json_add_array(json, "checkpoints");

	for (size_t i = 0; i < listing->count; i++)
		json_add(list, NULL, checkpoint_json(&listing->entries[i]));
	json_add_text(json, "newest_valid", newest ? newest->found.path : NULL);
	if (best)
		json_add_text(json, "best", best->found.path);
	output_json(json);
	json_free(json);
}

/* Returns the exit status. An unfinished checkpoint is not a failure: no run relies on it yet. */
static int report_validity(const struct listing *listing, const char *path)
{
	const struct checkpoint *newest = newest_valid(listing);
	/* The script of a command loads its own checkpoints. */
	bool of_command = run_file_exists(path, RUNDIR_STARTS);
	size_t invalid = 0;

	for (size_t i = 0; i < listing->count; i++)
		invalid += listing->entries[i].problems.length &&
			   !listing->entries[i].found.unfinished;
	if (!newest)
		log_error("no valid checkpoint in '%s'", path);
	else if (invalid && of_command)
		log_error("%zu checkpoint%s invalid; the latest valid one is %s", invalid,
			  invalid == 1 ? " is" : "s are", newest->found.path);
	else if (invalid)
		log_error("%zu checkpoint%s invalid; `dstrain resume` will load the latest valid "
			  "one: %s",
			  invalid, invalid == 1 ? " is" : "s are", newest->found.path);
	else if (listing->count > 1 && !of_command)
		log_info("`dstrain resume` will load the latest checkpoint: %s",
			 newest->found.path);
	return invalid || !newest ? EXIT_FAILED : EXIT_DONE;
}

/* Repeats the search if a live run has meanwhile removed all checkpoints that it found. */
static int find_and_examine(struct listing *listing, const char *dir, bool quick, struct error *err)
{
	for (int i = 0; i < LOOKS; i++) {
		listing_release(listing);
		if (ckpt_find(listing, dir, err) < 0)
			return -1;
		examine_all(listing, quick);
		if (listing->count == listing->found_count || newest_valid(listing))
			break;
	}
	return 0;
}

/* Directory of the run or checkpoint that `word` names, as a path or a run's name; caller frees. */
static char *dir_of(const char *word, struct error *err)
{
	size_t length = strlen(word);

	if (!folder_is(word))
		return run_path(word, err);
	while (length > 1 && word[length - 1] == '/')
		length--;
	return xstrndup(word, length);
}

static int ckpt_show(const char *dir, const struct flags *flags, bool verify)
{
	SCOPED(listing_release) struct listing listing = { 0 };
	struct error err;

	if (find_and_examine(&listing, dir, !verify, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (flags->json)
		ckpt_print_json(&listing);
	else if (verify)
		print_verdicts(&listing, flags);
	else
		print_list(&listing);
	return verify ? report_validity(&listing, dir) : EXIT_DONE;
}

static const char *const words[] = { "list", "verify", NULL };

static int ckpt(const struct flags *flags)
{
	const char *word = flags->operands[0];
	bool verify = strcmp(word, "verify") == 0;
	struct error err;
	SCOPED_FREE char *dir = NULL;

	if (!verify && strcmp(word, "list") != 0)
		return output_misuse("unknown ckpt subcommand '%s'; use list or verify", word);
	dir = dir_of(flags->operands[1], &err);
	return dir ? ckpt_show(dir, flags, verify) : output_failure(EXIT_USAGE, &err);
}

static const struct help_item ckpt_examples[] = {
	{ "ckpt list runs/iris", "List the checkpoints" },
	{ "ckpt verify runs/iris", "Check them for corruption" },
	{ 0 },
};

static const struct help_item ckpt_subcommands[] = {
	{ "list RUN", "list the checkpoints and check their file sizes" },
	{ "verify RUN", "also check the SHA-256 of every file" },
	{ 0 },
};

const struct command ckpt_command = {
	.name = "ckpt",
	.operands = "list|verify RUN",
	.least = 2,
	.most = 2,
	.operand_kind = OPERAND_WORD,
	.words = words,
	.flags = (const struct flag[]){ { FLAG_JSON }, { { 0 } } },
	.summary = "List or verify the checkpoints of a run",
	.details = "RUN is a run directory, a run name from `dstrain ps`, or a single checkpoint "
		   "directory. verify exits with status 1 if any checkpoint is invalid or none is "
		   "valid.",
	.subcommands = ckpt_subcommands,
	.examples = ckpt_examples,
	.manual = "dstrain-control",
	.run = ckpt,
};
