/* Formats a point in time. */
#include "cmd/cli/moment.h"

#include <time.h>

struct units_text moment_show(double wall_s)
{
	time_t seconds = (time_t)wall_s;
	struct units_text out;
	struct tm local;

	if (wall_s <= 0 || !localtime_r(&seconds, &local) ||
	    strftime(out.text, sizeof(out.text), "%Y-%m-%d %H:%M:%S", &local) == 0)
		return units_format("-");
	return out;
}
