/* Waits until the owner of a host does not need it. */
#ifndef DSTRAIN_LIB_PROVISION_OWNER_WAIT_H
#define DSTRAIN_LIB_PROVISION_OWNER_WAIT_H

struct error;
struct host_session;

/* Calls back with the reason once the owner is found to need the host. Returns 0 when the host is
 * free: some seconds later at the earliest. -1: *stop was set, the connection is lost, or it lasts
 * longer than some minutes. Call it from a thread that outlives it. */
int owner_wait(struct host_session *session, const volatile int *stop,
	       void (*tell)(void *arg, const char *why), void *arg, struct error *err);

#endif
