/* PowerSGD (Vogels, Karimireddy and Jaggi, NeurIPS 2019): low-rank factors of matrices, which can
 * be added in flight by runtime/exchange/exchange_factors.c. */
#include "runtime/compress/core/compress.h"

#include "lib/config/opt.h"

struct powersgd_params {
	size_t rank;
};

static const struct opt options[] = {
	{ "rank", OPT_COUNT, offsetof(struct powersgd_params, rank), "4",
	  "rank of the approximation", 1, 1024 },
	{ 0 },
};

/* 0, uncompressed, where factors would not be smaller; so a rank is less than both sides. */
static size_t powersgd_rank_of(const void *params, size_t rows, size_t columns)
{
	const struct powersgd_params *powersgd = params;

	return powersgd->rank * (rows + columns) < rows * columns ? powersgd->rank : 0;
}

const struct compressor compress_powersgd = {
	.entry = { .name = "powersgd",
		   .summary = "low-rank approximation of matrices, with error feedback",
		   .options = options,
		   .params_size = sizeof(struct powersgd_params) },
	.payload = PAYLOAD_FACTORS,
	.feedback = { .kind = FEEDBACK_CLASSIC },
	.rank = powersgd_rank_of,
};
