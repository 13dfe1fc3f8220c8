/* This process's limits on open files, memory and CPUs, including those of its cgroup. */
#define _GNU_SOURCE /* sysconf(_SC_PHYS_PAGES), sched_getaffinity, pthread_setattr_default_np */
#include "lib/system/limit.h"

#include <malloc.h>
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

enum { FILE_BYTES = 1 << 20 };

int limit_descriptors(size_t wanted, const char *what, struct error *err)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur >= wanted)
		return 0;
	limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
	setrlimit(RLIMIT_NOFILE, &limit);
	if (limit.rlim_cur >= wanted)
		return 0;
	return error_set(
		err,
		"%s need up to %zu open files, but the limit is %llu; raise it with: ulimit -n %zu",
		what, wanted, (unsigned long long)limit.rlim_cur, wanted);
}

/* Files with the same two numbers in versions 1 and 2 of cgroups. */
struct hierarchy {
	const char *entry; /* in /proc/self/cgroup, before the path */
	const char *mount, *first, *second;
};

static const struct hierarchy memory_hierarchies[] = {
	{ "0::", "/sys/fs/cgroup", "memory.max", "memory.current" },
	{ ":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.usage_in_bytes" },
};

/* One file of version 2 has both: "200000 100000". */
static const struct hierarchy cpu_hierarchies[] = {
	{ "0::", "/sys/fs/cgroup", "cpu.max", "cpu.max" },
	{ ":cpu,cpuacct:", "/sys/fs/cgroup/cpu,cpuacct", "cpu.cfs_quota_us", "cpu.cfs_period_us" },
	{ ":cpu:", "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us" },
};

typedef void apply(void *limit, const char *first, const char *second);

/* Page cache of the group whose usage is in the file `usage`; the kernel reclaims it on demand. */
static uint64_t reclaimable_bytes(const char *usage)
{
	/* Version 1 has the sums over a group and its children under "total_". */
	const char *prefix = strstr(usage, "_in_bytes") ? "total_" : "";
	SCOPED_FREE char *stat = path_sibling(usage, "memory.stat");
	uint64_t sum = 0;

	for (int inactive = 0; inactive < 2; inactive++) {
		char *key = xasprintf("\n%s%sactive_file ", prefix, inactive ? "in" : "");
		uint64_t bytes = file_number(stat, key);

		sum += bytes == UINT64_MAX ? 0 : bytes;
		free(key);
	}
	return sum;
}

static void apply_memory(void *limit, const char *first, const char *second)
{
	struct limit_memory *memory = limit;
	uint64_t most = file_number(first, ""), used = file_number(second, "");

	if (most < memory->bytes)
		memory->bytes = most;
	if (most != UINT64_MAX && used != UINT64_MAX) {
		uint64_t cache = reclaimable_bytes(second), left;

		used = used > cache ? used - cache : 0;
		left = used < most ? most - used : 0;
		if (left < memory->available_bytes)
			memory->available_bytes = left;
	}
}

/* Applies a CPU quota: the time that all threads may run in a period. */
static void apply_cpu_quota(void *limit, const char *first, const char *second)
{
	size_t *cpus = limit;
	uint64_t quota = file_number(first, ""), period;
	char before[32] = "";

	if (quota == UINT64_MAX)
		return;
	if (strcmp(first, second) == 0)
		snprintf(before, sizeof(before), "%llu ", (unsigned long long)quota);
	period = file_number(second, before);
	if (period > 0 && quota / period < *cpus)
		*cpus = (size_t)(quota / period);
}

/* The limits of all parent groups apply to a group, too. */
static void apply_groups(const struct hierarchy *kind, const char *groups, apply *to, void *limit)
{
	const char *at = strstr(groups, kind->entry);
	SCOPED_FREE char *group = NULL;

	if (!at)
		return;
	at += strlen(kind->entry);
	group = xasprintf("%.*s/", (int)strcspn(at, "\n"), at);
	for (char *slash; (slash = strrchr(group, '/')); *slash = '\0') {
		SCOPED_FREE char *dir =
			xasprintf("%s%.*s", kind->mount, (int)(slash - group), group);
		SCOPED_FREE char *first = path_join(dir, kind->first);
		SCOPED_FREE char *second = path_join(dir, kind->second);

		to(limit, first, second);
	}
}

