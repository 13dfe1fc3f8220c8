/* Membership history of an elastic run: the hosts that trained from each step on. */
#ifndef DSTRAIN_CMD_TRAIN_ELASTIC_CHANGES_H
#define DSTRAIN_CMD_TRAIN_ELASTIC_CHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hosts;
struct json;

/* The ranks that train after `step` completed steps. */
struct change {
	uint64_t step;
	const struct hosts *hosts;
	const char *why; /* NULL: start of the run */
	double pause_s;	 /* time between the previous step and the restart; NAN: no previous step */
	uint64_t repeated; /* completed steps that were lost and must be repeated */
	bool of_command;   /* only the script knows which steps it repeats */
};

struct json *change_json(const struct change *change); /* a row of metrics.jsonl; caller frees */
/* Appends the changes that a run has recorded to an array. */
void changes_read(struct json *changes, const char *run_dir);
void changes_log(size_t ranks, uint64_t step); /* announces a further attempt */
/* Returns how many of a script's ranks were missing when it last trained. */
unsigned long long changes_dropped(const struct json *facts);
/* Prints the history in a run's status or result as a table, if the membership ever changed. */
void changes_print(const struct json *facts);

#endif
