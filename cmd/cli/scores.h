/* Prints the scores of a model. `scores` has the members that eval_metrics_add writes; NULL: none.
 */
#ifndef DSTRAIN_CMD_CLI_SCORES_H
#define DSTRAIN_CMD_CLI_SCORES_H

struct json;
struct table;

/* Adds a label and a value for each of loss, perplexity, accuracy, ROC AUC, R2, RMSE and the
 * baseline that is known. Labels start with the name of the split, except on test data, where
 * `test_loss` is the label of the loss. `initial` has the scores before training. */
void scores_add_rows(struct table *table, const struct json *scores, const struct json *initial,
		     const char *test_loss);
/* Returns a warning if the model of a run's result has a higher loss than before training, or else
 * NULL. The caller frees it. */
char *scores_loss_rise(const struct json *result);
/* Warns if the model is not significantly better than the baseline. Given the `result` of its
 * run, which may be NULL, suggests a remedy for a classifier. */
void scores_warn(const struct json *scores, const struct json *result);

/* `counts` is the member "unmatched" or "dropped" of a census or result, or NULL. Returns a text
 * such as "9 rows on a, 1 on b", which the caller frees, or NULL if all counts are 0. */
char *left_out_describe(const struct json *counts);

#endif
