/* Relays connections between ranks through this machine over SSH, when a firewall blocks direct
 * connections between their hosts. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_RELAY_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_RELAY_H

#include <stddef.h>
#include <stdint.h>

struct control_address;
struct error;
struct host_session;
struct host_sessions;
struct relays;
struct routes;

struct relay_request {
	struct routes *routes; /* receives the pair */
	struct host_session *from, *to;
	const struct control_address *address; /* of the rank on `to` */
	const char *via;   /* name of this machine if it is a host; otherwise NULL */
	unsigned lost_mtu; /* packet size that the direct path drops; 0: it cannot connect at all */
};

struct relays *relays_new(void);
void relays_free(struct relays *relays); /* closes all connections; may be NULL */

/* Opens a port on request->from that forwards one local connection to the rank. Logs the first
 * relay of these routes. Blocks for a few round trips; call it from the main thread. */
int relays_add(struct relays *relays, const struct relay_request *request, uint16_t *port,
	       struct error *err);

/* Returns control_plan.relayed for host i; caller frees. */
char *relays_used(const struct routes *routes, const struct host_sessions *sessions, size_t i);

#endif
