/* The files of a recipe that determine the trained model. */
#include "runtime/job/job_inputs.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/job/job.h"

struct input_list {
	struct job_input *items;
	size_t count;
};

static void list_row(void *arg, const char *prefix, const struct opt *row, void *params)
{
	struct input_list *list = arg;
	size_t count;
	char **paths = opt_files(row, params, &count);

	if (strcmp(prefix, "data") != 0 && strcmp(row->key, "init_from") != 0 &&
	    strcmp(row->key, "pretrained_weights") != 0)
		return;
	for (size_t i = 0; paths && i < count; i++) {
		struct job_input *input;

		list->items = xgrow(list->items, list->count, sizeof(*list->items));
		input = &list->items[list->count++];
		snprintf(input->key, sizeof(input->key), "%s.%s", prefix, row->key);
		input->path = paths[i];
	}
}

struct job_input *job_inputs_list(struct job *job, size_t *count)
{
	struct input_list list = { 0 };

	job_rows(job, list_row, &list);
	*count = list.count;
	return list.items;
}
