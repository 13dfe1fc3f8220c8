/* Expands model.pretrained into the settings that describe the model and name its files. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_PRETRAINED_H
#define DSTRAIN_CMD_RECIPE_JOB_PRETRAINED_H

#include <stdbool.h>

struct job_load;
struct settings;

/* Finds or downloads the model, if the recipe names one, and adds to load->given. Returns -1 after
 * adding a problem. Removes HF_TOKEN from the environment, which workers may inherit. */
int job_pretrained_expand(struct job_load *load);
/* Removes the settings that job_pretrained_expand has added. */
void job_pretrained_collapse(struct settings *given);

#endif
