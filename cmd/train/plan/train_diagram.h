/* The diagram of a run's network and groups; see cmd/cli/diagram.h. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_TRAIN_DIAGRAM_H
#define DSTRAIN_CMD_TRAIN_PLAN_TRAIN_DIAGRAM_H

struct choice;
struct train;

/* `choice` is the decision of `--auto` in force, or NULL. */

/* Returns NULL if the run has only one host, or if dstrain only launches it. Caller frees. */
char *train_diagram(const struct train *train, const struct choice *choice);
enum diagram_part { DIAGRAM_NOTHING, DIAGRAM_GROUPS, DIAGRAM_ALL };
/* Stores the diagram for `dstrain status`, and logs a part of it. */
void train_diagram_show(const struct train *train, const struct choice *choice,
			enum diagram_part logged);

#endif
