/* Limits what the coordinator of an unattended run can do on this host. */
#define _GNU_SOURCE /* memfd_create */
#include "runtime/agent/confinement.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/control.h"
#include "lib/system/file.h"
#include "runtime/agent/address.h"
#include "runtime/transport/fd_socket.h"

#define VARIABLE      "DSTRAIN_CONFINED"
#define PLAN_VARIABLE "DSTRAIN_CONFINED_PLAN"

enum { FIRST_PORT = 1 << 16 }; /* lower numbers name the sockets of orphans */

int confinement_begin(const char *workdir, const struct buf *plan, struct error *err)
{
	int fd = memfd_create("plan", MFD_CLOEXEC);
	SCOPED_FREE char *path = xasprintf("/proc/%d/fd/%d", (int)getpid(), fd);

	if (fd < 0 || file_write_all(fd, plan->data, plan->length) < 0)
		return error_set(err, "cannot keep the run configuration: %s", strerror(errno));
	setenv(VARIABLE, workdir, 1);
	setenv(PLAN_VARIABLE, path, 1);
	return 0;
}

/* Keeps only the sections of *recipe that depend on the ranks. */
static int restrict_recipe(char **recipe, const char *original, struct error *err)
{
	static const char *const sections[] = { "sync", "compress", "parallel", "fault" };
	SCOPED(settings_release) struct settings ours = { 0 }, theirs = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };
	struct buf text = { 0 };

	if (recipe_parse(&ours, original, strlen(original), "recipe", &problems, err) < 0 ||
	    recipe_parse(&theirs, *recipe, strlen(*recipe), "recipe", &problems, err) < 0)
		return -1;
	for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
		settings_remove(&ours, sections[i]);
		for (size_t k = 0; k < theirs.count; k++) {
			const char *key = theirs.entries[k].key;
			SCOPED_FREE char *section = xstrndup(key, strcspn(key, "."));

			if (strcmp(section, sections[i]) == 0)
				settings_copy(&ours, key, &theirs.entries[k]);
		}
	}
	settings_print(&ours, &text);
	free(*recipe);
	*recipe = buf_take(&text);
	return 0;
}

/* A worker receives one plan and never releases it, so the replaced members are not freed either.
 */
int confinement_restrict(struct control_plan *plan, struct error *err)
{
	SCOPED(control_reader_release) struct control_reader reader = { 0 };
	struct control_frame frame;
	struct control_plan own;

	if (!confinement_applies())
		return 0;
	if (file_read(&reader.in, getenv(PLAN_VARIABLE), SIZE_MAX / 2, err) < 0 ||
	    control_next(&reader, &frame, err) <= 0 || control_get_plan(&own, &frame, err) < 0)
		return -1;
	plan->schema = own.schema;
	plan->network = own.network;
	plan->data_addr = own.data_addr;
	plan->ports = own.ports;
	plan->dialled = own.dialled;
	plan->cache_dir = own.cache_dir;
	plan->work = own.work;
	plan->store = own.store;
	plan->files = own.files;
	plan->paths = own.paths;
	plan->digests = own.digests;
	plan->owner = own.owner;
	plan->umask = own.umask;
	plan->orphans_s = 0;
	return restrict_recipe(&plan->recipe, own.recipe, err);
}

bool confinement_applies(void)
{
	return getenv(VARIABLE);
}

bool confinement_allows_directory(const char *path)
{
	const char *workdir = getenv(VARIABLE);

	return !workdir || (workdir[0] && strcmp(path, workdir) == 0);
}

/* CACHE/saved/ID.KIND belongs to the directory CACHE/work/ID. */
bool confinement_allows_store(const char *path)
{
	const char *workdir = confinement_applies() ? getenv(VARIABLE) : "";
	SCOPED_FREE char *work = path_parent(workdir), *cache = path_parent(work);
	SCOPED_FREE char *store = backup_store_path(cache, path_base(workdir), BACKUP_OUTPUTS);

	return !confinement_applies() || (workdir[0] && strcmp(path, store) == 0);
}

/* An abstract socket, named after the run and the port, marks the port as a rank's. */
static bool take_mark(struct fd_socket *mark, uint16_t port)
{
	const char *text = getenv("DSTRAIN_RUN");
	unsigned long long run = 0;

	sscanf(text ? text : "", "%llx", &run);
	return fd_socket_open_named(mark, run, FIRST_PORT + port, IGNORE_ERROR) == 0;
}

void confinement_open_port(uint16_t port)
{
	struct fd_socket mark;

	if (confinement_applies())
		take_mark(&mark, port);
}

bool confinement_allows_port(const char *address, uint16_t port)
{
	SCOPED_FREE char *interface = confinement_applies() ? address_interface(address) : NULL;
	struct fd_socket mark;

	if (!interface || !take_mark(&mark, port))
		return interface || !confinement_applies();
	fd_socket_close(&mark);
	return false;
}
