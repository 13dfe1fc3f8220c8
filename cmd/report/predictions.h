/* The predictions of a run's model on its test data, for the report. */
#ifndef DSTRAIN_CMD_REPORT_PREDICTIONS_H
#define DSTRAIN_CMD_REPORT_PREDICTIONS_H

struct json;
struct subject;

/* Returns the output of `dstrain eval --json`, or an object whose `missing` gives the reason why it
 * is not available. Returns NULL unless the run has ended with a built-in classifier or regression
 * model. May block for a minute. Caller frees. */
struct json *predictions_json(const struct subject *subject);

#endif
