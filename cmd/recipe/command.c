/* The command that a job runs on each rank: finds it in the operands, names it and checks it. */
#define _DEFAULT_SOURCE /* realpath */
#include "cmd/recipe/command.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/loaded_job.h"
#include "cmd/recipe/recipe_file.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/system/file.h"

/* Zeroed: the command has no launcher. */
struct launcher {
	const char *name; /* borrowed from the command */
	bool supported;
	size_t script;		 /* index of the first word after its options; may be the end */
	unsigned long processes; /* 0: its options have no such number */
};

/* True if `word`, up to any '=', is in the list. Launchers accept both '-' and '_' in options. */
static bool is_one_of(const char *word, const char *const *list)
{
	size_t length = strcspn(word, "=");

	for (; *list; list++) {
		size_t i = 0;

		while (i < length && (word[i] == '_' ? '-' : word[i]) == (*list)[i])
			i++;
		if (i == length && !(*list)[i])
			return true;
	}
	return false;
}

/* True if the word names a Python or shell script. */
static bool launcher_is_script(const char *word)
{
	return path_has_suffix(word, ".py") || path_has_suffix(word, ".sh");
}

/* Reads the options that begin at word `at`. An unknown option is taken to have a value. */
static void read_options(struct launcher *launcher, char *const *words, size_t count, size_t at)
{
	static const char *const counts[] = {
		"--nproc", "--nproc-per-node", "--num-processes", "--num-gpus", "-np", "-n", NULL
	};
	static const char *const flags[] = { "-m",	   "--module",	   "--no-python",
					     "--run-path", "--standalone", "--use-env",
					     "--cpu",	   "--multi-gpu",  "--use-fsdp",
					     NULL };

	for (; at < count && words[at][0] == '-'; at++) {
		const char *option = words[at], *equals = strchr(option, '=');
		const char *value = equals ? equals + 1 : "";

		if (!equals && !is_one_of(option, flags) && at + 1 < count &&
		    words[at + 1][0] != '-' && !launcher_is_script(words[at + 1]))
			value = words[++at];
		if (is_one_of(option, counts) && sscanf(value, "%6lu", &launcher->processes) != 1)
			launcher->processes = 0;
	}
	launcher->script = at;
}

/* A supported launcher may follow other words, as in `python -m` or `uv run`. */
static struct launcher launcher_find(char *const *words, size_t count)
{
	static const char *const refused[] = { "deepspeed", "horovodrun", "mpiexec", "mpirun",
					       NULL };
	static const char *const supported[] = { "accelerate-launch",
						 "accelerate.commands.launch",
						 "torch.distributed.launch",
						 "torch.distributed.run",
						 "torchrun",
						 NULL };

	for (size_t i = 0; i < count && !launcher_is_script(words[i]); i++) {
		const char *name = path_base(words[i]);
		bool subcommand = strcmp(name, "accelerate") == 0 && i + 1 < count &&
				  strcmp(words[i + 1], "launch") == 0;
		struct launcher found = { name, subcommand || is_one_of(name, supported), 0, 0 };

		if (found.supported || (i == 0 && is_one_of(name, refused))) {
			read_options(&found, words, count, i + 1 + subcommand);
			return found;
		}
	}
	return (struct launcher){ 0 };
}

static bool is_executable(const char *path)
{
	struct stat about;

	return stat(path, &about) == 0 && S_ISREG(about.st_mode) && access(path, X_OK) == 0;
}

/* On some file systems, every file is executable. */
static bool is_program(const char *path)
{
	FILE *file = is_executable(path) ? fopen(path, "re") : NULL;
	char start[4] = "";
	size_t length = file ? fread(start, 1, sizeof(start), file) : 0;

	if (file)
		fclose(file);
	return length == sizeof(start) &&
	       (memcmp(start, "#!", 2) == 0 || memcmp(start, "\177ELF", 4) == 0);
}

