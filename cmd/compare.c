/* dstrain compare: a table of runs, with the best one marked. */
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/report/subject.h"
#include "cmd/sweep/comparison.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"

struct compare_flags {
	struct flags common;
	char *sort;
	bool markdown;
};

static int compare(const struct flags *common)
{
	const struct compare_flags *flags = FLAGS_AS(common, struct compare_flags);
	SCOPED(opt_texts_release)
	struct opt_texts runs = subjects_expand(common->operands, common->operand_count);
	const struct comparison_format format = { flags->sort, flags->markdown,
						  .json = common->json };

	if (runs.count > COMPARISON_RUNS)
		return output_misuse("too many runs to compare: %zu; the limit is %d", runs.count,
				     COMPARISON_RUNS);
	return comparison_print((const char *const *)runs.values, runs.count, &format);
}

#define TO(field) offsetof(struct compare_flags, field)

static const struct flag compare_flag_table[] = {
	{ FLAG_SORT(TO(sort)) },
	{ FLAG_MARKDOWN(TO(markdown)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item compare_examples[] = {
	{ "compare runs/iris runs/iris-2", "Compare two runs" },
	{ "compare runs/iris-sweep --sort best", "Rank the runs of a sweep" },
	{ 0 },
};

const struct command compare_command = {
	.name = "compare",
	.operands = "RUN...",
	.least = 1,
	.most = COMPARISON_RUNS,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = compare_flag_table,
	.flags_size = sizeof(struct compare_flags),
	.summary = "Compare runs in a table and mark the best",
	.details = "Each RUN is a run directory, a run name from `dstrain ps`, or a directory of "
		   "runs such as a sweep. The table shows the recipe keys that differ and the "
		   "results of each run. * marks the best run; loss is the training loss, and sent "
		   "is the network traffic.",
	.examples = compare_examples,
	.manual = "dstrain-results",
	.run = compare,
};
