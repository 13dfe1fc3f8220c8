/* Addresses of hosts that only the orchestrator knows: those at which SSH reaches them. */
#ifndef DSTRAIN_LIB_PROVISION_ADDRESSES_H
#define DSTRAIN_LIB_PROVISION_ADDRESSES_H

#include <stddef.h>

struct host_sessions;

/* Sets `address` of each open session that has none yet, `width` at once; may block on DNS. */
void addresses_resolve(struct host_sessions *sessions, size_t width);
/* The hints of struct address_hints for host i; borrowed, "" if unknown. */
const char *addresses_dialled(const struct host_sessions *sessions, size_t i);
const char *addresses_towards(const struct host_sessions *sessions, size_t i);

#endif
