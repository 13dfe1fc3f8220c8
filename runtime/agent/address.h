/* Chooses this host's listening address, and its public address if it is behind NAT. */
#ifndef DSTRAIN_RUNTIME_AGENT_ADDRESS_H
#define DSTRAIN_RUNTIME_AGENT_ADDRESS_H

#include <stdbool.h>

struct error;
struct json;

/* In order of priority; "": unknown. */
struct address_hints {
	const char *data_addr; /* exact address */
	const char *network;   /* or the host's address in this CIDR subnet, or on this interface */
	const char *reached_by; /* or address_reached_by, unless that is a tunnel */
	bool loopback_allowed;	/* all ranks are local: prefer 127.0.0.1 to `reached_by` */
	const char *dialled;	/* address that SSH connected to; may be NULL */
	/* On the orchestrator's machine, the address of a remote host. The source address of the
	 * route to it takes priority over `reached_by`. May be NULL. */
	const char *towards;
};

/* Returns the IP address to listen on (caller frees), never resolved from the host name. Without a
 * usable hint, uses the default route. Returns NULL if `data_addr` or `network` is invalid. */
char *address_pick(const struct address_hints *hints, struct error *err);
/* Returns the public address that NAT may forward to `picked`, which peers also dial, or "".
 * Borrowed from the hints. */
const char *address_public(const struct address_hints *hints, const char *picked);

/* Returns the local address of the SSH connection, or of the route to the srun that started this
 * process; "" if there is neither. Caller frees. */
char *address_reached_by(void);

/* Returns the `name`, `address` and `subnet` of each running interface except the loopback. Caller
 * frees. */
struct json *address_list(void);

/* Listens as the hints and `ports` in an agent's request allow. Adds `address`, `public_address`,
 * `interface` and `port` to the reply. */
int address_listen(int *out, const struct json *request, struct json *reply, struct error *err);

/* Returns the name of the interface that has this address, or NULL; caller frees. */
char *address_interface(const char *address);

#endif
