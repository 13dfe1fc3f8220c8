/* Makes outputs of the models that a program has saved outside its working directory. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTSIDE_MODELS_H
#define DSTRAIN_RUNTIME_AGENT_OUTSIDE_MODELS_H

#include <stdint.h>

/* Copies the models, and the new files next to them, into SNAPSHOT_SAVED in the working directory:
 * the newest first, up to `limit` bytes. output_host_warn_outside reports those that are left. */
void outside_models_copy(const char *root, uint64_t limit);

#endif
