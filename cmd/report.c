/* dstrain report: one page with the course and the costs of runs. */
#define _DEFAULT_SOURCE /* realpath */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/report/page.h"
#include "cmd/report/serve.h"
#include "cmd/report/subject.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"

enum { RUNS = 64, MARK_WITHIN = 4096 };

struct report_flags {
	struct flags common;
	char *output;
	bool serve;
	size_t port; /* 0: any */
};

/* True if there is a file that is not a report. */
static bool is_foreign(const char *path)
{
	char start[MARK_WITHIN + 1] = "";
	FILE *file = fopen(path, "re");

	if (!file)
		return file_exists(path);
	start[fread(start, 1, MARK_WITHIN, file)] = '\0';
	fclose(file);
	return !strstr(start, PAGE_MARK);
}

/* "NAME.html" of one run, "report.html" of several, unless another file has that name. */
static char *free_name(const struct subject *subjects, size_t count)
{
	const char *name = count == 1 ? subjects[0].run.name : "report";
	char *path = xasprintf("%s.html", name);

	for (unsigned i = 2; is_foreign(path); i++) {
		free(path);
		path = xasprintf("%s-%u.html", name, i);
	}
	return path;
}

static int report_write(const struct report_flags *flags, const struct page *page)
{
	SCOPED_BUF struct buf html = { 0 };
	struct error err;
	SCOPED_FREE char *path = NULL;

	page_print(page, &html);
	if (flags->output && strcmp(flags->output, "-") == 0) {
		fwrite(html.data, 1, html.length, stdout);
		return EXIT_DONE;
	}
	path = flags->output ? xstrdup(flags->output) : free_name(page->subjects, page->count);
	if (file_save(path, html.data, html.length, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	printf("%s\n", path);
	return EXIT_DONE;
}

/* Returns the name of the only operand if it is a directory of runs, or else NULL. Caller frees. */
static char *directory_name(const struct flags *common, const char *first_run)
{
	SCOPED_FREE char *parent = path_parent(first_run), *path = realpath(parent, NULL);

	if (common->operand_count > 1 || !path || strcmp(common->operands[0], first_run) == 0)
		return NULL;
	return xstrdup(path_base(path));
}

static int report(const struct flags *common)
{
	const struct report_flags *flags = FLAGS_AS(common, struct report_flags);
	SCOPED(opt_texts_release)
	struct opt_texts runs = subjects_expand(common->operands, common->operand_count);
	size_t count = runs.count;
	SCOPED_FREE char *title = directory_name(common, runs.values[0]);
	struct page page = { .count = count, .title = title, .serves = flags->serve };
	struct error err;
	int status = EXIT_DONE;

	if (flags->serve ? flags->output != NULL : flags->port != 0)
		return output_misuse(flags->serve ? "--serve and --output cannot be used together"
						  : "--port requires --serve");
	if (count > RUNS)
		return output_misuse(
			"too many runs for one report (%zu, limit %d); specify fewer runs", count,
			RUNS);
	page.subjects = xcalloc(count, sizeof(*page.subjects));
	if (flags->serve)
		stop_install(false);
	if (subjects_open(page.subjects, (const char *const *)runs.values, count, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	else if (!flags->serve)
		status = report_write(flags, &page);
	else if (serve(&page, (uint16_t)flags->port, &err) < 0)
		status = output_failure(EXIT_FAILED, &err);
	subjects_free(page.subjects, count);
	return status;
}

#define TO(field) offsetof(struct report_flags, field)

static const struct flag report_flag_table[] = {
	{ { "output", OPT_TEXT, TO(output), "",
	    "output file, or - for standard output (default: NAME.html, or report.html for several "
	    "runs)" },
	  "FILE",
	  'o' },
	{ { "serve", OPT_BOOL, TO(serve), "no", "serve a live report on this machine" } },
	{ { "port", OPT_COUNT, TO(port), "0", "port for --serve (default: any free port)", .min = 0,
	    .max = 65535 },
	  "PORT" },
	{ { 0 } },
};

static const struct help_item report_examples[] = {
	{ "report runs/iris", "Write iris.html" },
	{ "report runs/iris runs/iris-2 -o both.html", "Compare two runs in one report" },
	{ "report runs/iris --serve", "Watch a run in the browser while it trains" },
	{ 0 },
};

const struct command report_command = {
	.name = "report",
	.operands = "RUN...",
	.least = 1,
	.most = RUNS,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = report_flag_table,
	.flags_size = sizeof(struct report_flags),
	.summary = "Write an HTML report with curves, timings and the network",
	.details =
		"Each RUN is a run directory, a run name from `dstrain ps`, or a directory of runs "
		"such as a sweep. The report is one self-contained HTML file. Several runs are "
		"drawn in the same charts, with a table of the differences between their recipes.",
	.examples = report_examples,
	.manual = "dstrain-results",
	.publishes = true,
	.run = report,
};
