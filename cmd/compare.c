/* dstrain compare: a table of runs, with the best one marked. */
#include "cmd/commands.h"
#include "cmd/report/run_words.h"
#include "cmd/sweep/comparison.h"
#include "lib/system/log.h"

static int compare(const struct flags *flags)
{
	struct run_words runs = run_words_expand(flags->operands, flags->operand_count);
	int status = EXIT_USAGE;

	if (runs.count > COMPARISON_RUNS)
		log_error("%zu runs are more than the %d that a table compares", runs.count,
			  COMPARISON_RUNS);
	else
		status = comparison_print((const char *const *)runs.words, runs.count, flags);
	run_words_release(&runs);
	return status;
}

const struct command compare_command = {
	.name = "compare",
	.operands = "RUN...",
	.least = 1,
	.most = COMPARISON_RUNS,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = FLAG_JSON | FLAG_MARKDOWN | FLAG_COMPARE,
	.summary = "Print a table of runs, with the best one marked",
	.details = "Each RUN is a run directory, a name as `dstrain ps` shows it, or a directory "
		   "with runs in it, such as that of a sweep. The table has the differences "
		   "between their recipes, and their results.",
	.run = compare,
};
