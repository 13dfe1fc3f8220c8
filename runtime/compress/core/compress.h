/* The interface of a compression scheme, which encodes and decodes one span. runtime/exchange
 * handles spans, residuals, messages and collectives. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_COMPRESS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_COMPRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/registry.h"
#include "runtime/device/rng.h"

struct buf;
struct compress_network;
struct error;

/* The payload format, which determines how payloads are summed. */
enum payload {
	PAYLOAD_SUMS,	/* raw float32, summed by an allreduce */
	PAYLOAD_OPAQUE, /* must be decoded before it can be added */
	PAYLOAD_FACTORS /* two low-rank factors per matrix, summed by allreduces */
};

/* Kinds of error feedback. */
enum feedback {
	FEEDBACK_NONE,		     /* the compression error is discarded */
	FEEDBACK_CLASSIC,	     /* the error is added to the next vector */
	FEEDBACK_MOMENTUM_CORRECTED, /* momentum is applied first (runtime/exchange/residual.h) */
	FEEDBACK_MOMENTUM	     /* no residual; encodes a moving average of the gradients */
};

/* Voting rule for a sum of payloads. */
enum vote {
	VOTE_NO,    /* an ordinary sum */
	VOTE_SIGNS, /* majority vote on one sign bit per element, with ties broken at random
		       (runtime/compress/core/votes.h) */
	VOTE_SIZED  /* like VOTE_SIGNS, but encode needs compress_input.size */
};

/* Cost of messages on this rank's slowest path. */
struct compress_link {
	double latency_s; /* NAN: unknown */
	double bytes_per_s;
};

/* A span to encode: a tensor, or its part within a slice. All values are finite. */
struct compress_input {
	const float *x;
	size_t count;
	size_t first;	    /* index of x[0] in its tensor */
	struct rng rng;	    /* stochastic rounding: differs by rank, tensor and step */
	const float *state; /* [state_count] adaptive state; NULL: none */
	/* These two describe the tensor, or its part in the vector that x is a slice of; 0:
	 * unknown. */
	float size;			  /* maximum of compressor.size over all ranks */
	double norm;			  /* Euclidean norm, for private schemes */
	const struct compress_link *link; /* NULL: unknown */
	bool updates;			  /* x is an update of `bsp` (compress.target) */
};

/* The learning rate of any step of the run. */
struct compress_schedule {
	double (*rate)(void *arg, size_t step); /* NULL: unknown */
	void *arg;
};

/* Input to an adaptive scheme at the start of a step. */
struct compress_step {
	size_t step, steps;	  /* current step, and total steps (0: unknown) */
	size_t count;		  /* length of this rank's vector in the previous step; 0: none */
	double norm2, norm_inf;	  /* norms of that vector, without residuals */
	double mean_norm2, ranks; /* squared norm of the mean over `ranks` ranks; 0: no mean */
	struct compress_schedule schedule;
};

/* Run conditions that are known before training. */
struct compress_conditions {
	double ranks, steps; /* steps 0: unknown */
	double rate;	     /* change of a weight per step for a constant gradient of 1 */
	double momentum;     /* the optimizer's momentum, included in `rate` */
	bool uneven_labels;  /* see struct sync_conditions */
	bool adaptive;	     /* see struct sync_conditions */
	bool of_script;	     /* a script, not the recipe, sets the learning rate */
};

/* Decoded coordinates of a payload, as index-value pairs. */
struct compress_pairs {
	uint32_t *indices; /* ascending */
	float *values;
	size_t count;
};

/* Properties that determine a scheme's default error feedback (runtime/job/feedback.h). */
struct compress_feedback {
	enum feedback kind; /* the default */
	bool corrected;	    /* with a momentum optimizer, default to FEEDBACK_MOMENTUM_CORRECTED */
	bool delays; /* coordinates are delayed regardless of magnitude, which rules out momentum */
	bool updates; /* with an adaptive optimizer, compress updates instead of gradients */
	/* Optional. Returns true if the residuals would grow without bound with these options. The
	 * default is then no feedback. */
	bool (*diverges)(const void *params);
	/* Optional. Returns true if an option is in units of the gradient, which cancels `updates`.
	 */
	bool (*absolute)(const void *params);
};

