/* Chooses the address that this host listens on, and the one at which NAT forwards to it. */
#ifndef DSTRAIN_RUNTIME_WORKER_ADDRESS_H
#define DSTRAIN_RUNTIME_WORKER_ADDRESS_H

#include <stdbool.h>

struct error;

/* In order of priority; "": unknown. */
struct address_hints {
	const char *data_addr;	/* this address */
	const char *network;	/* or the one within this CIDR network */
	const char *reached_by; /* or that of address_reached_by, unless it is a tunnel's */
	bool loopback_allowed;	/* all ranks are on this host: 127.0.0.1 instead of `reached_by` */
	const char *dialled;	/* the address at which SSH dialled this host; may be NULL */
	/* On the orchestrator's machine: the address of a remote host. The local end of the route
	 * to it comes before `reached_by`. May be NULL. */
	const char *towards;
};

/* The numeric address to listen on (caller frees), never resolved from the host's name. Without a
 * usable hint, that of the default route. NULL and err if `data_addr` or `network` is wrong. */
char *address_pick(const struct address_hints *hints, struct error *err);
/* The second address at which peers dial a host that listens on `picked`, since NAT may forward it;
 * "": none. Borrowed from the hints. */
const char *address_public(const struct address_hints *hints, const char *picked);

/* The address at which SSH connected to this host, or that leads to the srun that started us; "":
 * neither did. Caller frees. */
char *address_reached_by(void);

/* Name of the network interface that has this address, NULL if none has; caller frees. */
char *address_interface(const char *address);

#endif
