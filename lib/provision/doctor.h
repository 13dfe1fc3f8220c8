/* Preflight check of hosts: hardware, free space, clocks, and connections between all pairs. */
#ifndef DSTRAIN_LIB_PROVISION_DOCTOR_H
#define DSTRAIN_LIB_PROVISION_DOCTOR_H

#include <stddef.h>

struct hosts;
struct json;
struct provision_files;

enum finding_level { FINDING_OK, FINDING_WARNING, FINDING_PROBLEM };

/* One line for the user; texts are owned. */
struct finding {
	enum finding_level level;
	const char *host; /* borrowed from the hosts */
	char *text;
	char *fix; /* a command or a setting to change; may be NULL */
};

struct findings {
	struct finding *entries;
	size_t count;
	/* Of a script: for each host whose Python runs `host`, `python`, `torch`, `gpus`, `gpu` and
	 * `paths`, an array of booleans. NULL: there is no script. */
	struct json *scripts;
};

/*
 * Connects to every host, sends this program there, runs it as `dstrain reach`, and lets all pairs
 * of hosts connect to each other at the addresses that a run would use, with full-size packets.
 * Blocks: up to 10 s for every 32 hosts if pairs cannot connect. A signal (stop.h) ends it early.
 * Returns the number of problems. Call it from the main thread.
 *
 * `script` (NULL: none) is an object with `python`, the program that runs a script unless the host
 * has another, and `paths`, an array of files that the script reads, and that are here.
 */
size_t doctor(const struct hosts *hosts, const struct provision_files *files, size_t width,
	      const struct json *script, struct findings *out);
void findings_release(struct findings *findings);

#endif
