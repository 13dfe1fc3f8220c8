/* The nice value, resource limits and umask that a job inherits from `dstrain queue add`. */
#ifndef DSTRAIN_LIB_QUEUE_PROCESS_LIMITS_H
#define DSTRAIN_LIB_QUEUE_PROCESS_LIMITS_H

struct json;

#define PROCESS_LIMITS_FILE "limits.json" /* in the job's directory */

/* Reads the limits of a process, or, if `pid` is 0, the limits and umask of this process. Caller
 * frees. */
struct json *process_limits_of(int pid);
/* Returns the name of a limit that cannot be raised from `available` to `wanted`, or NULL. */
const char *process_limits_exceed(const struct json *wanted, const struct json *available);
/* Applies the limits to this process as far as permitted, and warns about the rest. NULL, for jobs
 * of earlier releases, sets only a private umask. */
void process_limits_apply(const struct json *limits);

#endif
