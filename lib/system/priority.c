/* Low priorities, for work on machines that belong to others. */
#define _GNU_SOURCE /* SCHED_IDLE */
#include "lib/system/priority.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

#define PAUSE_S 0.06 /* the kernel lets users change it ten times a second, all together */

/* glibc has no names for IOPRIO_WHO_PROCESS and IOPRIO_CLASS_IDLE. */
enum { IO_PROCESS = 1, IO_IDLE = 3 << 13, TRIES = 60 };

void priority_keep(void)
{
	char now[64] = ""; /* "/autogroup-12 nice 0" */
	SCOPED(file_close) int fd = -1;

	if (getpriority(PRIO_PROCESS, 0) != PRIORITY_LOWEST)
		return;
	/* Sessions share the CPUs evenly, whatever the priorities within them are (sched(7)). */
	fd = open("/proc/self/autogroup", O_RDWR | O_CLOEXEC);
	if (fd < 0 || (read(fd, now, sizeof(now) - 1) > 0 && strstr(now, " nice 19")))
		return;
	for (int i = 0; i < TRIES && write(fd, "19", 2) < 0 && errno == EAGAIN; i++)
		clock_sleep(PAUSE_S);
}

void priority_lower(void)
{
	setpriority(PRIO_PROCESS, 0, PRIORITY_LOWEST);
	syscall(SYS_ioprio_set, IO_PROCESS, 0, IO_IDLE);
	priority_keep();
}

void priority_idle(void)
{
	const struct sched_param none = { 0 };

	sched_setscheduler(0, SCHED_IDLE, &none);
}
