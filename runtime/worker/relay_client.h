/* Requests relays from the orchestrator for peers that a rank cannot reach directly. */
#ifndef DSTRAIN_RUNTIME_WORKER_RELAY_CLIENT_H
#define DSTRAIN_RUNTIME_WORKER_RELAY_CLIENT_H

#include <stdint.h>

struct rank;

/* Sets up rank->relay_service, whose arrays last until the process ends. */
void relay_client_init(struct rank *rank, uint32_t world);
/* Handles the payload of a CONTROL_RELAY message, which may arrive before the rank connects. */
void relay_client_take(struct rank *rank, uint32_t world, uint64_t message);

#endif
