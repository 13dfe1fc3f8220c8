/* Limits what the coordinator of an unattended run can do on this host. */
#include "runtime/agent/confinement.h"

#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "runtime/agent/address.h"
#include "runtime/transport/fd_socket.h"

#define VARIABLE "DSTRAIN_CONFINED"

enum { FIRST_PORT = 1 << 16 }; /* lower numbers name the sockets of orphans */

void confinement_begin(const char *workdir)
{
	setenv(VARIABLE, workdir, 1);
}

bool confinement_applies(void)
{
	return getenv(VARIABLE);
}

bool confinement_allows_directory(const char *path)
{
	const char *workdir = getenv(VARIABLE);

	return !workdir || (workdir[0] && strcmp(path, workdir) == 0);
}

/* An abstract socket, named after the run and the port, marks the port as a rank's. */
static bool take_mark(struct fd_socket *mark, uint16_t port)
{
	const char *text = getenv("DSTRAIN_RUN");
	unsigned long long run = 0;

	sscanf(text ? text : "", "%llx", &run);
	return fd_socket_open_named(mark, run, FIRST_PORT + port, IGNORE_ERROR) == 0;
}

void confinement_open_port(uint16_t port)
{
	struct fd_socket mark;

	if (confinement_applies())
		take_mark(&mark, port);
}

bool confinement_allows_port(const char *address, uint16_t port)
{
	SCOPED_FREE char *interface = confinement_applies() ? address_interface(address) : NULL;
	struct fd_socket mark;

	if (!interface || !take_mark(&mark, port))
		return interface || !confinement_applies();
	fd_socket_close(&mark);
	return false;
}
