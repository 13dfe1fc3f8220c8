/* The options and the environment of an exchange. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_ENV_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_ENV_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "runtime/coll/coll.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/coder.h"

struct net;
struct part;

/* The collective for payloads that an allreduce cannot add. */
enum exchange_collective { EXCHANGE_AUTO, EXCHANGE_GATHER, EXCHANGE_OWNERS, EXCHANGE_SPARSE };

/* The vectors that `bsp` compresses; runtime/job/feedback.h resolves this option. */
enum exchange_target { EXCHANGE_TARGET_AUTO, EXCHANGE_TARGET_GRADIENTS, EXCHANGE_TARGET_UPDATES };

/* Options in the `compress` section that apply to all schemes. */
struct exchange_params {
	int feedback; /* 0: the scheme's default; otherwise enum feedback + 1 */
	double momentum;
	int collective;	  /* enum exchange_collective */
	int target;	  /* enum exchange_target */
	double dampening; /* this and the fields below come from the optimizer, not from options */
	bool nesterov;
	double clip; /* maximum L2 norm of the gradient, applied before momentum; 0: none */
};

extern const struct opt exchange_options[];

struct exchange_env {
	struct net *net; /* borrowed */
	struct exchange_params params;
	bool differences;	       /* the strategy sends deltas, which need no feedback */
	enum coll_algorithm algorithm; /* allreduce for uncompressed payloads */
	size_t count;		       /* floats in the block */
	size_t threads;		       /* for low-rank products; 0: one */
	struct coder_env coder;	       /* rank and count are set by exchange_new */
};

/* Resolves the feedback option for a scheme. */
enum feedback exchange_feedback(const struct exchange_params *params,
				const struct part *compressor);

#endif
