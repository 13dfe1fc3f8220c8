/* Reads hosts from a YAML file, an MPI host file, "a:4,b:4", "local:N", "slurm" or "mpirun". */
#ifndef DSTRAIN_LIB_HOSTS_HOSTS_LOAD_H
#define DSTRAIN_LIB_HOSTS_HOSTS_LOAD_H

#include <stdbool.h>

#include "lib/hosts/hosts.h"

struct error;
struct problems;

#define HOSTS_LOAN "DSTRAIN_LOAN" /* in a loaned host's `env`: marks all our processes there */

/* Loads hosts from `spec`, a path or an inline list. Adds every error in a file to `problems`, with
 * file:line:column. Returns -1 and sets err if there are errors or the file is missing. */
int hosts_load(struct hosts *out, const char *spec, struct problems *problems, struct error *err);
/* True for YAML that lists hosts, and has only the keys of a hosts file at its top level. Reads no
 * other file and runs no program. */
bool hosts_file_resembles(const struct buf *text);
/* Loads a file of hosts_print without the SSH configuration, which ssh_connect_anew applies. Reads
 * no other file and runs no program. */
int hosts_load_stored(struct hosts *out, const char *path, struct error *err);
/* Likewise, but appends the hosts in `text`. Releases `hosts` on failure. */
int hosts_read_stored(struct hosts *hosts, const struct buf *text, const char *path,
		      struct error *err);
/* Makes a copy of a host with the current SSH configuration. Thread-safe; may run `ssh -G`. */
int host_resolve(struct host *out, const struct host *host, struct error *err);
/* Parses "user@name:port" and applies the SSH configuration, as ssh does. `config` is as
 * host.ssh_config_file. */
int host_target(struct host *out, const char *target, const char *config, struct error *err);

#endif
