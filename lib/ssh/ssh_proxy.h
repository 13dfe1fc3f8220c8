/* Another way to start commands on a host, for ssh_through. */
#ifndef DSTRAIN_LIB_SSH_SSH_PROXY_H
#define DSTRAIN_LIB_SSH_SSH_PROXY_H

#include <stdbool.h>

struct error;
struct process;

/* The functions behave as ssh_start and ssh_is_reachable do. */
struct ssh_proxy {
	int (*start)(void *arg, const char *command, struct process *out, struct error *err);
	bool (*is_reachable)(void *arg);
	void *arg;
};

#endif