static bool is_recipe(const char *word)
{
	SCOPED_FREE char *path = recipe_file_find(word);
	bool recipe = file_exists(path) && !is_program(path);

	if (launcher_is_script(word))
		return false;
	return recipe || word[0] == '-' || path_has_suffix(word, ".yaml") ||
	       path_has_suffix(word, ".yml");
}

size_t command_start(const struct flags *line)
{
	return line->plain_count > 0 || (line->operand_count == 1 && is_recipe(line->operands[0]));
}

void command_set(struct settings *recipe, const char *key, const char *const *words, size_t count,
		 struct location place)
{
	struct setting *command;

	settings_remove(recipe, key);
	command = settings_add(recipe, key, SETTING_LIST, place);
	for (size_t i = 0; i < count; i++)
		setting_add_value(command, words[i], strlen(words[i]));
}

/* Returns how many of the first words the command already ends with. */
static size_t repeated(const struct setting *command, const char *const *words, size_t count)
{
	for (size_t length = count < command->count ? count : command->count;; length--) {
		char *const *end = command->values + command->count - length;
		size_t same = 0;

		while (same < length && strcmp(end[same], words[same]) == 0)
			same++;
		if (same == length)
			return length;
	}
}

void command_change(struct job_load *load, const char *const *words, size_t count)
{
	struct location place = { .file = "dstrain: error" };
	const char *key = job_kinds[job_kind_of(&load->given)].command_key;
	struct setting *command = key ? settings_find(&load->given, key) : NULL;
	size_t assignments = 0;

	while (assignments < count && strchr(words[assignments], '=') &&
	       words[assignments][0] != '-')
		assignments++;
	if (!command)
		problems_add(&load->problems, place,
			     "unexpected argument '%s': the run has no command line", words[0]);
	else if (assignments < count && words[assignments][0] != '-')
		command_set(&load->given, key, words, count, place);
	else
		for (size_t i = repeated(command, words, count); i < count; i++)
			setting_add_value(command, words[i], strlen(words[i]));
}

static void add_words(struct buf *out, const struct opt_texts *command, size_t first)
{
	for (size_t i = first; i < command->count; i++) {
		buf_addf(out, "%s", out->length ? " " : "");
		shell_add_word(out, command->values[i]);
	}
}

/* Makes the directory of a launched command absolute, as a run may be resumed from another one. */
static void settle_directory(struct job_load *load)
{
	struct launch_params *launch = &load->job.launch;
	const char *key = job_kind(&load->job)->directory_key;
	struct setting *setting = settings_find(&load->resolved, key);
	SCOPED_FREE char *path = path_expand(launch->directory ? launch->directory : ".");
	SCOPED_FREE char *inside = path_join(path, "."); /* is an error below a file */

	free(launch->directory);
	launch->directory = realpath(inside, NULL);
	if (!launch->directory) {
		problems_add(&load->problems, setting->value_location, "%s: cannot open '%s': %s",
			     key, path, strerror(errno));
	} else {
		free(setting->values[0]);
		setting->values[0] = xstrdup(launch->directory);
	}
}

void command_resolve(struct job_load *load)
{
	struct buf text = { 0 };

	if (!job_has_command(&load->job))
		return;
	if (!load->command) {
		add_words(&text, &load->job.launch.command, 0);
		load->command = buf_take(&text);
	}
	settle_directory(load);
}

/* Returns the stem of the first script, or else the module after -m or the program. A launcher
 * and its options do not count. */
static char *name_of(const struct setting *command)
{
	size_t first = launcher_find(command->values, command->count).script % command->count;

	for (size_t i = first; i < command->count; i++) {
		const char *word = path_base(command->values[i]);

		if (launcher_is_script(word))
			return xstrndup(word, strlen(word) - strlen(".py"));
		if (strcmp(word, "-m") == 0 && i + 1 < command->count)
			return xstrdup(command->values[i + 1]);
	}
	return xstrdup(path_base(command->values[first]));
}

