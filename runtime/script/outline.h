/* Reads a script's description of its model and optimizer: the JSON text of MESSAGE_ATTACH. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_OUTLINE_H
#define DSTRAIN_RUNTIME_SCRIPT_OUTLINE_H

#include <stdbool.h>

struct backend;
struct error;
struct job;
struct json;
struct model;

int outline_model(struct model **out, const struct json *json, struct error *err);
/* Sets the backend's model and its members for reports. */
int outline_read(struct backend *backend, const struct json *json, struct error *err);
/* Sets backend->job and backend->report.notes. *leaves: the exchange applies the momentum instead
 * of the script's optimizer. */
int outline_optimizer(struct backend *backend, const struct json *json, const struct job *job,
		      unsigned world, bool *leaves, struct error *err);

#endif
