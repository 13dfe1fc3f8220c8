/* Scaled signSGD: signs and the mean of |x| (Karimireddy et al., "Error feedback fixes SignSGD",
 * ICML 2019), or with majority votes signSGD itself (Bernstein et al., "signSGD", ICML 2018). */
#include "lib/config/opt.h"
#include "runtime/compress/core/signs.h"

static const struct opt options[] = {
	{ "vote", OPT_BOOL, offsetof(struct signs_params, vote), "no",
	  "take a majority vote on each sign; no: sum the scaled signs" },
	{ "block", OPT_COUNT, offsetof(struct signs_params, block), "256",
	  "elements per block, each block with its own scale; 0: one block per message", .min = 0,
	  .max = 1 << 30, .was = "0" },
	{ 0 }
};

const struct compressor compress_sign = {
	.entry = { .name = "sign",
		   .summary = "signs, scaled by the mean magnitude: 1 bit",
		   .options = options,
		   .params_size = sizeof(struct signs_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC,
		      .corrected = true,
		      .updates = true,
		      .diverges = signs_votes },
	.planning = { .advise = signs_advise },
	.bound = signs_bound,
	.encode = signs_encode,
	.decode_add = signs_decode_add,
	.vote = signs_vote,
};
