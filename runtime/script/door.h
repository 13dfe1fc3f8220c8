/*
 * The sockets through which an unchanged script reaches its rank. The script may be a descendant of
 * the command, and wrappers close inherited descriptors, so it connects by name.
 */
#ifndef DSTRAIN_RUNTIME_SCRIPT_DOOR_H
#define DSTRAIN_RUNTIME_SCRIPT_DOOR_H

#include <stdint.h>

struct error;

struct door {
	int listener;  /* Unix socket in the abstract namespace; only our user is admitted */
	char name[32]; /* without the leading zero byte */
	/* MASTER_PORT, on the loopback address. Only a PyTorch that was not redirected to dstrain's
	 * process group connects to it. */
	int master;
	uint16_t master_port;
	int wake[2];
};

int door_open(struct door *door, struct error *err); /* call door_release after a failure too */
/* Waits for the script and admits nobody afterwards. Returns 1 and its socket, or 0 after
 * door_close if no script has connected. */
int door_accept(struct door *door, int *socket, struct error *err);
void door_close(struct door *door); /* may be called from another thread */
void door_release(struct door *door);

#endif
