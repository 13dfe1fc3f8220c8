/* Explains scheduling decisions. */
#include "lib/base/buf.h"
#include "lib/base/units.h"
#include "lib/schedule/order.h"
#include "lib/schedule/stretch.h"

/* The job with slots that stands closest before `job` in the policy's order, or, if there is none,
 * one in its turn; NULL: neither. */
static const struct schedule_job *find_ahead(const size_t *slots, const struct schedule_env *env,
					     const struct schedule_job *job)
{
	const struct schedule_policy *policy = order_policy(env);
	const struct schedule_job *ahead = NULL, *turn = NULL;

	for (size_t i = 0; i < env->job_count; i++) {
		const struct schedule_job *other = &env->jobs[i];

		if (!slots[i] || other == job)
			continue;
		if (order_is_aged(policy, other))
			turn = other;
		if (order_compare(policy, other, job) < 0 &&
		    (!ahead || order_compare(policy, other, ahead) > 0))
			ahead = other;
	}
	return ahead ? ahead : turn;
}

static const char *why_ahead(const struct schedule_env *env, const struct schedule_job *ahead,
			     const struct schedule_job *job)
{
	const struct schedule_policy *policy = order_policy(env);

	if (ahead->top > job->top)
		return "has priority";
	if (order_compare(policy, ahead, job) > 0)
		return "has waited too long";
	return order_rank(policy, ahead) < order_rank(policy, job) ? policy->ahead
								   : "was submitted earlier";
}

static void explain_waiting(struct buf *out, const size_t *slots, const struct schedule_env *env,
			    const struct schedule_job *job)
{
	const struct schedule_job *ahead = find_ahead(slots, env, job);
	size_t spare = env->slots + env->lent;

	for (size_t i = 0; i < env->job_count; i++)
		spare -= slots[i];
	buf_addf(out, "needs %zu slot%s, ", job->least, job->least == 1 ? "" : "s");
	if (job->least > env->slots + env->lent)
		buf_addf(out, "but the hosts have only %zu", env->slots + env->lent);
	else if (spare >= job->least)
		buf_addf(out, "but its hosts are busy or reserved for an earlier job");
	else if (spare)
		buf_addf(out, "but only %zu %s free", spare, spare == 1 ? "is" : "are");
	else
		buf_addf(out, "but none is free");
	if (ahead && job->least <= env->slots + env->lent)
		buf_addf(out, "; job %u (%s) %s", ahead->id, ahead->name,
			 why_ahead(env, ahead, job));
}

char *schedule_reason(const size_t *slots, const struct schedule_env *env, size_t job)
{
	const struct schedule_job *self = &env->jobs[job];
	bool grows = slots[job] > self->least;
	double saves_s = grows ? stretch_saves(self, self->least, slots[job]) : 0;
	struct buf out = { 0 };

	if (self->held)
		buf_addf(&out, "paused by the user");
	else if (!slots[job])
		explain_waiting(&out, slots, env, self);
	else if (grows && saves_s <= 0)
		buf_addf(&out, "using idle slots, without a gain");
	else if (grows)
		buf_addf(&out, "ends %s sooner on %zu slots than on %zu",
			 units_show_seconds(saves_s).text, slots[job], self->least);
	else if (order_is_aged(order_policy(env), self))
		buf_addf(&out, "scheduled after waiting %s",
			 units_show_seconds(self->waited_s).text);
	else
		buf_addf(&out, "running on its minimum number of slots");
	return buf_take(&out);
}
