/* Detects from the times of training steps that the links may have changed. */
#include "lib/links/slowdown.h"

#include <math.h>

enum { SLOW_SAMPLES = 2, QUICK_SAMPLES = 5 }; /* in succession, that show a change */

static const double COLLAPSED = 0.7, COLLAPSED_S = 1; /* such a wait needs no confirmation */
static const double FIRST_PAUSE_S = 4;

void slowdown_add(struct slowdown *slowdown, const struct slowdown_sample *sample)
{
	double excess = sample->excess_s / sample->step_s;

	slowdown->elapsed_s += sample->step_s * sample->steps;
	slowdown->slow = excess > SLOWDOWN_SLOW ? slowdown->slow + 1 : 0;
	if (excess > COLLAPSED && sample->excess_s * sample->steps > COLLAPSED_S)
		slowdown->slow = SLOW_SAMPLES;
	slowdown->quick = sample->quick ? slowdown->quick + 1 : 0;
}

bool slowdown_is_due(const struct slowdown *slowdown)
{
	return (slowdown->slow >= SLOW_SAMPLES || slowdown->quick >= QUICK_SAMPLES) &&
	       slowdown->elapsed_s >= slowdown->measure_at_s;
}

void slowdown_measured(struct slowdown *slowdown, double least_s)
{
	double pause_s = ldexp(FIRST_PAUSE_S, slowdown->measurements++);

	slowdown->slow = slowdown->quick = 0;
	slowdown->measure_at_s = slowdown->elapsed_s + fmax(pause_s, least_s);
}
