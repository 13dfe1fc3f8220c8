/* Expected ends of jobs: replays the scheduler until they have ended. */
#include "lib/queue/forecast.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/schedule/schedule.h"

enum {
	TURNS = 1000,
	WORK = 20000, /* limit of jobs times turns, which keeps long queues cheap */
};

#define TURN_S 1800.0 /* decisions depend on the slot time that jobs had */

static double left_s(const struct schedule_job *job, size_t slots)
{
	return slots && !isnan(job->steps_left) ? job->steps_left * job->step_s[slots] : INFINITY;
}

/* Lets time pass until the next end or turn; returns how long. */
static double pass(struct schedule_job *jobs, const size_t *slots, size_t count)
{
	double passed_s = TURN_S;

	for (size_t i = 0; i < count; i++)
		passed_s = fmin(passed_s, left_s(&jobs[i], slots[i]));
	for (size_t i = 0; i < count; i++) {
		struct schedule_job *job = &jobs[i];

		if (slots[i] && !job->now)
			job->trained_s = 0;
		if (!slots[i] && job->now)
			job->waited_s = 0;
		job->now = slots[i];
		job->lent = job->lent < job->now ? job->lent : job->now;
		job->service_s += passed_s * (double)slots[i];
		*(slots[i] ? &job->trained_s : &job->waited_s) += passed_s;
		if (slots[i] && !isnan(job->steps_left))
			job->steps_left =
				left_s(job, slots[i]) <= passed_s
					? 0
					: job->steps_left - passed_s / job->step_s[slots[i]];
	}
	return passed_s;
}

void forecast(double *ends_s, const struct schedule_env *env)
{
	SCOPED_FREE struct schedule_job *jobs = xcalloc(env->job_count, sizeof(*jobs));
	SCOPED_FREE size_t *slots = xcalloc(env->job_count, sizeof(*slots));
	SCOPED_FREE size_t *numbers = xcalloc(env->job_count, sizeof(*numbers));
	struct schedule_env then = *env;
	double at = 0;

	memcpy(jobs, env->jobs, env->job_count * sizeof(*jobs));
	then.jobs = jobs;
	for (size_t i = 0; i < env->job_count; i++) {
		ends_s[i] = NAN;
		numbers[i] = i;
	}
	for (size_t turn = 0, work = 0; turn < TURNS && work < WORK && then.job_count; turn++) {
		size_t kept = 0;

		work += then.job_count;
		schedule(slots, &then);
		at += pass(jobs, slots, then.job_count);
		for (size_t i = 0; i < then.job_count; i++) {
			if (jobs[i].steps_left <= 0) {
				ends_s[numbers[i]] = at;
				continue;
			}
			jobs[kept] = jobs[i];
			numbers[kept++] = numbers[i];
		}
		then.job_count = kept;
	}
}
