/* What a rank trains: a built-in model with its data and its optimizer, or a script of the user's.
 */
#include "runtime/job/backend.h"

#include <stdlib.h>

#include "runtime/job/job.h"

int backend_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	return env->job->script.file ? script_new(out, env, err) : builtin_new(out, env, err);
}

void backend_free(struct backend *backend)
{
	if (!backend)
		return;
	free(backend->device);
	free(backend->software);
	free(backend->notes);
	free(backend->outline);
	free(backend->exchange);
	backend->ops->free(backend);
}

int backend_fetch(struct backend *backend, struct error *err)
{
	return backend->ops->fetch ? backend->ops->fetch(backend, err) : 0;
}

size_t backend_slots(const struct backend *backend)
{
	const char *name;
	size_t count = 0;

	while (backend->ops->slot && backend->ops->slot(backend, count, &name))
		count++;
	return count;
}
