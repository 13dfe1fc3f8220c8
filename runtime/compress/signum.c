/* Signs of a running mean of each rank's gradients, with a majority vote: Bernstein et al.,
 * "signSGD with majority vote is communication efficient and fault tolerant", ICLR 2019. */
#include "lib/config/opt.h"
#include "runtime/compress/core/signs.h"

static const struct opt options[] = {
	{ "vote", OPT_BOOL, offsetof(struct signs_params, vote), "yes",
	  "take a majority vote on each sign; no: sum the scaled signs" },
	{ 0 }
};

const struct compressor compress_signum = {
	.entry = { .name = "signum",
		   .summary = "majority vote on the signs of each rank's momentum: 1 bit",
		   .options = options,
		   .params_size = sizeof(struct signs_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_MOMENTUM },
	.planning = { .advise = signs_advise },
	.bound = signs_bound,
	.encode = signs_encode,
	.decode_add = signs_decode_add,
	.vote = signs_vote,
};
