/*
 * The services that an unattended run starts on its hosts; see lib/protocol/service.h.
 *
 * The starting machine provisions the hosts as usual, and then hands the run over (handover.h):
 *   coordinator  on one host: drives the run, and writes the run directory in its store
 *   keeper       on every host: starts the processes that the coordinator asks for
 *   copy         on a second host: receives a copy of the store
 * From then on, it follows the run (follow.h), and replaces missing keepers (recruiter.h):
 *   mirror       sends a store
 *   watch        passes requests to the coordinator's control server
 */
#ifndef DSTRAIN_CMD_UNATTENDED_SERVICES_H
#define DSTRAIN_CMD_UNATTENDED_SERVICES_H

int coordinator_main(void);
int keeper_main(void);
int copy_agent_main(void);
int mirror_agent_main(void);
int watch_agent_main(void);

#endif
