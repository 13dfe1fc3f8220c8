/* A recipe with its job and its problems. */
#include "cmd/recipe/loaded_job.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/output.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/job/job_read.h"

void job_load_problem(struct job_load *load, const char *key, const char *format, ...)
{
	va_list args;
	SCOPED_FREE char *text = NULL;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	problems_add(&load->problems, settings_find(&load->resolved, key)->value_location, "%s",
		     text);
}

void job_load_report(const struct job_load *load)
{
	output_lines(stderr, "%s", buf_text(&load->problems.text));
}

void job_load_release(struct job_load *load)
{
	free(load->path);
	free(load->outline);
	json_free(load->census);
	job_release(&load->unsettled);
	job_release(&load->job);
	settings_release(&load->given);
	settings_release(&load->resolved);
	problems_release(&load->problems);
	settings_release(&load->discarded);
	free(load->command);
	free(load->unsupported);
}
