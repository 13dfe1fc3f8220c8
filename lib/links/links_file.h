/*
 * Reads links from files: links.json as `dstrain probe --save` writes it; a topology such as the
 * lab's (YAML: nic, uplink, hosts or racks, overrides; delay; changes over time); a matrix of rates
 * (CSV, row sends, column receives), with an optional matrix of round trips; or rows
 * region_a,region_b,delay_ms,bandwidth_gbps. Tables may state other units than Gbit/s and ms.
 */
#ifndef DSTRAIN_LIB_LINKS_LINKS_FILE_H
#define DSTRAIN_LIB_LINKS_LINKS_FILE_H

#include <stddef.h>

#include "lib/links/links.h"

struct error;
struct problems;

enum { LINKS_FILE_BYTES = 256 << 20 }; /* maximum size of a file */

/* A change during a run: the new capacity of a segment. */
struct links_event {
	double at_s;
	size_t segment;
	double bytes_per_s;
};

struct links_script {
	struct links_event *events; /* in order of time; owned */
	size_t count;
	double repeat_s; /* period of the events; 0: no repetition */
	size_t *slots;	 /* [hosts] ranks per host; NULL: one each; owned */
	bool table;	 /* the file is a CSV table */
};

/*
 * Detects the format from the content. A topology specifies wire rates, as for `tc`, which are
 * converted to TCP payload rates. `rtt_path` and `script` may be NULL. Problems in a YAML file are
 * added to `problems` with file:line:column.
 */
int links_load(struct links *out, struct links_script *script, const char *path,
	       const char *rtt_path, struct problems *problems, struct error *err);
/* Like links_load, but the hosts of a topology are divided into classes; see struct links. */
int links_load_classes(struct links *out, struct links_script *script, const char *path,
		       const char *rtt_path, struct problems *problems, struct error *err);
void links_script_release(struct links_script *script);
/* Fails if no rate to a host, or none from it, is known. Accepts a triangular matrix. */
int links_check_rated(const struct links *links, struct error *err);

#endif
