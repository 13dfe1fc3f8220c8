/* Parses the command line according to a command's table of flags. */
#include "cmd/cli/flags_read.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/suggest.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/system/terminal.h"

#define TO(field) offsetof(struct flags, field)

static const struct flag common[] = {
	{ { "quiet", OPT_BOOL, TO(quiet), "no", "print only errors and warnings" }, .letter = 'q' },
	{ { "verbose", OPT_BOOL, TO(verbose), "no", "print debug messages" }, .letter = 'v' },
	{ { "color", OPT_CHOICE, TO(color), "auto", "use colour: auto, always or never",
	    .choices = terminal_color_names },
	  "WHEN" },
	{ { "help", OPT_BOOL, TO(help), "no", "show this help" }, .letter = 'h' },
	{ { "version", OPT_BOOL, TO(version), "no", "show the version and build ID" } },
	{ { 0 } },
};

/* "dstrain: error: ...", as in the log. */
static const struct location place = { .file = "dstrain: error" };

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
	const struct flag *flag = previous ? previous + 1 : command->flags;

	if (flag && flag->opt.key)
		return flag;
	return flag == &common[ARRAY_SIZE(common) - 1] ? NULL : common;
}

static const struct flag *find_flag(const struct command *command, const char *key)
{
	for (const struct flag *f = NULL; (f = flags_next(command, f));)
		if (strcmp(f->opt.key, key) == 0)
			return f;
	return NULL;
}

static bool value_follows(const struct reading *r)
{
	return r->next < r->argc && r->argv[r->next][0] != '-';
}

static void *flags_field(struct flags *flags, const struct flag *flag)
{
	return (char *)flags + flag->opt.offset;
}

