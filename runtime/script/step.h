/* The training steps of a script that called dstrain.attach. See backend_ops for the operations. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_STEP_H
#define DSTRAIN_RUNTIME_SCRIPT_STEP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/job/backend.h"
#include "runtime/script/link.h"
#include "runtime/script/peers.h"

/* Properties of the recipe that the script must know. Keep in sync with dstrain/_connection.py. */
enum script_mode {
	SCRIPT_REPLICATED = 1, /* see sync_strategy */
	SCRIPT_SUMS = 2,
	SCRIPT_ASYNC = 4,
	SCRIPT_COMPRESSES = 8
};

struct script {
	struct backend backend;
	struct link link;
	struct activity *activity; /* borrowed; may be NULL */
	uint32_t *order;	   /* [order_room] */
	size_t order_room;
	size_t share; /* this rank's batch size if the script has no dataset, else 0 */
	size_t batch; /* global batch size */
	bool wants;   /* the strategy may read the weights after an update */
	bool stale;   /* the script has updated its weights since it last sent them */
	bool keeps;   /* this step's gradient stays on the script's GPU */
	float scale;  /* the script then multiplies it by this factor; see sync_take_scale */
	bool changed; /* the strategy has modified the script's weights */
	double lr;    /* learning rate of the last update */
	bool leaves;  /* the exchange applies momentum instead of the script's optimizer */
	bool ordered; /* the script's sampler orders the samples, so they are not shuffled */
	unsigned mode;
	size_t step;
	struct script_peers peers;
	struct sync *sync;  /* NULL: the script is only measured or evaluated */
	model_ready *ready; /* of the current step */
	void *ready_arg;
	struct buf gathered; /* text of the next MESSAGE_SUMMED */
};

static inline struct script *script_of(struct backend *backend)
{
	return (struct script *)(void *)backend;
}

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
