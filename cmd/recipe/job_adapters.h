/* The LoRA settings that depend on the data and on the weights. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_ADAPTERS_H
#define DSTRAIN_CMD_RECIPE_JOB_ADAPTERS_H

struct dataset;
struct error;
struct job_load;
struct model;

/* For a new run, replaces model.lora.tokens: auto with the end tokens that the base has not
 * learned, and warns about those that will not be trained. Only the first call has an effect. */
void job_adapters_settle(struct job_load *load, const struct dataset *data);
/* Adds a problem unless model.init_from has exactly the model's adapters. */
void job_adapters_check_file(struct job_load *load, const struct model *model);

/* Fails if flags or another recipe change model.lora from that of the run in the directory `run`
 * (may be NULL). Warns if they change model.base. Replaces model.lora.tokens: auto with the run's
 * tokens. */
int job_load_check_adapters(struct job_load *load, const char *run, struct error *err);

#endif
