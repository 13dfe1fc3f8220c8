/* Waits until a host's owner has released the host. */
#ifndef DSTRAIN_LIB_PROVISION_OWNER_WAIT_H
#define DSTRAIN_LIB_PROVISION_OWNER_WAIT_H

struct error;
struct host_session;

/* Calls back with the reason when the host is found to be in use. Returns 0 once the host is free,
 * which takes at least a few seconds. Returns -1 if *stop is set, the connection is lost, or the
 * wait exceeds a few minutes. The calling thread must outlive the remote process. */
int owner_wait(struct host_session *session, const volatile int *stop,
	       void (*notify)(void *arg, const char *why), void *arg, struct error *err);

#endif
