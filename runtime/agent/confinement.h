/* Limits what the coordinator of an unattended run, which is another host, can do on this host
 * through the workers and agents that a keeper starts. Without a keeper, everything is allowed. */
#ifndef DSTRAIN_RUNTIME_AGENT_CONFINEMENT_H
#define DSTRAIN_RUNTIME_AGENT_CONFINEMENT_H

#include <stdbool.h>
#include <stdint.h>

struct buf;
struct control_plan;
struct error;

/* Confines the children of this process. `workdir` is the program's directory, or "". `plan` is the
 * PLAN frame from the starting machine. */
int confinement_begin(const char *workdir, const struct buf *plan, struct error *err);
/* Takes the program, data and addresses of a coordinator's plan from that frame instead. */
int confinement_restrict(struct control_plan *plan, struct error *err);
bool confinement_applies(void);
bool confinement_allows_directory(const char *path);
bool confinement_allows_store(const char *path); /* of outputs; see backup_store.h */
/* Allows relays to a port on which a rank listens, until this process ends. */
void confinement_open_port(uint16_t port);
bool confinement_allows_port(const char *address, uint16_t port);

#endif
