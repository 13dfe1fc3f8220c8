/* What a rank trains: a built-in model with its data and its optimizer, or a script of the user's.
 */
#ifndef DSTRAIN_RUNTIME_JOB_BACKEND_H
#define DSTRAIN_RUNTIME_JOB_BACKEND_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/core/majority.h"
#include "runtime/model/batch.h"
#include "runtime/model/model.h"

struct buf;
struct class_scores;
struct dataset;
struct error;
struct exchange_params;
struct file_watch;
struct fork_server;
struct group;
struct job;
struct net;
struct partition;
struct sync;
struct backend;

/* All borrowed. */
struct backend_env {
	const struct job *job;
	const struct dataset *train, *test; /* empty if the recipe names no data */
	struct file_watch *inputs;	    /* NULL: files are not checked for changes */
	unsigned rank, world;
	size_t index_here;	   /* this rank among them */
	size_t ranks_here;	   /* ranks on this host */
	bool resumes;		   /* weights follow from a checkpoint */
	bool quiet;		   /* drops the output of a script */
	struct fork_server *forks; /* of a script that may start again; NULL: it will not */
};

/* Result of a step, and of its update. */
struct backend_step {
	struct score score; /* of this rank's samples */
	double lr;
	double norm; /* of the gradient; 0: unknown */
};

/* Test samples, and their scores. */
struct backend_test {
	size_t first, count;
	struct score score;	      /* out */
	struct class_scores *classes; /* adds to them; NULL: unwanted */
};

/* State that is the same on all ranks, at least after an average, that of one rank, and both. */
enum backend_state { BACKEND_COMMON, BACKEND_OWN, BACKEND_WHOLE };

/* Ranks that train together. Borrowed until the end. */
struct backend_peers {
	struct net *net;
	const struct group *world;
	const struct partition *by_host;
};

/* All are called on the thread that created the backend. */
struct backend_ops {
	/* Optional; a collective. Ranks of a host may add up gradients among themselves: *summing
	 * is then the group that adds up the rest, in place of the world. */
	int (*join)(struct backend *backend, const struct backend_peers *peers,
		    const struct group **summing, struct error *err);
	/* Optional. Called before the first step, once the weights are there. */
	int (*start)(struct backend *backend, struct sync *sync, struct error *err);
	/* As shard_share: before the first step, where ranks have different parts of a batch. */
	void (*share)(struct backend *backend, size_t first, size_t count);
	/* Loads this rank's samples of a step. *part is their part of the batch. */
	int (*load)(struct backend *backend, size_t step, double *part, struct error *err);
	/* Computes the gradient of the loaded samples; calls `ready` as model_backward does. Sets
	 * out->score, or leaves it to update. */
	int (*gradients)(struct backend *backend, model_ready *ready, void *arg,
			 struct backend_step *out, struct error *err);
	/* Updates the weights. `done`: progress for schedules, in steps of all ranks. */
	int (*update)(struct backend *backend, size_t done, struct backend_step *out,
		      struct error *err);
	double (*rate)(const struct backend *backend, size_t step); /* the learning rate */
	/* Mean loss of any weights on this rank's samples of a step. Trains nothing. NAN: it
	 * failed, as the next call says. */
	double (*loss)(struct backend *backend, size_t step, const float *weight);
	/* Scores any weights on test samples. */
	int (*evaluate)(struct backend *backend, const float *weight, struct backend_test *test,
			struct error *err);
	/* Optional. Makes backend->weight and the slots current. */
	int (*fetch)(struct backend *backend, struct error *err);
	/* Optional. State of the optimizer, [model_count] floats like the weights; NULL after the
	 * last. */
	float *(*slot)(const struct backend *backend, size_t i, const char **name);
	/* Optional. State in a form of its own, which only this kind of backend reads. `state` says
	 * which; *out is zeroed. */
	int (*save)(struct backend *backend, enum backend_state state, struct buf *out,
		    struct error *err);
	int (*restore)(struct backend *backend, const struct buf *state, struct error *err);
	/* Optional, for a backend that takes no steps of dstrain's: serves its collectives until it
	 * ends; 1: it was told to, as stops(arg) is true, and others may have left before it.
	 * Replaces all operations above. */
	int (*serve)(struct backend *backend, struct net *net, const struct group *world,
		     bool (*stops)(void *arg), void *arg, struct error *err);
	/* Optional. Called after the last step, when no rank needs this one any more. */
	int (*end)(struct backend *backend, struct error *err);
	void (*free)(struct backend *backend);
};

struct backend {
	const struct backend_ops *ops;
	struct model *model;  /* its tensors and loss; only the backend itself runs its passes */
	float *weight, *grad; /* [model_count] */
	float *velocity; /* slot that a step subtracts from the weights, times lr; NULL: none */
	struct shard *shard;
	size_t steps, steps_per_epoch;
	bool tolerates; /* in: infinite losses, as a fault is injected */
	bool continues; /* in, of an update: the next step follows at once, with its weights */

	struct exchange_params *exchange; /* owned; NULL: the job's */
	char *outline; /* owned; what tells others its tensors; NULL: they read the recipe */

	/* For reports. */
	size_t samples, test_samples;
	size_t labels;		   /* targets of one sample */
	bool accuracy;		   /* predictions are right or wrong */
	size_t classes;		   /* that have scores of their own; 0: none */
	struct majority majority;  /* baseline of the accuracy */
	double mean_loss;	   /* as dataset_mean_loss */
	double label_variance;	   /* as dataset_label_variance */
	double loss_scale;	   /* factor from the training loss to the reported one */
	const struct json *schema; /* inputs and outputs of the model; NULL: unknown */
	char *device;		   /* owned; "": the processor */
	char *software;		   /* owned; versions that a script runs with; NULL: no script */
	char *notes;		   /* owned; lines on the data; "": none */
};

void backend_free(struct backend *backend); /* may be NULL */
/* Copies the weights and the optimizer state to host memory, if they live elsewhere. */
int backend_fetch(struct backend *backend, struct error *err);
size_t backend_slots(const struct backend *backend);

#endif
