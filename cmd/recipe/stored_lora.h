/* Compares the LoRA settings of a job with those of a stored run. */
#ifndef DSTRAIN_CMD_RECIPE_STORED_LORA_H
#define DSTRAIN_CMD_RECIPE_STORED_LORA_H

struct error;
struct job_load;

/* Fails if flags or another recipe change model.lora from that of the run in the directory `run`
 * (may be NULL). Warns if they change model.base. Replaces model.lora.tokens: auto with the run's
 * tokens. */
int job_load_check_adapters(struct job_load *load, const char *run, struct error *err);

#endif
