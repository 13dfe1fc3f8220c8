/* Detects calls into NVIDIA's libraries that do not return. */
#include "runtime/gpu/gpu_watch.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"

#define TIMEOUT_VARIABLE "DSTRAIN_GPU_TIMEOUT"
#define TIMEOUT_S	 300.0 /* less than NCCL's limit in training, so that the GPU is blamed */
#define LATE_S		 10.0
#define LEAST_NCCL_S	 5.0 /* a call that is only slow must not prevent the fallback */

static _Thread_local struct gpu_watch *own;

int gpu_watch_attach(struct gpu_watch *watch, struct error *err)
{
	const char *text = getenv(TIMEOUT_VARIABLE);
	double seconds = TIMEOUT_S;

	if (text && *text && (units_seconds(&seconds, text, err) < 0 || seconds <= 0))
		return error_set(
			err, TIMEOUT_VARIABLE ": expected a positive time such as 20m, got '%s'",
			text);
	watch->timeout_s = seconds;
	own = watch;
	return 0;
}

void gpu_watch_select(int gpu)
{
	if (own)
		own->gpu = gpu;
}

void gpu_watch_begin(double nccl_s)
{
	if (!own || own->calls % 2)
		return;
	own->nccl_s = nccl_s > 0 ? fmax(nccl_s, LEAST_NCCL_S) : 0;
	own->calls++;
}

int gpu_watch_end(int status)
{
	if (own && own->calls % 2)
		own->calls++;
	return status;
}

int gpu_watch_check(struct gpu_watch *watch, struct error *err)
{
	double now = clock_now(), nccl_s = watch->nccl_s;
	double limit_s = nccl_s > 0 ? nccl_s : watch->timeout_s;
	unsigned calls = watch->calls;

	if (calls % 2 && calls == watch->seen)
		watch->waited_s += fmin(now - watch->looked, 1); /* a suspension does not count */
	else
		watch->waited_s = 0;
	watch->seen = calls;
	watch->looked = now;
	if (watch->waited_s == 0 || watch->waited_s < limit_s)
		return 0;
	if (nccl_s > 0)
		return error_set(err,
				 "a call to NCCL did not return within %s; set DSTRAIN_NCCL=no to "
				 "train without NCCL, or try NCCL_P2P_DISABLE=1",
				 units_show_seconds(limit_s).text);
	return error_set(
		err,
		"GPU %d did not respond within %s; check nvidia-smi and the kernel log, or "
		"increase " TIMEOUT_VARIABLE " if a step takes that long",
		watch->gpu, units_show_seconds(limit_s).text);
}

bool gpu_watch_is_late(const struct gpu_watch *watch)
{
	return watch->waited_s > 0 && watch->nccl_s == 0 &&
	       watch->waited_s >= fmin(LATE_S, watch->timeout_s / 2);
}
