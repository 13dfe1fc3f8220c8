/* Gives each attempt of a run its plan, through the run's planner (planner.h). */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PLAN_H
#define DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PLAN_H

#include <stdbool.h>

#include "cmd/train/plan/acquire.h"

struct error;
struct json;
struct links;
struct plan;
struct train;

/* Selects the planner of the job. These three call its hooks of the same names. */
int train_plan_open(struct train *train, struct error *err);
int train_plan_prepare(struct train *train, struct error *err);
int train_plan_restore(struct train *train, struct error *err);
/* Adds the plan of an attempt, and what further plans need; `text` is as in struct control_plan. */
void train_plan_hand_over(const struct train *train, const char *text, struct json *request);
/* Takes over the plan in such a request from another machine. */
int train_plan_adopt(struct train *train, const struct json *request, struct error *err);
/* Plans with the known links and applies the choice to the recipe. Logs failures and returns the
 * exit status. */
int train_plan_choose(struct train *train);
/* Returns the inputs of network_acquire, except the sessions and the report. */
struct acquire_env train_plan_env(struct train *train);
bool train_plan_reuse(struct train *train); /* network_reuse, for a dry run */
/* Like train_plan_choose, and records the links, the plan and the recipe in the run directory. */
int train_plan_make(struct train *train);
/* Chooses a pending plan for the model in load->outline, and records it with the final recipe. */
int train_plan_complete(struct train *train, struct error *err);
/* Discards the plan of an elastic run, and prepares a plan for its current hosts. */
int train_plan_renew(struct train *train, struct error *err);

/* Writes links.json to the run directory. */
int train_plan_write_links(const struct train *train, const struct links *links, struct error *err);
/* Writes an emulated network there, unless the plan has recorded the links. */
void train_plan_record_network(const struct train *train);

const struct plan *train_plan_chosen(const struct train *train); /* NULL: none */
/* Returns the plan if it predicts the step time of the run's strategy, otherwise NULL. */
const struct plan *train_plan_prediction(const struct train *train);
/* These two call the optional hooks of the same names. */
struct json *train_plan_decisions(const struct train *train, bool groups);
bool train_plan_is_plain(const struct train *train);
void train_plan_release(struct train *train); /* also the layout */

#endif
