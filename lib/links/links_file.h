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
/* Fails if no rate to a host, or none from it, is known. Accepts a triangular matrix. */
int links_check_rated(const struct links *links, struct error *err);

#endif
