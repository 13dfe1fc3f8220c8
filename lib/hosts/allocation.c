/* Discovers the hosts that a batch scheduler has allocated to the current job. */
#include "lib/hosts/allocation.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/host_names.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/slurm_gpus.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { NODE_FILE_BYTES = 1 << 24 };

/* Hosts in order; consecutive entries for one host are merged. */
struct allocation {
	struct opt_texts names;
	uint64_t *slots; /* [names.count] */
};

static void add_slots(struct allocation *to, const char *name, uint64_t slots)
{
	struct opt_texts *names = &to->names;

	if (names->count && strcmp(names->values[names->count - 1], name) == 0) {
		to->slots[names->count - 1] += slots;
		return;
	}
	to->slots = xgrow(to->slots, names->count, sizeof(*to->slots));
	to->slots[names->count] = slots;
	ARRAY_APPEND(names->values, names->count, xstrdup(name));
}

static void allocation_release(struct allocation *all)
{
	opt_texts_release(&all->names);
	free(all->slots);
}

/* Iterates over the task counts per host in "2(x3),1"; 0 at the end. */
struct tasks {
	const char *next;
	uint64_t count, left;
};

/* Reads the digits at *text and advances past them; 0 if there are none. */
static uint64_t take_count(const char **text)
{
	size_t digits = strspn(*text, "0123456789");
	SCOPED_FREE char *copy = xstrndup(*text, digits);
	uint64_t count = 0;

	*text += digits;
	return units_count(&count, copy, IGNORE_ERROR) < 0 ? 0 : count;
}

static uint64_t next_tasks(struct tasks *tasks)
{
	if (tasks->left == 0) {
		if (!tasks->next || !*tasks->next)
			return 0;
		tasks->count = take_count(&tasks->next);
		tasks->left = 1;
		if (strncmp(tasks->next, "(x", 2) == 0) {
			tasks->next += 2;
			tasks->left = take_count(&tasks->next);
		}
		tasks->next += strcspn(tasks->next, ",");
		tasks->next += *tasks->next == ',';
		if (tasks->left == 0)
			return 0;
	}
	tasks->left--;
	return tasks->count;
}

/* SLURM_TASKS_PER_NODE is that of the whole job only in the shell of the job, not within srun. */
static bool fits(const char *text, size_t hosts)
{
	struct tasks tasks = { .next = text };

	for (size_t i = 0; i < hosts; i++)
		if (next_tasks(&tasks) == 0)
			return false;
	return next_tasks(&tasks) == 0;
}

static int read_slurm(struct allocation *out, const char *list, struct error *err)
{
	const char *each = getenv("SLURM_TASKS_PER_NODE"),
		   *wanted = getenv("SLURM_NTASKS_PER_NODE");
	SCOPED_FREE char *copy = xstrdup(list);
	char *next = copy;
	SCOPED(opt_texts_release) struct opt_texts names = { 0 };
	struct tasks tasks = { 0 };

	while (next)
		if (host_names_expand(&names, host_names_cut(&next), err) < 0)
			return -1;
	if (each && fits(each, names.count))
		tasks.next = each;
	else if (wanted)
		tasks = (struct tasks){ .count = take_count(&wanted), .left = names.count };
	for (size_t i = 0; i < names.count; i++) {
		uint64_t slots = next_tasks(&tasks);

		add_slots(out, names.values[i], slots ? slots : 1);
	}
	return 0;
}

/* "node1 4 node2 4". */
static int read_pairs(struct allocation *out, const char *text, struct error *err)
{
	char *copy = xstrdup(text), *rest = NULL, *name = strtok_r(copy, " \t\r\n", &rest);
	uint64_t slots;
	int status = 0;

	for (; name && status == 0; name = strtok_r(NULL, " \t\r\n", &rest)) {
		char *count = strtok_r(NULL, " \t\r\n", &rest);

		status = count ? units_count(&slots, count, err)
			       : error_set(err, "no slot count for host '%s'", name);
		if (status == 0)
			add_slots(out, name, slots);
	}
	free(copy);
	return status;
}

/* Reads one line per slot or, with `counted`, lines whose second word is the number of slots. */
static int read_node_file(struct allocation *out, const char *path, bool counted, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	char *rest = NULL, *line, *word;

	if (file_read(&text, path, NODE_FILE_BYTES, err) < 0)
		return -1;
	line = text.data ? strtok_r(text.data, "\r\n", &rest) : NULL;
	for (; line; line = strtok_r(NULL, "\r\n", &rest)) {
		char *name = strtok_r(line, " \t", &word);
		char *count = counted && name ? strtok_r(NULL, " \t", &word) : NULL;
		uint64_t slots = 1;

		if (count && units_count(&slots, count, err) < 0)
			return -1;
		if (name)
			add_slots(out, name, slots);
	}
	return 0;
}

