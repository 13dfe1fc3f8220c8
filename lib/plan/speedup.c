/* The gain of `--auto` or of a single host, as text. */
#include "lib/plan/speedup.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/plan/choice.h"

const struct choice *speedup_baseline(const struct choices *choices)
{
	for (size_t i = 1; i < choices->count; i++)
		if (choices->entries[i].level == CHOICE_EXACT && !choices->entries[i].keeps)
			return &choices->entries[i];
	return &choices->entries[0];
}

char *speedup_advice(const struct choice *best, double step_s, double least, double most)
{
	double auto_s = best->step_s * best->factor;
	bool single = best->single_s <= auto_s;
	double gain = step_s / (single ? best->single_s : auto_s), unit;

	if (!isfinite(gain) || gain < least)
		return NULL;
	gain = fmin(gain, most);
	unit = pow(10, floor(log10(gain)) - 1); /* two significant digits */
	gain = fmin(round(gain / unit), floor(most / unit)) * unit;
	return xasprintf("%s would be about %.*f times faster",
			 single ? "one host alone" : "--auto", gain < 10, gain);
}
