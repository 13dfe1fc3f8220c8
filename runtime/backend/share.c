/* Split of a batch over the ranks: equal, or in proportion to their speed. */
#include "runtime/backend/share.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/plan/shares.h"
#include "lib/system/log.h"
#include "runtime/backend/calibrate.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/job/fault.h"
#include "runtime/job/job.h"

enum { STEPS = 9 }; /* draws of injected stragglers in a speed measurement */

int shares_measure(struct shares *out, const struct backend_env *env, const struct fault *fault,
		   struct error *err)
{
	double step_s, lasts[STEPS];
	size_t samples;

	if (calibrate(env, &step_s, NULL, err) < 0)
		return -1;
	for (size_t i = 0; i < STEPS; i++)
		lasts[i] = fault_lasts(fault, i, step_s);
	slice_start(env->job->params.batch, env->world, env->rank, &samples);
	*out = (struct shares){ .world = env->world,
				.batch = env->job->params.batch,
				.speed = (double)samples / numbers_median(lasts, STEPS) };
	out->samples = xcalloc(out->world, sizeof(*out->samples));
	out->part = xcalloc(out->world, sizeof(*out->part));
	return 0;
}

int shares_agree(struct shares *shares, struct net *net, const struct group *world,
		 struct error *err)
{
	SCOPED_FREE float *speed = xcalloc(shares->world, sizeof(*speed));

	speed[world->ranks[world->index]] = (float)shares->speed;
	if (coll_allreduce(net, world, COLL_AUTO, speed, shares->world, err) < 0)
		return -1;
	shares_allot(speed, shares->world, shares->batch,
		     share_most(SHARE_MEASURED, shares->batch, shares->world), shares->samples);

	return shares_settle(shares, err);
}

int shares_settle(struct shares *shares, struct error *err)
{
	size_t most = share_most(SHARE_MEASURED, shares->batch, shares->world);
	double sum = 0;

	for (size_t r = 0; r < shares->world; r++) {
		double samples = shares->samples[r];

		if (!(samples >= 1 && samples <= (double)most))
			return error_set(
				err,
				"train.share: rank %zu cannot take %g samples from a batch of %zu; "
				"if you changed train.batch, restore its original value",
				r, samples, shares->batch);
		shares->part[r] = samples / (double)shares->batch;
		sum += samples;
	}
	if (shares->world && sum != (double)shares->batch)
		return error_set(err,
				 "the checkpoint has a batch size of %.0f, but train.batch is %zu; "
				 "the batch size cannot change on resume when train.share is set",
				 sum, shares->batch);
	return 0;
}

size_t shares_first(const struct shares *shares, unsigned rank)
{
	double first = 0;

	for (unsigned r = 0; r < rank; r++)
		first += shares->samples[r];
	return (size_t)first;
}

void shares_log(const struct shares *shares)
{
	SCOPED_BUF struct buf text = { 0 };

	for (size_t r = 0; r < shares->world; r++)
		buf_addf(&text, " %.0f", shares->samples[r]);
	log_info("batch size per rank:%s", buf_text(&text));
}

void shares_release(struct shares *shares)
{
	free(shares->samples);
	free(shares->part);
	*shares = (struct shares){ 0 };
}
