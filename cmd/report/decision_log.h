/* The decisions of a run with `--auto`, with the step time that each achieved. */
#ifndef DSTRAIN_CMD_REPORT_DECISION_LOG_H
#define DSTRAIN_CMD_REPORT_DECISION_LOG_H

#include <stdbool.h>

struct json;

/* Zeroed is valid. */
struct decision_log {
	struct json *list;	      /* as in plan.json; NULL: none */
	struct decision_steps *steps; /* one for each element of `list` */
};

/* Reads the decisions from a run directory. If they have changed, returns true and forgets all
 * steps. */
bool decision_log_read(struct decision_log *log, const char *dir);
void decision_log_step(struct decision_log *log, const struct json *row); /* of metrics.jsonl */
/* Copies the name of the last decision's strategy. Returns false if there is none. */
enum { DECISION_NAME = 32 };
bool decision_log_strategy(const struct decision_log *log, char name[DECISION_NAME]);
/* Returns the last decisions, with step, summary, why, flags, step_s, measured_s and step_factor;
 * NULL if there are none. Caller frees. */
struct json *decision_log_json(const struct decision_log *log);
void decision_log_print(const struct decision_log *log); /* as a table, if there are any */
void decision_log_release(struct decision_log *log);

#endif
