/* Simulated hosts that are available only at certain times of day. */
#include "lib/schedule/capacity.h"

#include <math.h>
#include <stdint.h>

#include "lib/base/numbers.h"

enum { DAY_S = 86400, HOUR_S = 3600, MINUTE_S = 60 };

/* Seconds since the last midnight. */
static double time_of_day(double now)
{
	double time = fmod(now, DAY_S);

	return time < 0 ? time + DAY_S : time;
}

size_t capacity_lent(const struct capacity_loans *loans, double now)
{
	double hour = time_of_day(now) / HOUR_S, part;

	if (loans->from_h < loans->to_h)
		return hour >= loans->from_h && hour < loans->to_h ? loans->hosts : 0;
	if (loans->from_h > loans->to_h)
		return hour >= loans->from_h || hour < loans->to_h ? loans->hosts : 0;
	part = (1 + cos(2 * acos(-1) * (hour - 4) / 24)) / 2;
	return (size_t)((double)loans->hosts * (loans->low + (loans->high - loans->low) * part));
}

size_t capacity_away(const struct capacity_owned *owned, size_t count, double now)
{
	int minute = (int)(time_of_day(now) / MINUTE_S);
	size_t slots = 0;

	for (size_t i = 0; i < count; i++)
		slots += owner_allows(&owned[i].owner, minute) ? 0 : owned[i].slots;
	return slots;
}

size_t capacity_least_away(const struct capacity_owned *owned, size_t count, double span_s)
{
	enum { MINUTES = DAY_S / MINUTE_S };
	size_t away[MINUTES], least = SIZE_MAX;
	size_t span = span_s < DAY_S ? (size_t)(span_s / MINUTE_S) : MINUTES;

	for (size_t i = 0; i < MINUTES; i++)
		away[i] = capacity_away(owned, count, (double)i * MINUTE_S);
	for (size_t from = 0; from < MINUTES; from++) {
		size_t most = away[from];

		for (size_t i = 1; i < span && most < least; i++)
			if (away[(from + i) % MINUTES] > most)
				most = away[(from + i) % MINUTES];
		least = numbers_min(most, least);
	}
	return least;
}
