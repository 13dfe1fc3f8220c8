/* Interface of a compression scheme: encode and decode_add for one span.
 * runtime/exchange/exchange.c owns the division into spans, residuals, messages and collectives. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_COMPRESS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_COMPRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/registry.h"
#include "runtime/device/rng.h"

struct buf;
struct error;

/* True if payloads can be added in flight. */
enum payload {
	PAYLOAD_SUMS,	/* the float32 vector itself: summed by an allreduce */
	PAYLOAD_OPAQUE, /* gathered, or decoded, added and encoded again by the owner of a slice */
	PAYLOAD_FACTORS /* none: matrices have two low-rank factors, which allreduces sum */
};

/* Kinds of error feedback. */
enum feedback {
	FEEDBACK_NONE,		     /* none: the compression error is lost */
	FEEDBACK_CLASSIC,	     /* the error is added to the next vector */
	FEEDBACK_MOMENTUM_CORRECTED, /* momentum comes first, see runtime/exchange/residual.h */
	FEEDBACK_MOMENTUM	     /* none; a running mean over steps is encoded */
};

/* Meaning of a sum of payloads. */
enum vote {
	VOTE_NO,    /* a sum of numbers */
	VOTE_SIGNS, /* majority vote: one bit per element, plus or minus one
		       (runtime/compress/core/votes.h); the sum becomes the majority's sign, a
		       random one at a tie */
	VOTE_SIZED  /* the same, and encode needs compress_input.size */
};

/* Cost of messages on this rank's slowest path. */
struct compress_link {
	double latency_s; /* NAN: unknown */
	double bytes_per_s;
};

/* A span to encode: a tensor, or the part of one within a slice. All numbers are finite. */
struct compress_input {
	const float *x;
	size_t count;
	size_t first;	    /* index of x[0] in its tensor */
	struct rng rng;	    /* stochastic rounding: differs by rank, tensor and step */
	const float *state; /* [state_count] state of adapt; NULL if it has none */
	/* Values of the tensor, or of its part in a vector of which x may be a slice; 0:
	 * unknown. */
	float size;			  /* maximum of `size` below over all ranks */
	double norm;			  /* Euclidean norm, for private schemes */
	const struct compress_link *link; /* NULL: unknown */
};

/* Input of an adaptive scheme at the start of a step. */
struct compress_step {
	size_t step, steps; /* current step, and steps of training; 0: unknown */
	size_t count; /* length of this rank's vector in the previous step; 0: there was none */
	double norm2, norm_inf; /* norms of that vector, without residuals */
	double mean_norm2,
		ranks; /* squared norm of the mean over `ranks` ranks; 0: there was no mean */
};

/* Facts about a run that are known before it begins. */
struct compress_conditions {
	double ranks, steps; /* steps 0: unknown */
	double rate;	     /* movement of a weight per step under a constant gradient of 1 */
	double momentum;     /* momentum of the optimizer, included in `rate` */
	bool uneven_labels;  /* as in struct sync_conditions */
	bool of_script;	     /* the learning rate is in a script, not in the recipe */
};

/* Decoded coordinates of a payload, as index-value pairs. */
struct compress_pairs {
	uint32_t *indices; /* ascending */
	float *values;
	size_t count;
};

struct compressor {
	struct entry entry;
	enum payload payload;
	bool sparse;		/* sends only a few coordinates */
	enum feedback feedback; /* default kind */
	bool corrected;		/* default with momentum: FEEDBACK_MOMENTUM_CORRECTED */
	bool delays; /* delays coordinates whatever their size, which excludes momentum */
	bool forgot; /* no feedback by default in version 1 */
	/* Optional: with these params residuals would grow without bounds, so that the default is
	 * no feedback. */
	bool (*runs_away)(const void *params);

	/* PAYLOAD_FACTORS only, for which the four operations below are absent: the rank of a
	 * matrix's factors, less than its rows and columns; 0: uncompressed. */
	size_t (*rank)(const void *params, size_t rows, size_t columns);

	/* Maximum bytes written by encode for `count` elements, in any state. */
	size_t (*bound)(const void *params, size_t count);
	/* Writes at most bound() bytes to out and returns their number. `count` is never 0. */
	size_t (*encode)(const void *params, const struct compress_input *input,
			 unsigned char *out);
	/* y[i] += scale * decoded[i]. The bytes come from a peer: it is an error if encode cannot
	 * have written them for `count` elements, or if they are truncated or too long. */
	int (*decode_add)(const void *params, const unsigned char *bytes, size_t length,
			  float scale, float *y, size_t count, struct error *err);
	/* Upper bound of the Euclidean norm of decoded - x, for this very input. */
	double (*error)(const void *params, const struct compress_input *input);
	/*
	 * Optional, both or neither, for schemes that choose coordinates: the maximum number of
	 * coordinates of `count` in a payload, and those of this payload, with indices relative to
	 * `first`. Bytes as for decode_add.
	 */
	size_t (*chosen)(const void *params, size_t count);
	int (*pairs)(const void *params, const unsigned char *bytes, size_t length, size_t first,
		     size_t count, struct compress_pairs *pairs, struct error *err);

	enum vote (*vote)(const void *params); /* optional; absent: VOTE_NO */
	/* Optional. Sets parameters whose defaults depend on the length of training; steps 0:
	 * unknown. `params` is a plain copy. */
	void (*fit)(void *params, size_t steps);
	/* Optional. Whether contiguous tensors are one span: for schemes that consider the cost of
	 * a message. */
	bool (*joint)(const void *params);
	/* Optional. Adds a warning why these params do not suit such a training with summed
	 * gradients, and a remedy; nothing where they do. */
	void (*advise)(const void *params, const struct compress_conditions *conditions,
		       struct buf *out);
	/* VOTE_SIZED only: this rank's value for compress_input.size. */
	float (*size)(const void *params, const float *x, size_t count);
	/* Optional, for differentially private schemes: the epsilon of `messages` messages
	 * together. */
	double (*spent)(const void *params, double messages);

	/*
	 * Optional: adapts parameters while training. state[0] is the level shown in metrics (bits
	 * per coordinate, or the fraction of coordinates sent); the rest is private to the
	 * scheme.
	 */
	size_t state_count;
	void (*adapt)(const void *params, const struct compress_step *step, float *state);
};

extern const struct registry compressors;

#endif
