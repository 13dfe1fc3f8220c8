/* Another way to start dstrain's services on a host, for ssh_through. */
#ifndef DSTRAIN_LIB_SSH_SSH_PROXY_H
#define DSTRAIN_LIB_SSH_SSH_PROXY_H

#include <stdbool.h>

struct error;
struct process;
struct ssh;

/* The functions behave as ssh_start_service and ssh_is_reachable do. */
struct ssh_proxy {
	int (*start)(void *arg, const char *service, struct process *out, struct error *err);
	bool (*is_reachable)(void *arg);
	void *arg;
};

/* Starts a service, such as "worker" or "agent copy", on a connection from ssh_through. */
int ssh_start_service(struct ssh *ssh, const char *service, struct process *out, struct error *err);

#endif
