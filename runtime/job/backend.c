/* Operations common to all training backends. */
#include "runtime/job/backend.h"

#include <stdlib.h>

void backend_free(struct backend *backend)
{
	if (!backend)
		return;
	free(backend->device);
	free(backend->software);
	free(backend->notes);
	free(backend->outline);
	free(backend->job);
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
