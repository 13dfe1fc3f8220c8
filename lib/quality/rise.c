/* A rise must be large compared with the loss, with its fall so far, and with its noise. */
#include "lib/quality/rise.h"

#include <math.h>

enum { HIGH_BLOCKS = 3 };

static const double OF_LOSS = 0.25, OF_FALL = 0.15, ERRORS = 3;

bool rise_add(struct rise *rise, uint64_t step, double loss)
{
	double error, margin;

	if (!isfinite(loss))
		return false;
	rise->sum += loss;
	rise->squares += loss * loss;
	if (++rise->count < RISE_BLOCK)
		return false;
	rise->last = rise->sum / RISE_BLOCK;
	error = sqrt(fmax(rise->squares / RISE_BLOCK - rise->last * rise->last, 0) /
		     (RISE_BLOCK - 1));
	rise->sum = rise->squares = rise->count = 0;
	if (rise->first == 0)
		rise->first = rise->last;
	if (rise->least_step == 0 || rise->last < rise->least) {
		rise->least = rise->last;
		rise->least_error = error;
		rise->least_step = step;
	}
	margin = fmax(OF_LOSS * fabs(rise->least), OF_FALL * (rise->first - rise->least)) +
		 ERRORS * rise->least_error;
	rise->high = rise->last - error > rise->least + margin ? rise->high + 1 : 0;
	return rise->high == HIGH_BLOCKS;
}
