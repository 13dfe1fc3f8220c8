/* Formats a point in time. */
#ifndef DSTRAIN_CMD_CLI_MOMENT_H
#define DSTRAIN_CMD_CLI_MOMENT_H

#include "lib/base/units.h"

/* "2026-11-21 04:20:59", in local time; "-" for 0. */
struct units_text moment_show(double wall_s);

#endif
