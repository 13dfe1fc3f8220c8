/* Reads hosts from a YAML file, an MPI host file, "a:4,b:4", "local:N", "slurm" or "mpirun". */
#ifndef DSTRAIN_LIB_HOSTS_HOSTS_LOAD_H
#define DSTRAIN_LIB_HOSTS_HOSTS_LOAD_H

#include <stdbool.h>

#include "lib/hosts/hosts.h"

struct error;
struct problems;

/* Loads hosts from `spec`, a path or an inline list. Adds every error in a file to `problems`, with
 * file:line:column. Returns -1 and sets err if there are errors or the file is missing. */
int hosts_load(struct hosts *out, const char *spec, struct problems *problems, struct error *err);
/* True for YAML that lists hosts, and has only the keys of a hosts file at its top level. Reads no
 * other file and runs no program. */
bool hosts_file_resembles(const struct buf *text);
/* Parses "user@name:port" and applies ~/.ssh/config, as ssh does. */
int host_target(struct host *out, const char *target, struct error *err);

#endif
