/* The training backends: one line each. */
#include "runtime/backend/registry.h"

#include "runtime/job/job.h"
#include "runtime/methods/ist/subnet_job.h"
#include "runtime/methods/ist/subnets.h"
#include "runtime/methods/vertical/job_vertical.h"
#include "runtime/methods/vertical/vertical.h"
#include "runtime/script/script.h"
#include "runtime/train/builtin.h"

static bool has_script(const struct job *job)
{
	return job->script.file != NULL;
}

/* The first match runs the job. The last entry has no condition. */
static const struct backend_kind {
	bool (*matches)(const struct job *job);
	int (*create)(struct backend **out, const struct backend_env *env, struct error *err);
} kinds[] = {
	{ has_script, script_new },
	{ job_trains_subnets, subnets_new },
	{ job_is_vertical, vertical_new },
	{ NULL, builtin_new },
};

int backend_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	const struct backend_kind *kind = kinds;

	while (kind->matches && !kind->matches(env->job))
		kind++;
	return kind->create(out, env, err);
}
