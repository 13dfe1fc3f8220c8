/* Places the replicas and stages of a run on its hosts; see cmd/planning/mesh_layout.h. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_TRAIN_LAYOUT_H
#define DSTRAIN_CMD_TRAIN_PLAN_TRAIN_LAYOUT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct hosts;
struct json;
struct settings;
struct train;

/* Plans with the known links, applies the result to the job, and removes the spare ranks from
 * train->hosts. Does nothing if the recipe asks for no layout. */
int train_layout_choose(struct train *train, struct error *err);
/* Applies the layout of a saved plan.json, if it was made for the same hosts and settings. */
bool train_layout_restore(struct train *train, const struct json *plan);
/* Like job_load_fits, whatever layout the job has at present. `train` is a struct train. */
int train_layout_allows(void *train, size_t ranks, struct error *err);
/* Fails unless some layout fits `hosts`, as far as their memory is known. */
int train_layout_fits(struct train *train, const struct hosts *hosts, struct error *err);
/* Returns the number of ranks that a rank plan is for: the replicas, if the run has a layout. */
int train_layout_world(const struct train *train);
/* Gives the rank plan one rank per replica: those of the stage that exchanges most slowly. */
void train_layout_replicas(struct train *train);
/* Writes the layout to the recipe that the workers receive. */
void train_layout_recipe(const struct train *train, struct settings *recipe);
char *train_layout_describe(const struct train *train); /* NULL: no layout; caller frees */

#endif
