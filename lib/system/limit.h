/* This process's limits on open files, memory and CPUs, including those of its cgroup. */
#ifndef DSTRAIN_LIB_SYSTEM_LIMIT_H
#define DSTRAIN_LIB_SYSTEM_LIMIT_H

#include <stddef.h>
#include <stdint.h>

struct error;

/* Raises the open file limit to at least `wanted`. `what` is for the error message: "8 workers". */
int limit_descriptors(size_t wanted, const char *what, struct error *err);

/* Disables core dumps for this process and its children, unless DSTRAIN_CORE is "yes". Call it in
 * processes that hold a run's key. */
void limit_core_dumps(void);

/* Memory limit of all processes in our cgroup, and its unused part. */
struct limit_memory {
	uint64_t bytes, available_bytes;
	/* The resource limit of each process, and its unused part. UINT64_MAX: none. */
	uint64_t process_bytes, process_available_bytes;
};
struct limit_memory limit_memory(void);
/* Under a resource limit on memory, makes threads share one malloc arena and gives them stacks of
 * LIMIT_STACK_BYTES. Call it before starting a thread. */
enum { LIMIT_STACK_BYTES = 2 << 20 };
void limit_reservations(void);
#define LIMIT_THREAD_ADVICE "; check the limits on memory and processes (ulimit -v, ulimit -u)"
/* Returns the path of the file that counts OOM kills, under LIMIT_KILLS_KEY, in our cgroup or else
 * on the whole machine. Caller frees. */
#define LIMIT_KILLS_KEY "oom_kill "
char *limit_kills_file(void);

/* Number of threads that can run in parallel; at least 1. */
size_t limit_cpus(void);

#endif
