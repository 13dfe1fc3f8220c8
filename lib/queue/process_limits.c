/* The nice value, resource limits and umask that a job inherits from `dstrain queue add`. */
#define _GNU_SOURCE /* prlimit */
#include "lib/queue/process_limits.h"

#include <stdint.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/system/log.h"
#include "lib/system/priority.h"

#define NAMED(resource)             \
	{                           \
#resource, resource \
	}
#define UNLIMITED INT64_MAX /* the largest integer in JSON */

static const struct {
	const char *name;
	__rlimit_resource_t resource;
} resources[] = {
	NAMED(RLIMIT_AS),      NAMED(RLIMIT_CORE),     NAMED(RLIMIT_CPU),
	NAMED(RLIMIT_DATA),    NAMED(RLIMIT_FSIZE),    NAMED(RLIMIT_LOCKS),
	NAMED(RLIMIT_MEMLOCK), NAMED(RLIMIT_MSGQUEUE), NAMED(RLIMIT_NICE),
	NAMED(RLIMIT_NOFILE),  NAMED(RLIMIT_NPROC),    NAMED(RLIMIT_RSS),
	NAMED(RLIMIT_RTPRIO),  NAMED(RLIMIT_RTTIME),   NAMED(RLIMIT_SIGPENDING),
	NAMED(RLIMIT_STACK),
};

static void add_limit(struct json *to, const char *key, rlim_t value)
{
	json_add_count(to, key, value < UNLIMITED ? value : UNLIMITED);
}

static rlim_t get_limit(const struct json *limits, size_t i, const char *key)
{
	uint64_t value = json_get_count(json_get(limits, resources[i].name), key, UNLIMITED);

	return value < UNLIMITED ? value : RLIM_INFINITY;
}

static int get_nice(const struct json *limits)
{
	return (int)json_get_real(limits, "nice", 0);
}

struct json *process_limits_of(int pid)
{
	struct json *limits = json_object_new();

	json_add_real(limits, "nice", getpriority(PRIO_PROCESS, (id_t)pid));
	if (pid == 0) {
		mode_t mask = umask(077);

		umask(mask);
		json_add_count(limits, "umask", mask);
	}
	for (size_t i = 0; i < ARRAY_SIZE(resources); i++) {
		struct rlimit limit;
		struct json *pair;

		if (prlimit(pid, resources[i].resource, NULL, &limit) < 0)
			continue;
		pair = json_add_object(limits, resources[i].name);
		add_limit(pair, "soft", limit.rlim_cur);
		add_limit(pair, "hard", limit.rlim_max);
	}
	return limits;
}

const char *process_limits_exceed(const struct json *wanted, const struct json *available)
{
	for (size_t i = 0; i < ARRAY_SIZE(resources); i++)
		if (get_limit(wanted, i, "hard") > get_limit(available, i, "hard"))
			return resources[i].name;
	return get_nice(wanted) < get_nice(available) ? "nice value" : NULL;
}

static void apply_limit(const struct json *limits, size_t i)
{
	struct rlimit wanted = { get_limit(limits, i, "soft"), get_limit(limits, i, "hard") }, now;

	if (setrlimit(resources[i].resource, &wanted) == 0 ||
	    getrlimit(resources[i].resource, &now) < 0)
		return;
	if (wanted.rlim_cur > now.rlim_max)
		log_warn("cannot raise %s for the job; it runs with the queue server's hard limit, "
			 "%llu",
			 resources[i].name, (unsigned long long)now.rlim_max);
	now.rlim_cur = wanted.rlim_cur < now.rlim_max ? wanted.rlim_cur : now.rlim_max;
	setrlimit(resources[i].resource, &now);
}

void process_limits_apply(const struct json *limits)
{
	umask((mode_t)json_get_count(limits, "umask", 077));
	if (!limits)
		return;
	if (setpriority(PRIO_PROCESS, 0, get_nice(limits)) < 0)
		log_warn("cannot set the nice value %d; the job keeps the queue server's value, %d",
			 get_nice(limits), getpriority(PRIO_PROCESS, 0));
	priority_keep();
	for (size_t i = 0; i < ARRAY_SIZE(resources); i++)
		if (json_get(limits, resources[i].name))
			apply_limit(limits, i);
}
