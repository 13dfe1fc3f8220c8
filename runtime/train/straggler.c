/* Injected stragglers. */
#include "runtime/train/straggler.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "runtime/train/gate.h"
#include "runtime/train/loop_state.h"
#include "runtime/transport/transport.h"

static const double CHECK_INTERVAL_S = 0.1;

void straggler_delay(struct loop *loop, size_t step, double start, double fraction)
{
	double now = clock_now();
	double until = start + fraction * fault_lasts(&loop->fault, step, (now - start) / fraction);

	while (now < until && net_check_all(loop->all, IGNORE_ERROR) == 0) {
		if (!gate_sleep(loop->gate, fmin(until, now + CHECK_INTERVAL_S)))
			return;
		now = clock_now();
	}
}
