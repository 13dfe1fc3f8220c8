/* Signs, one bit per element: scaled by the mean of |x|, or as votes. */
#include "runtime/compress/core/signs.h"

#include "lib/base/buf.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/sign_blocks.h"
#include "runtime/compress/core/votes.h"

size_t signs_bound(const void *params, size_t count)
{
	const struct signs_params *signs = params;
	struct sign_blocks blocks = { .length = signs->block };

	return signs->vote ? bits_size(count, 1) : sign_blocks_bound(blocks, count);
}

size_t signs_encode(const void *params, const struct compress_input *input, unsigned char *out)
{
	const struct signs_params *signs = params;
	struct sign_blocks blocks = { .length = signs->block };

	return signs->vote ? votes_encode(input->x, input->count, out)
			   : sign_blocks_encode(blocks, input->x, input->count, out);
}

int signs_decode_add(const void *params, const unsigned char *bytes, size_t length, float scale,
		     float *y, size_t count, struct error *err)
{
	const struct signs_params *signs = params;
	struct sign_blocks blocks = { .length = signs->block };

	return signs->vote ? votes_decode_add(bytes, length, 0, 1, scale, y, count, err)
			   : sign_blocks_decode_add(blocks, bytes, length, scale, y, count, err);
}

enum vote signs_vote(const void *params)
{
	return ((const struct signs_params *)params)->vote ? VOTE_SIGNS : VOTE_NO;
}

bool signs_votes(const void *params)
{
	return ((const struct signs_params *)params)->vote;
}

void signs_advise(const void *params, const struct compress_conditions *conditions, struct buf *out)
{
	if (!signs_votes(params))
		return;
	if (conditions->adaptive)
		buf_addf(out, "majority voting on signs trains poorly with an adaptive optimizer; "
			      "set compress.scheme=sign and compress.vote=no");
	else
		votes_advise(conditions, 0.001, out);
}
