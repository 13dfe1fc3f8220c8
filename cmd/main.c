/* dstrain: the table of commands, and their dispatch. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/flags_read.h"
#include "cmd/commands.h"
#include "cmd/help.h"
#include "cmd/internal/commands.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

/* In the order of --help; cmd/help.c names the first command of each group. */
const struct command *const commands[] = {
	&init_command,	  &check_command,    &run_command,	  &resume_command,
	&sweep_command,	  &queue_command,    &ps_command,	  &status_command,
	&logs_command,	  &attach_command,   &resize_command,	  &stop_command,
	&report_command,  &compare_command,  &ckpt_command,	  &eval_command,
	&predict_command, &sample_command,   &export_command,	  &hosts_command,
	&probe_command,	  &plan_command,     &bench_command,	  &clean_command,
	&list_command,	  &simulate_command, &completion_command, NULL,
};

/* These are not in the overview or in completion. */
static const struct command *const internal_commands[] = {
	&worker_command, &orphan_command,   &adopt_command,    &agent_command,
	&follow_command, &watchdog_command, &selftest_command, &nccl_check_command,
};

static int main_run(const struct command *command, int argc, char **argv)
{
	struct flags *flags = flags_read(command, argc, argv);
	int status = EXIT_DONE;

	if (!flags)
		return EXIT_USAGE;
	if (!command->publishes) /* only the user may read the files of a run */
		file_keep_user_umask(umask(S_IRWXG | S_IRWXO));
	if (flags->help)
		help_command(command);
	else if (flags->version)
		help_version();
	else {
		log_level_set(flags->quiet ? LOG_WARN : flags->verbose ? LOG_DEBUG : LOG_INFO);
		status = command->run(flags);
	}
	flags_free(flags, command);
	return status;
}

static const struct command *main_find(const char *name)
{
	for (size_t i = 0; commands[i]; i++)
		if (strcmp(commands[i]->name, name) == 0)
			return commands[i];
	for (size_t i = 0; i < ARRAY_SIZE(internal_commands); i++)
		if (strcmp(internal_commands[i]->name, name) == 0)
			return internal_commands[i];
	return NULL;
}

static int dispatch(int argc, char **argv)
{
	const char *word = argv[1];
	const struct command *command;

	if (argc < 2) {
		help_overview();
		return EXIT_USAGE;
	}
	if (strcmp(word, "--version") == 0) {
		help_version();
		return EXIT_DONE;
	}
	if (strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0 || strcmp(word, "help") == 0) {
		command = argc > 2 ? main_find(argv[2]) : NULL;
		if (command)
			help_command(command);
		else
			help_overview();
		return EXIT_DONE;
	}
	command = main_find(word);
	if (command)
		return main_run(command, argc - 2, argv + 2);
	help_unknown(word);
	return EXIT_USAGE;
}

/* Opens /dev/null for a missing stdin, stdout or stderr, so that no other file gets its number. */
static void hold_streams(void)
{
	int fd;

	while ((fd = open("/dev/null", O_RDONLY)) >= 0 && fd <= STDERR_FILENO)
		;
	close(fd);
}

int main(int argc, char **argv)
{
	int status;

	limit_reservations();
	hold_streams();
	unsetenv("DSTRAIN_PROGRAM"); /* a queue server outlives the script that started it */
	terminal_protect();
	json_start();
	status = dispatch(argc, argv);

	if (terminal_end() < 0) {
		log_error("cannot write to standard output");
		return status == EXIT_DONE ? EXIT_FAILED : status;
	}
	return status;
}