/* Callbacks that run before training, on the scheme's options alone. All are optional. */
struct compress_planning {
	/* Appends a warning and a remedy if the options do not suit a run with summed gradients. */
	void (*advise)(const void *params, const struct compress_conditions *conditions,
		       struct buf *out);
	/* Sets the options whose defaults depend on the number of steps (0: unknown). `params` is a
	 * shallow copy. */
	void (*fit)(void *params, size_t steps);
	/* Returns true if the scheme works as intended only when the number of steps is known. */
	bool (*needs_steps)(const void *params);
	/* Returns true if the scheme weights gradients by compress_step.schedule. */
	bool (*needs_schedule)(const void *params);
	/* Returns true to encode adjacent tensors as one span, which saves per-message costs. */
	bool (*joint)(const void *params);
	/* Fails if the options contradict each other or the number of ranks. */
	int (*check)(const void *params, size_t ranks, struct error *err);
};

/* Callbacks of a scheme that depends on the network. All are optional. */
struct compress_linking {
	/* Returns true if the run must obtain its links for these options. */
	bool (*wants_links)(const void *params);
	/* Sets the options of `rank` that depend on the network, and appends what the ranks use to
	 * `note`, for the log. `params` is a shallow copy; bound() must not change. */
	void (*derive)(void *params, const struct compress_network *network, int rank,
		       struct buf *note);
	/* After `derive`: returns true on all ranks if each rank's messages are sized for its own
	 * link, so that other ranks must not forward them. */
	bool (*is_uneven)(const void *params);
};

/* Callbacks of a scheme that sends only selected coordinates. */
struct compress_sparse {
	/* Returns the maximum number of coordinates in a payload for `count` elements. */
	size_t (*chosen)(const void *params, size_t count);
	/* Decodes a payload into index-value pairs, with indices offset by `first`. Validates the
	 * bytes as decode_add does. */
	int (*pairs)(const void *params, const unsigned char *bytes, size_t length, size_t first,
		     size_t count, struct compress_pairs *pairs, struct error *err);
};

/* State of a scheme that adapts during training. state[0] is the level shown in the metrics: bits
 * per coordinate, or the fraction of coordinates sent. The rest is private to the scheme. */
struct compress_adaptive {
	size_t state_count; /* 0: the scheme does not adapt */
	void (*adapt)(const void *params, const struct compress_step *step, float *state);
};

struct compressor {
	struct entry entry;
	enum payload payload;
	bool placeholder;  /* a real scheme replaces it before or during training */
	bool sends_levels; /* its parameters are a struct levels, and its payloads plain levels */
	struct compress_feedback feedback;
	struct compress_planning planning;
	struct compress_linking linking;
	struct compress_adaptive adaptive;
	const struct compress_sparse *sparse; /* NULL: the scheme sends every coordinate */

	/* Returns the maximum bytes that encode writes for `count` elements, in any state. */
	size_t (*bound)(const void *params, size_t count);
	/* Writes at most bound() bytes to `out` and returns their number. `count` is never 0. */
	size_t (*encode)(const void *params, const struct compress_input *input,
			 unsigned char *out);
	/* Computes y[i] += scale * decoded[i]. The bytes come from a peer: fails if encode could
	 * not have written them for `count` elements, or if they are truncated or too long. */
	int (*decode_add)(const void *params, const unsigned char *bytes, size_t length,
			  float scale, float *y, size_t count, struct error *err);

	/* Replaces the four callbacks above for PAYLOAD_FACTORS. Returns the rank of a matrix's
	 * factors, which is less than both dimensions, or 0 to send the matrix uncompressed. */
	size_t (*rank)(const void *params, size_t rows, size_t columns);
	/* Returns the bits per value of a factor, or 0 for float32. */
	size_t (*width)(const void *params);

	enum vote (*vote)(const void *params); /* optional; the default is VOTE_NO */
	/* For VOTE_SIZED. Returns this rank's contribution to compress_input.size. */
	float (*size)(const void *params, const float *x, size_t count);
	/* For differentially private schemes. Returns the total epsilon of `messages` messages, or
	 * INFINITY if the options give no guarantee. */
	double (*spent)(const void *params, double messages);
};

extern const struct registry compressors;

#endif
