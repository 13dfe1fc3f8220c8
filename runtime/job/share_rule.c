/* Rules for the split of a batch over the ranks, and the maximum part of one rank. */
#include "runtime/job/share_rule.h"

#include "lib/base/slice.h"

/* Maximum part, in equal parts: every rank needs memory for it. */
enum { MOST_TIMES = 4 };

const char *const share_rules[] = { "equal", "measured", NULL };
const char *const command_share_rules[] = { "equal", "measured", "auto", NULL };

size_t share_most(enum share_rule rule, size_t batch, size_t world)
{
	size_t equal = slice_pieces(batch, world);

	if (rule == SHARE_EQUAL)
		return equal;
	return equal * MOST_TIMES < batch ? equal * MOST_TIMES : batch;
}
