/* The interface of a training backend: a built-in model with its data and optimizer, or a user's
 * script. */
#ifndef DSTRAIN_RUNTIME_JOB_BACKEND_H
#define DSTRAIN_RUNTIME_JOB_BACKEND_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/core/majority.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/batch.h"
#include "runtime/model/model.h"

struct activity;
struct checkpoint_local;
struct class_scores;
struct dataset;
struct error;
struct file_watch;
struct fork_server;
struct group;
struct job;
struct method;
struct net;
struct partition;
struct pooled;
struct state_spool;
struct sync;
struct sync_range;
struct backend;

/* All pointers are borrowed. */
struct backend_env {
	const struct job *job;
	const struct dataset *train, *test; /* empty if the recipe names no data */
	struct file_watch *inputs;	    /* NULL: files are not checked for changes */
	unsigned rank, world;		    /* index and number of the replicas */
	struct position position;	    /* zeroed: the rank has the whole model */
	const char *host;		    /* name in the hosts file; may be NULL */
	size_t index_here;		    /* local rank */
	size_t ranks_here;		    /* ranks on this host */
	bool resumes;			    /* the weights will be restored from a checkpoint */
	bool quiet;			    /* discard the script's output */
	struct fork_server *forks;	    /* restarts the script; NULL: it starts only once */
	void (*warn)(void *arg, const char *text); /* shows a warning to the user; may be NULL */
	void *warn_arg;
	struct activity *activity; /* for waits within the backend's operations; may be NULL */
};

/* Called after a pass that began at `start` (clock_now) and did a fraction of a replica's step. */
typedef void backend_pass_done(void *arg, double start, double fraction);

/* Results of a step's forward pass and update. */
struct backend_step {
	struct score score; /* over this rank's samples */
	double lr;
	double norm;	 /* gradient norm; 0: unknown */
	double waited_s; /* time that the operations spent waiting for other ranks */
	/* Input, for a backend with `in_passes`. Takes the argument of `ready`; may be NULL. */
	backend_pass_done *pass_done;
};

/* A range of test samples and its scores. */
struct backend_test {
	size_t first, count;
	struct score score;	      /* output */
	struct class_scores *classes; /* accumulates per-class scores; may be NULL */
};

/* Selects the state shared by all ranks (after averaging), the per-rank state, or both. */
enum backend_state { BACKEND_COMMON, BACKEND_OWN, BACKEND_WHOLE };

/* The ranks that train together. Borrowed for the backend's lifetime. */
struct backend_peers {
	struct net *net; /* the ranks that hold the same part of the model, one per replica */
	const struct group *world;
	const struct partition *by_host;
	struct net *all; /* all ranks; `net` itself unless the model is divided */
	/* On `all`, the ranks that differ from this one only in stage or only in member. */
	const struct group *stages, *members;
	/* The caller selects which values leave the rank. The backend must not exchange any itself,
	 * and leaves the gradient in host memory. */
	bool isolated;
};

/* All operations are called on the thread that created the backend. */
struct backend_ops {
	/* Optional collective. If the ranks of a host reduce their gradients locally, sets
	 * *summing to the group that completes the reduction across hosts. */
	int (*join)(struct backend *backend, const struct backend_peers *peers,
		    const struct group **summing, struct error *err);
	/* Optional. Called before the first step, once the weights are set. */
	int (*start)(struct backend *backend, struct sync *sync, struct error *err);
	/* Sets an unequal share of the batch before the first step; see shard_share. */
	void (*share)(struct backend *backend, size_t first, size_t count);
	/* Loads this rank's samples for a step. Sets *part to their fraction of the batch. */
	int (*load)(struct backend *backend, size_t step, double *part, struct error *err);
	/* Runs the forward and backward passes on the loaded samples, calling `ready` as
	 * model_backward does. Either this or update sets out->score. */
	int (*gradients)(struct backend *backend, model_ready *ready, void *arg,
			 struct backend_step *out, struct error *err);
	/* Runs the optimizer. `done` is the position in the learning rate schedule. */
	int (*update)(struct backend *backend, size_t done, struct backend_step *out,
		      struct error *err);
	/* Required with `drifts`. Collective, after the strategy has synchronised the weights. */
	int (*reconcile)(struct backend *backend, struct error *err);
	double (*rate)(const struct backend *backend, size_t step); /* the learning rate */
	/* Returns the mean loss of `weight` on this rank's samples for a step, without training.
	 * Returns NAN on failure; the next operation reports the error. */
	double (*loss)(struct backend *backend, size_t step, const float *weight);
	/* Evaluates `weight` on a range of test samples. */
	int (*evaluate)(struct backend *backend, const float *weight, struct backend_test *test,
			struct error *err);
	/* Optional collective, between steps. Fails if replicas of the model differ. Sets *finished
	 * to the steps that were complete when the first rank finished early, or to 0. */
	int (*meet)(struct backend *backend, size_t completed, size_t *finished, struct error *err);
	/* Optional. Brings backend->weight up to date, if the backend has no `lend`. */
	int (*fetch)(struct backend *backend, struct error *err);
	/* Optional, for state that stays on a GPU. Brings a range of the host's arrays up to date,
	 * and takes over changes to it before the next pass. */
	int (*lend)(struct backend *backend, const struct sync_range *range, struct error *err);
	/* Optional. Returns optimizer state array `i`, of model_count floats, or NULL past the
	 * last array. */
	float *(*slot)(const struct backend *backend, size_t i, const char **name);
	/* Optional. Serialises the selected state in the backend's private format. *out must be
	 * zeroed, and released even after a failure. */
	int (*save)(struct backend *backend, enum backend_state state, struct state_spool *out,
		    struct error *err);
	int (*restore)(struct backend *backend, const struct state_spool *state, struct error *err);
	/* Optional. Lists the state that stays with this slot of the host, whatever its rank, and
	 * that no other rank may receive. If `restoring`, the caller overwrites the arrays. */
	void (*list_local)(struct backend *backend, bool restoring, struct checkpoint_local *out);
	/* Optional; replaces all operations above for a backend that runs its own training loop.
	 * Serves its collectives until it exits. Returns 1 if it was stopped because stops(arg)
	 * returned true; other ranks may have left already. */
	int (*serve)(struct backend *backend, struct net *net, const struct group *world,
		     bool (*stops)(void *arg), void *arg, struct error *err);
	/* Optional. Called after the last step, once no other rank depends on this one, with the
	 * trained model in backend->weight. `stopped`: training is incomplete. */
	int (*end)(struct backend *backend, bool stopped, struct error *err);
	void (*free)(struct backend *backend);
};