/* Returns the recipe key that a flag of other training tools stands for, or NULL. */
static const char *recipe_key_of(const char *name)
{
	static const char *const keys[][2] = {
		{ "epochs", "train.epochs" },
		{ "steps", "train.steps" },
		{ "batch", "train.batch" },
		{ "batch-size", "train.batch" },
		{ "lr", "train.optimizer.lr" },
		{ "learning-rate", "train.optimizer.lr" },
		{ "optimizer", "train.optimizer.name" },
		{ "device", "train.device" },
		{ "seed", "seed" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (suggest_same(name, keys[i][0]))
			return keys[i][1];
	return strchr(name, '.') ? name : NULL;
}

/* Reports "KEY" or "KEY=VALUE" if it was meant for --set, and skips a value after it. */
static bool suggest_set(struct reading *r, const char *text)
{
	SCOPED_FREE char *name = xstrndup(text, strcspn(text, "=")), *assignment = NULL;
	const char *key = recipe_key_of(name), *value = strchr(text, '=');

	if (!key || !find_flag(r->command, "set"))
		return false;
	if (value)
		value++;
	else if (value_follows(r))
		value = r->argv[r->next++];
	assignment = xasprintf("%s=%s", key, value ? value : "VALUE");
	problems_add(&r->problems, place, "unknown flag '--%s'; use --set %s", name,
		     shell_quote(assignment).text);
	return true;
}

/* Also skips the value of the flag that was meant, which would be an unexpected operand. */
static void report_unknown(struct reading *r, const char *name, bool has_value)
{
	SCOPED_FREE const char **names = NULL;
	const char *near;
	size_t count = 0;

	for (const struct flag *f = NULL; (f = flags_next(r->command, f));)
		ARRAY_APPEND(names, count, f->opt.key);
	near = suggest(name, names, count);
	if (near)
		problems_add(&r->problems, place, "unknown flag '--%s'; did you mean '--%s'?", name,
			     near);
	else
		problems_add(&r->problems, place, "unknown flag '--%s'", name);
	if (near && !has_value && value_follows(r) &&
	    find_flag(r->command, near)->opt.type != OPT_BOOL)
		r->next++;
}

/* `value` is the text after '=' or right after a letter; NULL if there is none. */
static void set_flag(struct reading *r, const struct flag *flag, const char *value)
{
	struct setting *entry;
	SCOPED_FREE char *key = NULL, *text = NULL;

	if (!value && flag->opt.type == OPT_BOOL)
		value = "yes";
	if (!value && r->next < r->argc)
		value = r->argv[r->next++];
	if (!value || !value[0]) {
		problems_add(&r->problems, place, "'--%s' needs a value (%s)", flag->opt.key,
			     flag->metavar ? flag->metavar : "yes or no");
		return;
	}
	if (flag->repeat == FLAG_LIST) {
		text = flag->recipe_key ? xasprintf("%s=%s", flag->recipe_key, value)
					: xstrdup(value);
		opt_texts_add(flags_field(r->flags, flag), text);
		return;
	}
	key = xasprintf("--%s", flag->opt.key);
	entry = flag->repeat == FLAG_JOINED ? settings_find(&r->given, key) : NULL;
	text = entry ? xasprintf("%s,%s", entry->values[0], value) : xstrdup(value);
	settings_remove(&r->given, key);
	entry = settings_add(&r->given, key, SETTING_SCALAR, place);
	setting_add_value(entry, text, strlen(text));
}

static void read_long(struct reading *r, const char *text)
{
	size_t length = strcspn(text, "=");
	SCOPED_FREE char *name = xstrndup(text, length);
	const struct flag *flag;

	for (char *c = name; (c = strchr(c, '_'));)
		*c = '-';
	flag = find_flag(r->command, name);
	if (flag)
		set_flag(r, flag, text[length] ? text + length + 1 : NULL);
	else if (!suggest_set(r, text))
		report_unknown(r, name, text[length] == '=');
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
			     "'--launch' needs a command line after '--': dstrain %s --launch "
			     "[FLAGS] -- %s",
			     r->command->name,
			     flags->operand_count ? flags->operands[0] : "COMMAND_LINE");
}

/* True if the operands look like a command that lacks the "--" before it. */
static bool lacks_separator(const struct reading *r)
{
	static const char *const programs[] = { "python*", "torchrun*", "accelerate*", NULL };
	const struct flags *flags = r->flags;

	if (!flags->plain_count || r->ended || (flags->operand_count == 1 && !r->problems.count) ||
	    strstr(flags->operands[0], ".yaml") || strstr(flags->operands[0], ".yml"))
		return false;
	if (path_matches(flags->operands[0], programs, 0))
		return true;
	for (size_t i = 0; i < flags->operand_count; i++)
		if (path_has_suffix(flags->operands[i], ".py") ||
		    path_has_suffix(flags->operands[i], ".sh"))
			return true;
	return false;
}

/* Replaces the problems, which are mostly the command's own flags. */
static void suggest_separator(struct reading *r)
{
	SCOPED_BUF struct buf line = { 0 };

	for (int i = 0; i < r->argc; i++) {
		buf_addf(&line, "%s ", r->argv[i] == r->flags->operands[0] ? " --" : "");
		shell_add_word(&line, r->argv[i]);
	}
	problems_release(&r->problems);
	problems_add(&r->problems, place, "a command line must follow '--'; use: dstrain %s%s",
		     r->command->name, buf_text(&line));
}

static void report_extra(struct reading *r)
{
	/* The flag that a second operand of these commands is usually meant for. */
	static const char *const meant[][2] = { { "eval", "--data" },
						{ "sample", "--prompt" },
						{ "plan", "--links" },
						{ "export", "--output" } };
	const char *extra = r->flags->operands[r->command->most];
	SCOPED_BUF struct buf hint = { 0 };

	if (settings_find(&r->given, "--hosts"))
		buf_addf(&hint, "; separate several hosts with commas");
	for (size_t i = 0; i < ARRAY_SIZE(meant); i++)
		if (strcmp(r->command->name, meant[i][0]) == 0 &&
		    !settings_find(&r->given, meant[i][1]))
			buf_addf(&hint, "; use %s %s", meant[i][1], shell_quote(extra).text);
	problems_add(&r->problems, place, "unexpected argument '%s'%s", extra, buf_text(&hint));
}

static void check_operands(struct reading *r)
{
	const struct flags *flags = r->flags;

	if (flags->help || flags->version)
		return;
	for (const struct flag *f = NULL; (f = flags_next(r->command, f));) {
		if (f->takes_command && *(bool *)flags_field(r->flags, f)) {
			check_launched(r);
			return;
		}
	}
	if (r->command->command_usage && lacks_separator(r)) {
		suggest_separator(r);
		return;
	}
	if (r->command->command_usage && flags->plain_count <= 1 &&
	    flags->operand_count > flags->plain_count)
		return;
	if (flags->operand_count < r->command->least)
		problems_add(&r->problems, place, "'dstrain %s' needs %s%s", r->command->name,
			     r->command->operands,
			     r->command->command_suffices ? ", or a command line after '--'" : "");
	if (flags->operand_count > r->command->most)
		report_extra(r);
}

struct flags *flags_read(const struct command *command, int argc, char **argv)
{
	struct flags *flags =
		xcalloc(1, command->flags_size ? command->flags_size : sizeof(*flags));
	struct reading r = { .command = command, .flags = flags, .argv = argv, .argc = argc };
	SCOPED(settings_release) struct settings resolved = { 0 };
	size_t count;

	read_words(&r);
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		struct opt rows[] = { f->opt, { 0 } };
		SCOPED_FREE char *key = xasprintf("--%s", f->opt.key);

		rows[0].key = key;
		if (f->repeat != FLAG_LIST)
			opt_read(rows, &r.given, "", flags, &resolved, &r.problems);
	}
	check_operands(&r);
	count = r.problems.count;
	if (count)
		output_lines(stderr, "%sdstrain: see `dstrain %s --help`\n",
			     buf_text(&r.problems.text), command->name);
	settings_release(&r.given);
	problems_release(&r.problems);
	if (count == 0)
		return flags;
	flags_free(flags, command);
	return NULL;
}

void flags_free(struct flags *flags, const struct command *command)
{
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		struct opt rows[] = { f->opt, { 0 } };

		if (f->repeat == FLAG_LIST)
			opt_texts_release(flags_field(flags, f));
		else
			opt_release(rows, flags);
	}
	free(flags->operands);
	free(flags);
}
