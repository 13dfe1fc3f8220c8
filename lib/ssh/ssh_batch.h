/* Runs commands on a host of the current batch job with srun or mpirun instead of SSH. */
#ifndef DSTRAIN_LIB_SSH_SSH_BATCH_H
#define DSTRAIN_LIB_SSH_SSH_BATCH_H

#include "lib/hosts/hosts.h"

struct error;
struct process;
struct ssh_batch;

/* Does not connect yet. `host` is borrowed until ssh_batch_close; `client` is HOST_CLIENT_SRUN or
 * HOST_CLIENT_MPIRUN. */
int ssh_batch_open(struct ssh_batch **out, const struct host *host, enum host_client client,
		   struct error *err);
/* As ssh_start_by; each command is a job step. */
int ssh_batch_start(struct ssh_batch *batch, const char *command, struct process *out,
		    struct error *err);
/* After a failed upload, replaces the error with a remedy if an unsuitable mpirun caused it. */
void ssh_batch_explain(const struct ssh_batch *batch, const char *output, struct error *err);
void ssh_batch_close(struct ssh_batch *batch); /* ends all commands; may be NULL */

#endif
