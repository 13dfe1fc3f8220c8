/* Operations common to all training backends. */
#include "runtime/job/backend.h"

#include <stdlib.h>

#include "runtime/job/method.h"
#include "runtime/sync/core/sync.h"

void backend_free(struct backend *backend)
{
	if (!backend)
		return;
	free(backend->report.device);
	free(backend->report.software);
	free(backend->report.notes);
	free(backend->outline);
	free(backend->job);
	if (backend->method_state)
		backend->method->free_state(backend->method_state);
	model_free(backend->layout.whole);
	backend->ops->free(backend);
}

int backend_fetch(struct backend *backend, struct error *err)
{
	struct sync_range all = { .count = model_count(backend->model), .slots = true };

	return backend->ops->fetch ? backend->ops->fetch(backend, err)
				   : backend_lend(backend, &all, err);
}

int backend_lend(struct backend *backend, const struct sync_range *range, struct error *err)
{
	return backend->ops->lend ? backend->ops->lend(backend, range, err) : 0;
}

const struct backend *backend_whole(const struct backend *backend)
{
	return backend->wrapped ? backend->wrapped : backend;
}

size_t backend_slots(const struct backend *backend)
{
	const char *name;
	size_t count = 0;

	while (backend->ops->slot && backend->ops->slot(backend, count, &name))
		count++;
	return count;
}

float *backend_slot(const struct backend *backend, size_t i)
{
	const char *name;

	/* cppcheck-suppress returnDanglingLifetime ; the result points into the backend */
	return backend->ops->slot(backend, i, &name);
}

const struct model *backend_undivided(const struct backend *backend)
{
	return backend->layout.whole ? backend->layout.whole : backend->model;
}

void backend_ignore_ready(void *arg, size_t offset, size_t count)
{
	(void)arg;
	(void)offset;
	(void)count;
}
