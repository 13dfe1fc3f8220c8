/* Limits what the coordinator of an unattended run, which is another host, can do on this host
 * through the workers and agents that a keeper starts. Without a keeper, everything is allowed. */
#ifndef DSTRAIN_RUNTIME_AGENT_CONFINEMENT_H
#define DSTRAIN_RUNTIME_AGENT_CONFINEMENT_H

#include <stdbool.h>
#include <stdint.h>

/* Confines the children of this process. `workdir` is the program's directory, or "". */
void confinement_begin(const char *workdir);
bool confinement_applies(void);
bool confinement_allows_directory(const char *path);
/* Allows relays to a port on which a rank listens, until this process ends. */
void confinement_open_port(uint16_t port);
bool confinement_allows_port(const char *address, uint16_t port);

#endif