static int read_lines(struct allocation *out, const char *path, struct error *err)
{
	return read_node_file(out, path, false, err);
}

static int read_counted_lines(struct allocation *out, const char *path, struct error *err)
{
	return read_node_file(out, path, true, err);
}

static const struct batch_system {
	const char *variable;
	int (*read)(struct allocation *out, const char *value, struct error *err);
	const char *name, *job; /* variable with the job's number */
} systems[] = {
	{ "SLURM_JOB_NODELIST", read_slurm, "Slurm", "SLURM_JOB_ID" },
	{ "PBS_NODEFILE", read_lines, "PBS", "PBS_JOBID" },
	{ "LSB_MCPU_HOSTS", read_pairs, "LSF", "LSB_JOBID" },
	{ "OAR_NODEFILE", read_lines, "OAR", "OAR_JOB_ID" },
	{ "PE_HOSTFILE", read_counted_lines, "Grid Engine", "JOB_ID" },
};

/* Compares host names without their domains. */
static bool is_here(const char *name)
{
	char here[256] = "";
	size_t length = strcspn(name, ".");

	gethostname(here, sizeof(here) - 1);
	return length > 0 && length == strcspn(here, ".") && strncasecmp(name, here, length) == 0;
}

/* False in a shell of salloc that has GPUs: it is not a job step, so its children see all GPUs. */
static bool is_only_here(const struct allocation *all)
{
	return all->names.count == 1 && is_here(all->names.values[0]) &&
	       (getenv("SLURMD_NODENAME") || !slurm_gpus_allocated(all->names.values[0]));
}

/* A job on this machine alone needs no SSH. */
static char *spell(const struct allocation *all)
{
	struct buf out = { 0 };

	if (is_only_here(all))
		return xasprintf("local:%llu", (unsigned long long)all->slots[0]);
	for (size_t i = 0; i < all->names.count; i++)
		buf_addf(&out, "%s%s:%llu", i ? "," : "", all->names.values[i],
			 (unsigned long long)all->slots[i]);
	return buf_take(&out);
}

static bool is_known(const struct allocation *all, const struct hosts *before)
{
	for (size_t i = 0; i < before->count; i++)
		if (opt_texts_contain(&all->names, before->entries[i].name))
			return true;
	return !hosts_remote(before);
}

static void report(const struct allocation *all, const struct batch_system *system)
{
	const char *job = getenv(system->job);
	uint64_t slots = 0;

	for (size_t i = 0; i < all->names.count; i++)
		slots += all->slots[i];
	log_info("no --hosts given; using the hosts of %s job %s: %s%s, %llu slot%s", system->name,
		 job ? job : "(unknown)", all->names.values[0],
		 all->names.count > 1 ? " and others" : "", (unsigned long long)slots,
		 slots == 1 ? "" : "s");
}

char *allocation_hosts(const struct hosts *before, bool others)
{
	for (size_t i = 0; i < ARRAY_SIZE(systems); i++) {
		const char *value = getenv(systems[i].variable);
		SCOPED(allocation_release) struct allocation all = { 0 };
		struct error err;

		if (!value || !*value)
			continue;
		if (systems[i].read(&all, value, &err) < 0) {
			log_warn("%s: %s; ignoring this variable", systems[i].variable, err.text);
		} else if (all.names.count && (!before || !is_known(&all, before)) &&
			   !(others && is_only_here(&all))) {
			report(&all, &systems[i]);
			return spell(&all);
		}
	}
	return NULL;
}

char *allocation_slurm(struct error *err)
{
	const char *list = getenv(systems[0].variable);

	if (list && *list)
		return allocation_any(err); /* Slurm comes first */
	error_set(err, "'slurm' selects the hosts of the current Slurm job, but dstrain is "
		       "not running in a job; for a host named slurm, write slurm:1");
	return NULL;
}

char *allocation_any(struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(systems); i++) {
		const char *value = getenv(systems[i].variable);
		SCOPED(allocation_release) struct allocation all = { 0 };

		if (!value || !*value)
			continue;
		if (systems[i].read(&all, value, err) >= 0)
			return spell(&all);
		error_prefix(err, "%s", systems[i].variable);
		return NULL;
	}
	error_set(err, "'mpirun' selects the hosts of the current batch job, but dstrain is not "
		       "running in a job; for a host named mpirun, write mpirun:1");
	return NULL;
}

uint64_t allocation_slots(const char *name)
{
	const char *list = getenv(systems[0].variable);
	SCOPED(allocation_release) struct allocation all = { 0 };
	uint64_t slots = 0;

	if (list && read_slurm(&all, list, IGNORE_ERROR) == 0)
		for (size_t i = 0; i < all.names.count; i++)
			if (strcmp(all.names.values[i], name) == 0)
				slots += all.slots[i];
	return slots;
}