/* A rank's part of its replica's state, for checkpoints. Zeroed, it is the whole state. */
struct backend_layout {
	/* An owned outline of the whole model, or NULL if backend.model is whole. Each tensor of
	 * backend.model is the part of the whole tensor of that name that its placement selects. */
	struct model *whole;
	size_t member; /* only member 0 saves the tensors that are not split */
	size_t slices; /* if not 0, the model is slice `member` of so many, of an unchanged script
			*/
	/* If `sharded`, each optimizer slot has only slot_count floats, for the parameters from
	 * weight[slot_first] on. The replicas' slices cover the parameters exactly once. */
	bool sharded;
	size_t slot_first, slot_count;
};

/* Describes the data and the device, for reports. */
struct backend_report {
	size_t samples, test_samples;
	size_t labels;		   /* targets per sample */
	bool accuracy;		   /* accuracy is defined */
	bool perplexity;	   /* perplexity is defined */
	size_t classes;		   /* classes with per-class scores; 0: none */
	struct majority majority;  /* majority-class baseline */
	double mean_loss;	   /* see dataset_mean_loss */
	double label_variance;	   /* see dataset_label_variance */
	double loss_scale;	   /* converts the training loss to the reported loss */
	const struct json *schema; /* the model's inputs and outputs; NULL: unknown */
	char *device;		   /* owned; "": the CPU; final after join */
	char *software;		   /* owned; the script's library versions; NULL: no script */
	char *notes;		   /* owned; warnings about the data, one per line */
};

struct backend {
	const struct backend_ops *ops;
	struct model *model;  /* tensors and loss; only the backend runs its passes */
	float *weight, *grad; /* [model_count] */
	float *velocity;      /* the slot that a step multiplies by lr and subtracts; may be NULL */
	struct backend
		*wrapped; /* owned; has these tensors and others. NULL: there are no others */
	struct backend_layout layout;
	struct shard *shard;
	const struct pooled *pooled; /* NULL unless each host has its own data */
	const struct method *method; /* that created the backend; may be NULL */
	void *method_state;	     /* owned; for the method's step and strategy; may be NULL */
	size_t steps, steps_per_epoch;
	const size_t
		*own_tests; /* test samples that only this rank evaluates; NULL: a slice of all */
	double paused_s;    /* of the last step, in which a script waited to evaluate or save */
	double gpu_spare_bytes; /* beyond the peak so far, on the GPU of a script */
	bool plain_sgd;		/* a script's optimizer is SGD, with or without momentum */
	bool halves;		/* a script offers to sum its 16-bit gradients */
	bool hides_state;	/* a script cannot average its optimizer state over the ranks */
	bool needs_equal; /* a script uses its weights in every step, as for a moving average */
	bool compares;	  /* set by join: only faulty hardware can make the ranks' weights differ */
	bool drifts;	  /* set by join: ranks that share weights may update them differently */
	bool in_passes;	  /* a step consists of passes that alternate with those of other ranks */
	bool tolerates;	  /* input: allow non-finite losses, for fault injection */
	bool continues;	  /* input to update: the next step follows immediately */
	bool shares_state; /* input to load: a script averages its optimizer state over the ranks */
	bool finished; /* set by gradients: training ended early; the remaining steps are empty */
	/* Set before `ready` is called: the factor by which a loss scaler has multiplied the
	 * gradient. An overflow then returns a gradient of NaNs instead of ending the run. 0: no
	 * scaler. */
	double gradient_scale;
	bool offloads; /* a script can quantise gradients and weights on its device */
	const struct offload *offload; /* set by load if those that are exchanged stay there */

	/* An owned, shallow copy of the job, with the strategy and the error feedback that suit a
	 * script's optimizer. NULL: the job applies as it is. */
	struct job *job;
	char *outline; /* owned JSON list of the tensors; NULL: the recipe defines them */
	struct backend_report report;
};

void backend_free(struct backend *backend); /* may be NULL */
/* Copies the weights and the optimizer state to host memory, if they live elsewhere. */
int backend_fetch(struct backend *backend, struct error *err);
int backend_lend(struct backend *backend, const struct sync_range *range, struct error *err);
/* Returns backend->wrapped, or the backend itself if that is NULL. */
const struct backend *backend_whole(const struct backend *backend);
/* Returns the model of which backend->model is a part, or backend->model itself. */
const struct model *backend_undivided(const struct backend *backend);
size_t backend_slots(const struct backend *backend);
float *backend_slot(const struct backend *backend, size_t i); /* requires i < backend_slots */
/* A model_ready that does nothing, for passes whose gradient is not sent. */
void backend_ignore_ready(void *arg, size_t offset, size_t count);

#endif
