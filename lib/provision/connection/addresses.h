/* Resolves the addresses at which SSH reaches the hosts, as hints for the workers. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_ADDRESSES_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_ADDRESSES_H

#include <stddef.h>

struct host_sessions;

/* Sets any missing `address` of the open sessions, `width` in parallel; may block on DNS. */
void addresses_resolve(struct host_sessions *sessions, size_t width);
/* The hints of struct address_hints for host i; borrowed, "" if unknown. */
const char *addresses_dialled(const struct host_sessions *sessions, size_t i);
const char *addresses_towards(const struct host_sessions *sessions, size_t i);

#endif
