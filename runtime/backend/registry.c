/* Selects the training backend of a job. */
#include "runtime/backend/registry.h"

#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/script/script.h"
#include "runtime/train/builtin.h"

int backend_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	const struct method *method = job_method(env->job);

	if (env->job->script.file)
		return script_new(out, env, err);
	if (!method->create)
		return builtin_new(out, env, err);
	if (method->create(out, env, err) < 0)
		return -1;
	(*out)->method = method;
	return 0;
}
