/* Gives each attempt of a run its plan, through the run's planner (planner.h). */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PLAN_H
#define DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PLAN_H

#include <stdbool.h>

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
/* Measures the links if needed, chooses a plan, and writes links.json and plan.json to the run
 * directory. Logs failures and returns the exit status. */
int train_plan_make(struct train *train);
/* Chooses a pending plan for the model in load->outline, and records it with the final recipe. */
int train_plan_complete(struct train *train, struct error *err);
/* Like train_plan_make, for the current hosts of an elastic run. Measures the links only if a host
 * is new. Returns EXIT_LOST if a host is lost meanwhile. */
int train_plan_renew(struct train *train);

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
