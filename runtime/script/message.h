/*
 * The messages between a user's script and its rank. Keep in sync with dstrain/_messages.py.
 *
 * Every body is a prefix of two integers and three doubles, so flags and counts in the last three
 * positions are doubles. An unchanged script (see ddp.h) has its own bodies for some types.
 */
#ifndef DSTRAIN_RUNTIME_SCRIPT_MESSAGE_H
#define DSTRAIN_RUNTIME_SCRIPT_MESSAGE_H

#include <stdint.h>

enum link_message_type {
	/* From the script. */
	MESSAGE_ATTACH = 1, /* text: its tensors and data, as JSON */
	MESSAGE_INITIAL,    /* its weights are in the shared memory */
	MESSAGE_READY,	    /* text: this rank's part of a gather, at offset 0 */
	MESSAGE_UPDATED,
	MESSAGE_SCORE,
	MESSAGE_STATE,	     /* text: a piece of the reply to MESSAGE_SAVE */
	MESSAGE_FETCHED,     /* its weights are in the shared memory */
	MESSAGE_ORDER,	     /* requests sample indices */
	MESSAGE_FAILED,	     /* text: the error message */
	MESSAGE_LEAVE = 11,  /* the script leaves its process group */
	MESSAGE_GATHER = 30, /* text: this rank's part */
	MESSAGE_FINISH,	     /* the script has ended early; its remaining steps are empty */
	MESSAGE_MET,
	MESSAGE_FALL_BACK,     /* text: why --auto cannot follow the script any further */
	MESSAGE_REPORT,	       /* text: the payload of a CONTROL_REPORT; may arrive at any time */
	MESSAGE_REBUILD = 40,  /* the ranks are equal; text: a byte for each, 1 if it is lost */
	MESSAGE_RESET,	       /* before a step: the scripts of all ranks have loaded weights */
	MESSAGE_WARNING = 100, /* text: a warning for the terminal; may arrive at any time */

	/* From the rank. */
	MESSAGE_MEMORY = 101, /* carries the descriptor of the shared memory */
	MESSAGE_STEP,	/* text: for an unchanged script, the layout of a struct offload, if any */
	MESSAGE_SUMMED, /* the gradient is summed over ranks; text: as for MESSAGE_GATHERED */
	MESSAGE_EVALUATE,
	MESSAGE_LOSS,
	MESSAGE_FETCH,
	MESSAGE_SAVE,
	MESSAGE_RESTORE,   /* sent twice; the second carries a saved state's descriptor */
	MESSAGE_ORDERED,   /* the sample indices are in the shared memory */
	MESSAGE_END,	   /* training has ended */
	MESSAGE_COLLECTED, /* carries the socket of the process group; see group.h */
	MESSAGE_FORKS,	   /* carries the descriptor for the script's fork server */
	MESSAGE_MODE = 130,
	MESSAGE_START,	  /* the initial or restored state is complete */
	MESSAGE_GATHERED, /* text: each rank's part, after its length as a u64 */
	MESSAGE_MEET,	  /* see backend_ops.meet */
	MESSAGE_FELL_BACK,
	MESSAGE_RANGE,	   /* precedes MESSAGE_STEP; the reply is MESSAGE_FETCHED */
	MESSAGE_SUSPENDED, /* replaces any other if a rank is lost; steps are local for now */
};

enum step_flags {
	STEP_CHANGED = 1,	 /* the weights have changed */
	STEP_SHARES_STATE = 2,	 /* the ranks must average their optimizer states */
	STEP_KEEPS_GRADIENT = 4, /* for an unchanged script: the strategy does not need it */
	STEP_KEEPS_WEIGHTS = 8,	 /* it sends statistics and samples; see MESSAGE_RANGE */
	STEP_DIFFERS = 16,	 /* the ranks apply different updates */
	STEP_FREES_WEIGHTS = 32, /* the rank no longer needs the values in SCRIPT_WEIGHT */
	STEP_SUMS_ITSELF = 64	 /* the script's process group sums the gradient */
};

/* The body is the member that is named after the type. */
struct link_message {
	uint32_t type, zero;
	uint64_t length; /* of the text that follows */
	union {
		uint64_t words[5]; /* first, so that an omitted body is all zero */

		/* From the script. */
		struct {
			uint64_t offset;   /* the gradient is final from here on */
			uint64_t skipped;  /* this range must not be exchanged */
			double loss_scale; /* 0: none */
		} ready;
		struct {
			uint64_t correct, has_loss;
			double mean_loss, lr, samples;
		} updated;
		struct {
			uint64_t correct, unused;
			double loss; /* the sum for MESSAGE_EVALUATE, the mean for MESSAGE_LOSS */
		} score;
		struct {
			uint64_t more; /* further pieces follow */
		} state;
		struct {
			uint64_t first_step;
		} order;
		struct {
			uint64_t purpose; /* enum peers_call */
		} gather;
		struct {
			uint64_t fewest_steps; /* of the ranks that have finished; 0: none has */
		} met;

		/* From the rank. */
		struct {
			uint64_t block_floats, order_words;
			double leaves_momentum; /* the optimizer must not apply momentum */
			double steps;
		} memory;
		struct {
			uint64_t index, samples;
			double fraction;       /* of the global batch */
			double flags;	       /* enum step_flags */
			double keeps_gradient; /* the rank does not need it */
		} step;
		struct {
			uint64_t sends_weights; /* after the update */
			uint64_t next_samples;
			double next_fraction;
			double continues; /* the next step follows without MESSAGE_STEP */
			double scale;	  /* factor for a gradient that the script kept */
		} summed;
		struct {
			uint64_t block, samples; /* block: enum script_block, with the weights */
			double first_sample;
			double is_slice; /* the other ranks evaluate the rest */
		} evaluate;
		struct {
			uint64_t block, step;
		} loss;
		struct {
			uint64_t common, own; /* the state of all ranks, and of this rank */
		} save;
		struct {
			uint64_t first_step, steps;
		} ordered;
		struct {
			uint64_t stopped; /* before training was complete */
		} end;
		struct {
			uint64_t flags; /* enum script_mode */
			uint64_t steps_per_epoch;
			double batch; /* global batch size */
		} mode;
		struct {
			uint64_t completed_steps;
		} meet;

		/* From and to an unchanged script. */
		struct {
			uint64_t tensor;    /* gradients are final from this index on */
			uint64_t waited_us; /* for the sums of STEP_SUMS_ITSELF */
			double loss_scale;
		} ddp_ready;
		struct {
			uint32_t needs_equal, gpu_spare_mib; /* see struct backend */
			uint64_t duration_us; /* the script does not wait for the rank's clock */
			double mean_loss;     /* NaN: unknown */
			double lr;
			double waited_s; /* for gradients; if weights may differ, for their average
					  */
		} ddp_updated;
		struct {
			uint64_t differ;    /* the ranks' weights and optimizer states */
			uint64_t quantises; /* the script should compress its gradients */
		} ddp_fell_back;
		struct {
			uint64_t block_floats, order_words; /* as in `memory` */
			double flags;			    /* see ddp_run.c */
			double sample_spacing;		    /* see sketcher_spacing */
		} ddp_memory;
		struct {
			uint64_t index;
			uint64_t sends_weights; /* after the update */
			double fraction;	/* factor for this rank's gradient */
			double flags;		/* enum step_flags */
		} ddp_step;
		struct {
			uint64_t offset, count; /* the operand is in SCRIPT_GRADIENT */
			double factor, action;	/* see struct offload_request */
		} ddp_range;
	};
};
_Static_assert(sizeof(struct link_message) == 56, "dstrain/_messages.py expects this size");

#endif