static void apply_all(const struct hierarchy *kinds, size_t count, apply *to, void *limit)
{
	SCOPED_BUF struct buf groups = { 0 };

	if (file_read(&groups, "/proc/self/cgroup", FILE_BYTES, IGNORE_ERROR) == 0)
		for (size_t i = 0; i < count; i++)
			apply_groups(&kinds[i], buf_text(&groups), to, limit);
}

/* `key` names the use of the resource in /proc/self/status. */
static void apply_resource(struct limit_memory *memory, int resource, const char *key)
{
	struct rlimit limit;
	uint64_t used, left;

	if (getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
		return;
	used = file_number("/proc/self/status", key);
	left = used < limit.rlim_cur / 1024 ? limit.rlim_cur - used * 1024 : 0;
	if (limit.rlim_cur < memory->process_bytes)
		memory->process_bytes = limit.rlim_cur;
	if (left < memory->process_available_bytes)
		memory->process_available_bytes = left;
}

struct limit_memory limit_memory(void)
{
	struct limit_memory memory = {
		.bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE),
		.available_bytes = file_number("/proc/meminfo", "MemAvailable:"),
		.process_bytes = UINT64_MAX,
		.process_available_bytes = UINT64_MAX,
	};

	memory.available_bytes =
		memory.available_bytes == UINT64_MAX ? 0 : memory.available_bytes * 1024;
	apply_all(memory_hierarchies, ARRAY_SIZE(memory_hierarchies), apply_memory, &memory);
	apply_resource(&memory, RLIMIT_AS, "VmSize:");
	apply_resource(&memory, RLIMIT_DATA, "VmData:");
	return memory;
}

static bool is_limited(int resource)
{
	struct rlimit limit;

	return getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
}

/* By default, glibc reserves a 64 MiB arena and an 8 MiB stack for each thread. */
void limit_reservations(void)
{
	pthread_attr_t attributes;

	if (!is_limited(RLIMIT_AS) && !is_limited(RLIMIT_DATA))
		return;
	mallopt(M_ARENA_MAX, 1);
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, LIMIT_STACK_BYTES);
	pthread_setattr_default_np(&attributes);
	pthread_attr_destroy(&attributes);
}

static const struct hierarchy kill_hierarchies[] = {
	{ "0::", "/sys/fs/cgroup", "memory.events", "" },
	{ ":memory:", "/sys/fs/cgroup/memory", "memory.oom_control", "" },
};

/* The innermost group comes first. */
static void limit_take_file(void *limit, const char *first, const char *second)
{
	char **path = limit;

	(void)second;
	if (!*path && file_number(first, LIMIT_KILLS_KEY) != UINT64_MAX)
		*path = xstrdup(first);
}

char *limit_kills_file(void)
{
	char *path = NULL;

	apply_all(kill_hierarchies, ARRAY_SIZE(kill_hierarchies), limit_take_file, &path);
	return path ? path : xstrdup("/proc/vmstat");
}

size_t limit_cpus(void)
{
	size_t cpus = (size_t)sysconf(_SC_NPROCESSORS_ONLN);
	cpu_set_t ours;

	if (sched_getaffinity(0, sizeof(ours), &ours) == 0)
		cpus = (size_t)CPU_COUNT(&ours);
	apply_all(cpu_hierarchies, ARRAY_SIZE(cpu_hierarchies), apply_cpu_quota, &cpus);
	return cpus > 0 ? cpus : 1;
}

/* The limit is one byte, not 0: the kernel then writes no file either, and also passes no dump to a
 * collecting program (core(5)). Debuggers and /proc/PID stay as they are, which PR_SET_DUMPABLE
 * would change. */
void limit_core_dumps(void)
{
	const char *wanted = getenv("DSTRAIN_CORE");
	struct rlimit limit;

	if ((wanted && strcmp(wanted, "yes") == 0) || getrlimit(RLIMIT_CORE, &limit) < 0)
		return;
	if (limit.rlim_cur > 1)
		limit.rlim_cur = 1;
	setrlimit(RLIMIT_CORE, &limit);
}
