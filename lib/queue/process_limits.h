/* The nice value, resource limits and umask that a job inherits from `dstrain queue add`. */
#ifndef DSTRAIN_LIB_QUEUE_PROCESS_LIMITS_H
#define DSTRAIN_LIB_QUEUE_PROCESS_LIMITS_H

struct json;

#define PROCESS_LIMITS_FILE "limits.json" /* in the job's directory */

/* Reads the limits of a process; 0: of this process, with its umask. Caller frees. */
struct json *process_limits_of(int pid);
/* Names a limit that a process with `available` cannot raise to `wanted`; NULL: there is none. */
const char *process_limits_exceed(const struct json *wanted, const struct json *available);
/* Applies them to this process as far as permitted, and warns about the rest. NULL, for jobs
 * of earlier releases, sets only a private umask. */
void process_limits_apply(const struct json *limits);

#endif
