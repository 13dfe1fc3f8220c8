/* PowerSGD (Vogels, Karimireddy and Jaggi, NeurIPS 2019): low-rank factors of matrices, which can
 * be added in flight by runtime/exchange/exchange_factors.c, or rounded by scaled_factors.c. */
#include "runtime/compress/core/compress.h"

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "lib/plan/cost.h"

enum { LEAST_BITS = 2, MOST_BITS = 8, FLOAT_BITS = 32, LEAST_RANK = 8 };

struct powersgd_params {
	size_t bits; /* first, for compress_rounding */
	size_t rank;
};

static const struct opt options[] = {
	{ "rank", OPT_COUNT, offsetof(struct powersgd_params, rank), "4",
	  "rank of the approximation", 1, 1024 },
	{ "bits", OPT_COUNT, offsetof(struct powersgd_params, bits), "32",
	  "bits per value of a factor: 2 to 8, best 3 with a higher rank; or 32" },
	{ 0 },
};

static size_t powersgd_rank_of(const void *params, size_t rows, size_t columns)
{
	const struct powersgd_params *powersgd = params;

	return cost_factors_rank(powersgd->rank, rows, columns);
}

static size_t powersgd_width(const void *params)
{
	const struct powersgd_params *powersgd = params;

	return powersgd->bits < FLOAT_BITS ? powersgd->bits : 0;
}

static int powersgd_check(const void *params, size_t ranks, struct error *err)
{
	size_t bits = ((const struct powersgd_params *)params)->bits;

	(void)ranks;
	if ((bits >= LEAST_BITS && bits <= MOST_BITS) || bits == FLOAT_BITS)
		return 0;
	return error_set(err, "bits must be 2 to 8, or 32, not %zu", bits);
}

static void powersgd_advise(const void *params, const struct compress_conditions *conditions,
			    struct buf *out)
{
	const struct powersgd_params *powersgd = params;

	if (powersgd_width(params) && powersgd->rank < LEAST_RANK && conditions->ranks > 1)
		buf_addf(out, "rounded factors of rank %zu slow training; set compress.rank=24",
			 powersgd->rank);
}

const struct compressor compress_powersgd = {
	.entry = { .name = "powersgd",
		   .summary = "low-rank approximation of matrices, with error feedback",
		   .options = options,
		   .params_size = sizeof(struct powersgd_params) },
	.payload = PAYLOAD_FACTORS,
	.feedback = { .kind = FEEDBACK_CLASSIC },
	.planning = { .advise = powersgd_advise, .check = powersgd_check },
	.rank = powersgd_rank_of,
	.width = powersgd_width,
};
