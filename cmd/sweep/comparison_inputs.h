/* Warnings about runs whose scores are not comparable because of their data. */
#ifndef DSTRAIN_CMD_SWEEP_COMPARISON_INPUTS_H
#define DSTRAIN_CMD_SWEEP_COMPARISON_INPUTS_H

#include <stddef.h>

struct subject;

/* Names the runs that used other data than the first, or may have been tested on training samples.
 * Skips runs without a record of their inputs. */
void comparison_warn_inputs(const struct subject *runs, size_t count);

#endif
