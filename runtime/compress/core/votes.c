/* Signs of one magnitude, one bit per element. */
#include "runtime/compress/core/votes.h"

#include "lib/base/buf.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/compress.h"

size_t votes_encode(const float *x, size_t count, unsigned char *out)
{
	struct codes_plan plan = { .kernel = kernels()->code_signs };

	codes_encode(&plan, x, count, 1, out);
	return bits_size(count, 1);
}

int votes_decode_add(const unsigned char *bytes, size_t length, size_t header, float size,
		     float scale, float *y, size_t count, struct error *err)
{
	if (codes_check_length(length, count ? header + bits_size(count, 1) : 0, err) < 0)
		return -1;
	if (count == 0)
		return 0;
	if (header > 0) {
		size = codes_get_scale(bytes);
		if (codes_check_scale(size, err) < 0)
			return -1;
	}
	if (codes_check_end(bytes + header, count, 1, err) < 0)
		return -1;
	codes_add(bytes + header, count, 1, (float[]){ scale * size, -(scale * size) }, y);
	return 0;
}

bool votes_tie(uint64_t position, uint64_t step)
{
	uint64_t mixed = (position + 1) * UINT64_C(0x9e3779b97f4a7c15) +
			 (step + 1) * UINT64_C(0xbf58476d1ce4e5b9);

	return (mixed ^ mixed >> 31) * UINT64_C(0x94d049bb133111eb) >> 63;
}

void votes_advise(const struct compress_conditions *conditions, double good, struct buf *out)
{
	if (conditions->uneven_labels && conditions->ranks > 2) {
		buf_addf(out,
			 "majority voting loses accuracy on non-IID data, because ranks with rare "
			 "classes are outvoted; set compress.scheme=sign, which sums scaled signs");
		return;
	}
	if (conditions->rate <= 4 * good)
		return;
	buf_addf(out,
		 "the learning rate is too high for majority voting, which moves every weight by "
		 "the full rate in each step; set %s=%.1g",
		 conditions->of_script ? "the script's lr" : "train.optimizer.lr",
		 good * (1 - conditions->momentum));
}
