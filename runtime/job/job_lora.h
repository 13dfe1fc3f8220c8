/* The recipe's LoRA settings. */
#ifndef DSTRAIN_RUNTIME_JOB_LORA_H
#define DSTRAIN_RUNTIME_JOB_LORA_H

#include "runtime/model/model.h"

struct job;
struct problems;
struct settings;

/* Returns the settings with their defaults; the targets are borrowed from the job. */
struct model_lora job_lora(const struct job *job);
void job_lora_check(const struct job *job, const struct settings *given,
		    const struct settings *resolved, struct problems *problems);
/* Compares the settings with the adapter_config.json next to model.init_from, if there is one. */
int job_lora_check_adapter(const struct job *job, struct error *err);

#endif
