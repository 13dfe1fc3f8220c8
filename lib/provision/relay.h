/* Connections between ranks that go through this machine, by SSH, where a firewall between their
 * hosts lets none through. */
#ifndef DSTRAIN_LIB_PROVISION_RELAY_H
#define DSTRAIN_LIB_PROVISION_RELAY_H

#include <stddef.h>
#include <stdint.h>

struct control_address;
struct error;
struct host_session;
struct host_sessions;
struct relays;

struct relay_request {
	struct host_session *from, *to;
	const struct control_address *address; /* of the rank on `to` */
	unsigned lost_mtu; /* size of packets that the direct path loses; 0: it has no connection */
};

struct relays *relays_new(void);
void relays_free(struct relays *relays); /* closes all connections; may be NULL */

/* Makes a port on request->from, for one local connection, that leads to the rank. Logs the first
 * relay between two hosts. Blocks for some round trips; call it from the main thread. */
int relays_add(struct relays *relays, const struct relay_request *request, uint16_t *port,
	       struct error *err);

/* The `relayed` of struct control_plan for host i; caller frees. */
char *relays_used(const struct host_sessions *sessions, size_t i);

#endif
