/* The training steps of a script that called dstrain.attach. See backend_ops for the operations. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_STEP_H
#define DSTRAIN_RUNTIME_SCRIPT_STEP_H

#include "runtime/script/script.h"

/* Waits for a message of this type, and meanwhile serves the script's requests. */
int script_receive(struct script *script, enum link_message_type type, struct link_message *message,
		   struct error *err);
/* Sends a request, then calls script_receive. */
int script_request(struct script *script, const struct link_message *request,
		   enum link_message_type reply, struct link_message *message, struct error *err);

int script_join(struct backend *backend, const struct backend_peers *peers,
		const struct group **summing, struct error *err);
int script_begin(struct backend *backend, struct sync *sync, struct error *err);
int script_load(struct backend *backend, size_t step, double *part, struct error *err);
int script_gradients(struct backend *backend, model_ready *ready, void *arg,
		     struct backend_step *out, struct error *err);
int script_update(struct backend *backend, size_t done, struct backend_step *out,
		  struct error *err);
int script_meet(struct backend *backend, size_t completed, size_t *finished, struct error *err);
int script_finish(struct backend *backend, bool stopped, struct error *err);

#endif
