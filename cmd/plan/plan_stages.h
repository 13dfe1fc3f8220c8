/* `dstrain plan` for a recipe with the section `parallel`. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_STAGES_H
#define DSTRAIN_CMD_PLAN_PLAN_STAGES_H

#include <stdbool.h>
#include <stddef.h>

struct job_load;
struct plan_env;

/* Plans and prints the layout for the ranks and links of `env`, and returns the exit status. If the
 * links have no speeds, it times this machine as a host of `ranks_here` ranks. */
int plan_stages(struct job_load *load, const struct plan_env *env, size_t ranks_here, bool as_json);

#endif