void command_name_run(struct settings *recipe)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				    "._-";
	const struct setting *command = settings_find(recipe, "model.command");
	SCOPED_FREE char *name = NULL;

	if (!command || command->count == 0 || settings_has(recipe, "name"))
		return;
	name = name_of(command);
	if (!strchr(".-", name[0]) && !name[strspn(name, plain)] && strlen(name) < 100)
		settings_set(recipe, "name", name, command->place);
}

void command_default_hosts(struct settings *recipe)
{
	const struct setting *command = settings_find(recipe, "model.command");
	struct launcher launcher = { 0 };

	if (command && !settings_has(recipe, "hosts"))
		launcher = launcher_find(command->values, command->count);
	if (launcher.supported && launcher.processes)
		settings_set(recipe, "hosts", units_format("local:%lu", launcher.processes).text,
			     command->place);
}

/* Adds the start of a command line with the job's recipe and settings, up to "--". */
static void add_flags(struct buf *out, const struct job_load *load, const struct job_flags *flags,
		      unsigned long processes)
{
	const struct setting *command = settings_find(&load->given, "model.command");

	buf_addf(out, "dstrain run");
	if (load->path && command->place.line == 0)
		buf_addf(out, " %s", shell_path(load->path).text);
	if (flags->hosts)
		buf_addf(out, " --hosts %s", shell_quote(flags->hosts).text);
	else if (flags->emulate)
		buf_addf(out, " --emulate %s", shell_quote(flags->emulate).text);
	else if (processes)
		buf_addf(out, " --hosts local:%lu", processes);
	if (flags->adapts)
		buf_addf(out, " --auto");
	for (size_t i = 0; i < flags->set.count; i++)
		buf_addf(out, " --set %s", shell_quote(flags->set.values[i]).text);
	buf_addf(out, " --");
}

/* Adds the words that run the launcher's script, which begins at word `at`. */
static void add_script(struct buf *out, const struct opt_texts *command, size_t at)
{
	if (at == command->count)
		buf_addf(out, " python3 SCRIPT");
	else if (strcmp(command->values[at - 1], "--module") == 0)
		buf_addf(out, " python3 -m");
	else if (path_has_suffix(command->values[at], ".py"))
		buf_addf(out, " python3");
	add_words(out, command, at);
}

/* Returns the text to put before a script that cannot be executed as it is named, or NULL. */
static const char *missing_prefix(const struct launch_params *launch)
{
	const char *word = launch->command.values[0];
	SCOPED_FREE char *path =
		word[0] == '/' ? xstrdup(word) : path_join(launch->directory, word);
	SCOPED_FREE char *in_path =
		strchr(word, '/') ? NULL : path_find_program(word, getenv("PATH"));

	if (in_path || !file_exists(path))
		return NULL;
	if (is_program(path))
		return strchr(word, '/') ? NULL : "./";
	if (path_has_suffix(word, ".py"))
		return "python3 ";
	return path_has_suffix(word, ".sh") ? "sh " : NULL;
}

void command_check(struct job_load *load, const struct job_flags *flags)
{
	const struct launch_params *launch = &load->job.launch;
	struct location place = settings_find(&load->given, "model.command")->value_location;
	struct launcher launcher = launcher_find(launch->command.values, launch->command.count);
	const char *prefix = launch->directory ? missing_prefix(launch) : NULL;
	SCOPED_BUF struct buf line = { 0 };

	if (launcher.name && !launcher.supported) {
		add_flags(&line, load, flags, launcher.processes);
		add_script(&line, &launch->command, launcher.script);
		problems_add(&load->problems, place,
			     "dstrain starts the ranks itself, so '%s' and its options do not "
			     "apply; use: %s",
			     launcher.name, buf_text(&line));
	} else if (prefix) {
		add_flags(&line, load, flags, 0);
		problems_add(&load->problems, place, "cannot execute '%s' directly; use: %s %s%s",
			     launch->command.values[0], buf_text(&line), prefix, load->command);
	}
}
