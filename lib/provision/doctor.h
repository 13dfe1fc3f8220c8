/* Preflight check of hosts: hardware, free space, clocks, and connections between all pairs. */
#ifndef DSTRAIN_LIB_PROVISION_DOCTOR_H
#define DSTRAIN_LIB_PROVISION_DOCTOR_H

#include <stdbool.h>
#include <stddef.h>

struct hosts;
struct json;
struct provision_files;

enum finding_level { FINDING_OK, FINDING_WARNING, FINDING_PROBLEM };

/* One line of the report; strings are owned. */
struct finding {
	enum finding_level level;
	const char *host; /* borrowed from the hosts */
	char *text;
	char *fix;		 /* a command or a setting to change; may be NULL */
	bool is_note;		 /* not a problem; omitted from the table of scripts */
	const char *unreachable; /* the host for which it needs the relay; borrowed, or NULL */
};

struct findings {
	struct finding *entries;
	size_t count;
	struct json *summaries; /* host name to a line on its hardware and address */
	/* For each host whose Python works: `host`, `python`, `torch`, `gpus`, `gpu`, and `paths`,
	 * an array of booleans. NULL if the recipe has no script. */
	struct json *scripts;
};

/*
 * Connects to every host, uploads dstrain, finds the routes between all pairs as a run would, and
 * runs the service `reach`. A signal (stop.h) interrupts the check. Returns the number of
 * problems. Call it from the main thread.
 *
 * `script` (may be NULL) is an object with `python`, the words that start the default interpreter,
 * and `paths`, an array of local files that the script reads. Without `python`, only the
 * environment is checked.
 */
size_t doctor(const struct hosts *hosts, const struct provision_files *files, size_t width,
	      const struct json *script, struct findings *out);
void findings_release(struct findings *findings);

#endif
