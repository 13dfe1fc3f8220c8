/* Sends a worker's first message, which describes its binary and its machine. */
#define _DEFAULT_SOURCE /* sysconf(_SC_NPROCESSORS_ONLN) */
#include "runtime/worker/hello.h"

#include <stdlib.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/limit.h"
#include "lib/system/program.h"
#include "runtime/agent/address.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/device/cpu.h"
#include "runtime/device/openblas.h"

/* Identifies this program: a copy by the checksum of its file, as a run marks its program so;
 * otherwise by the build, as the orchestrator started its own file. */
static void identify(char hex[DIGEST_HEX])
{
	const char *run = getenv("DSTRAIN_RUN");

	if (run && *run)
		program_own_checksum(hex);
	else
		program_build_id(hex);
}

/* Kernels of matrix products; the caller frees them. */
static char *products_kernels(void)
{
	const char *openblas = openblas_name();

	return openblas ? xasprintf("%s and %s", cpu_kernel(), openblas) : xstrdup(cpu_kernel());
}

char *hello_send(struct outbox *outbox)
{
	struct utsname system;
	char digest[DIGEST_HEX] = "";
	char release[] = DSTRAIN_VERSION;
	struct control_hello hello = { .release = release, .digest = digest };
	struct buf frame = { 0 };

	uname(&system);
	identify(digest);
	hello.machine = system.machine;
	hello.address = address_reached_by();
	hello.kernel = products_kernels();
	hello.kills_file = limit_kills_file();
	hello.pid = (uint32_t)getpid();
	hello.cores = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	hello.memory_bytes = limit_memory().bytes;
	hello.wall_s = clock_wall();
	control_put_hello(&frame, &hello);
	outbox_send(outbox, &frame);
	free(hello.address);
	free(hello.kernel);
	return hello.kills_file;
}
