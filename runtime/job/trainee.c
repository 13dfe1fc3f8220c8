/* What a rank trains: a built-in model with its data and its optimizer, or a script of the user's.
 */
#include "runtime/job/trainee.h"

#include <stdlib.h>

#include "runtime/job/job.h"

int trainee_new(struct trainee **out, const struct trainee_env *env, struct error *err)
{
	return env->job->script.file ? script_new(out, env, err) : builtin_new(out, env, err);
}

void trainee_free(struct trainee *trainee)
{
	if (!trainee)
		return;
	free(trainee->device);
	free(trainee->software);
	free(trainee->notes);
	free(trainee->outline);
	free(trainee->exchange);
	trainee->ops->free(trainee);
}

size_t trainee_slots(const struct trainee *trainee)
{
	const char *name;
	size_t count = 0;

	while (trainee->ops->slot && trainee->ops->slot(trainee, count, &name))
		count++;
	return count;
}
