/* Warnings about runs whose scores are not comparable because of their data. */
#include "cmd/sweep/comparison_inputs.h"

#include "cmd/report/subject.h"
#include "lib/base/error.h"
#include "lib/orchestrator/inputs.h"
#include "lib/system/log.h"

void comparison_warn_inputs(const struct subject *runs, size_t count)
{
	struct input_history first = { 0 };
	const char *first_label = NULL;

	for (size_t i = 0; i < count; i++) {
		struct input_history history = { 0 };
		const struct inputs *last;
		struct error why;

		if (input_history_read(&history, runs[i].run.dir, UINT64_MAX, &why) < 0)
			log_warn("%s", why.text);
		last = input_history_last(&history);
		if (!last)
			continue;
		if (input_history_overlaps(&history, last, &why))
			log_warn("%s: %s", runs[i].label, why.text);
		if (!first_label) {
			first = history;
			first_label = runs[i].label;
			continue;
		}
		if (inputs_differ(input_history_last(&first), last, "data", &why))
			log_warn("%s used other data than %s: %s", runs[i].label, first_label,
				 why.text);
		input_history_release(&history);
	}
	input_history_release(&first);
}
