/* Internal to the hosts*.c files: builds hosts from a name and its settings. */
#ifndef DSTRAIN_LIB_HOSTS_HOSTS_ENTRY_H
#define DSTRAIN_LIB_HOSTS_HOSTS_ENTRY_H

#include "lib/config/setting.h"

struct error;
struct host;
struct hosts;

enum { HOST_SLOTS = 4096 }; /* maximum slots per host */

/*
 * Adds the host `name`, or every host in a range such as "node[01-08,11]". Settings come from
 * `given` ("slots", "env.A", ...), then ssh_config, then the defaults. Modifies `given` by adding
 * and marking entries. Adds errors to `problems`, once per line.
 */
void hosts_add(struct hosts *hosts, const char *name, struct location place, struct settings *given,
	       struct problems *problems);

/* Fills in *host, whose name is already set, from its settings and the defaults. */
void hosts_options_read(struct host *host, struct settings *given, struct problems *problems);
bool hosts_options_has(const char *key); /* true for a top-level key of those settings */

/* Parses the text of a YAML or MPI hosts file into `hosts`. `path` labels error messages. */
int hosts_read_text(struct hosts *hosts, const struct buf *text, const char *path,
		    struct problems *problems, struct error *err);

#endif
