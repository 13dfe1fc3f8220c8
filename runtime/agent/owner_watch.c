/* Detects when the owner is using this machine (lib/config/owner.h). */
#include "runtime/agent/owner_watch.h"

#include <glob.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/priority.h"
#include "runtime/agent/service.h"
#include "runtime/checkpoint/outbox.h"

#define LOOK_S	       1.0
#define MOST_S	       600.0 /* of the service: the connection may have been lost unnoticed */
#define TRAINING_S     2.0   /* between queries of the GPUs */
#define WAITING_S      8.0   /* longer, as each query may have to initialise an unused GPU */
#define TIMEOUT_S      30.0
#define HOST_NAMESPACE 0xEFFFFFFCU /* the kernel's PROC_PID_INIT_INO */

enum { POLL_MS = 200, STAT_BYTES = 4096 };

/* Kernel CPU ticks of programs at the lowest priority, such as ours. */
static double polite_ticks(void)
{
	SCOPED(globfree) glob_t paths = { 0 };
	unsigned long long sum = 0;

	glob("/proc/[0-9]*/stat", GLOB_NOSORT, NULL, &paths);
	for (size_t i = 0; i < paths.gl_pathc; i++) {
		SCOPED_BUF struct buf text = { 0 };
		const char *rest;
		unsigned long long system;
		long nice;

		file_read(&text, paths.gl_pathv[i], STAT_BYTES, IGNORE_ERROR);
		rest = strrchr(buf_text(&text), ')');
		if (rest &&
		    sscanf(rest,
			   ") %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %llu "
			   "%*d %*d %*d %ld",
			   &system, &nice) == 2 &&
		    nice == PRIORITY_LOWEST)
			sum += system;
	}
	return (double)sum;
}

/* Total CPU time since boot of programs that are not at low priority. */
static double used_s(void)
{
	double user = 0, system = 0;
	SCOPED_BUF struct buf text = { 0 };

	file_read(&text, "/proc/stat", SIZE_MAX / 2, IGNORE_ERROR);
	sscanf(buf_text(&text), "cpu %lf %*u %lf", &user, &system);
	return (user + system - polite_ticks()) / (double)sysconf(_SC_CLK_TCK);
}

/* Time since the last input at the matching terminals, as `w` has it. */
static double input_s(const char *pattern)
{
	SCOPED(globfree) glob_t paths = { 0 };
	double least = INFINITY;
	struct stat terminal;

	glob(pattern, GLOB_NOSORT, NULL, &paths);
	for (size_t i = 0; i < paths.gl_pathc; i++)
		if (stat(paths.gl_pathv[i], &terminal) == 0)
			least = fmin(least, clock_wall() - (double)terminal.st_atime);
	return least;
}

/* A static binary cannot load NVML, and a driver may hang. One shell starts all queries, because
 * forking a worker is slow. Each reply ends with a NUL and the exit status. */
static char script[] =
	"skip=; PATH=$PATH:/usr/lib/wsl/lib; case ${CUDA_VISIBLE_DEVICES-all} in all | MIG-*) ;; "
	"'' | -1) skip=: ;; *) set -- -i \"$CUDA_VISIBLE_DEVICES\" ;; esac; while read -r _; do "
	"$skip timeout -s KILL 40 nvidia-smi -q -d PIDS \"$@\" 2>&1; printf '\\000%s' $?; done";

/* All descendants of a worker inherit its priority. In a container the driver may report the host's
 * pids, so an unknown process may be a worker. */
static bool may_be_ours(const struct owner_gpu *gpu, int pid)
{
	struct stat about;

	if (stat(units_format("/proc/%d", pid).text, &about) == 0)
		return about.st_uid == geteuid() &&
		       getpriority(PRIO_PROCESS, (id_t)pid) == PRIORITY_LOWEST;
	return !gpu->is_waiting && stat("/proc/self/ns/pid", &about) == 0 &&
	       about.st_ino != HOST_NAMESPACE;
}

/* Display servers have the type G. The MPS server also works for us, and its clients are listed. */
static int check_reply(struct owner_gpu *gpu, char *reply, size_t limit)
{
	char type[8] = "", *rest;
	size_t bytes = 0, mib;
	int pid = 0;

	if (reply[strlen(reply) + 1] != '0')
		return error_set(&gpu->why, "owner.gpu is set, but nvidia-smi failed: %.*s",
				 (int)strcspn(reply, "\n"), reply);
	for (char *line = strtok_r(reply, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
		sscanf(line, " Process ID : %9d", &pid);
		sscanf(line, " Type : %7s", type);
		if (strstr(line, "nvidia-cuda-mps-server"))
			type[0] = '\0';
		if (!strstr(line, "Used GPU Memory") || !strpbrk(type, "CM") ||
		    may_be_ours(gpu, pid))
			continue;
		if (sscanf(line, " Used GPU Memory : %9zu", &mib) != 1 ||
		    (bytes += mib << 20) > limit)
			return error_set(&gpu->why, "process %d is using a GPU", pid);
	}
	return 0;
}

static bool gpu_is_busy(struct owner_gpu *gpu, size_t limit)
{
	char shell[] = "/bin/sh", flag[] = "-c", *argv[] = { shell, flag, script, NULL };
	double age_s = clock_now() - gpu->asked;
	struct buf *reply = &gpu->shell.output;

	if (!gpu->shell.process.ops &&
	    process_start(&gpu->shell.process, argv, NULL, &gpu->why) < 0)
		return true;
	file_read_more(reply, gpu->shell.process.out, 1 << 16);
	if (strlen(buf_text(reply)) + 1 < reply->length) {
		gpu->is_pending = false;
		gpu->is_free = check_reply(gpu, reply->data, limit) == 0;
		gpu->busy = gpu->is_free ? 0 : gpu->busy + 1;
		buf_release(reply);
	} else if (gpu->is_pending && age_s > TIMEOUT_S) {
		error_set(&gpu->why, "owner.gpu is set, but nvidia-smi does not respond");
		return true;
	} else if (!gpu->is_pending && age_s > (gpu->is_waiting ? WAITING_S : TRAINING_S)) {
		buf_addf(&gpu->shell.input, "\n");
		child_send(&gpu->shell);
		gpu->asked = clock_now();
		gpu->is_pending = true;
	}
	return gpu->busy >= (gpu->is_waiting ? 1 : 2); /* our child may just have exited */
}

static struct owner_sample take_sample(struct owner_watch *watch)
{
	time_t now = (time_t)clock_wall();
	SCOPED_FREE char *file = path_expand("~/" OWNER_FILE);
	struct owner_sample sample = { .busy = file_exists(file), .input_s = INFINITY };
	double looked = clock_now(), used = watch->owner.cpu > 0 ? used_s() : 0;
	struct tm day;

	if (localtime_r(&now, &day))
		sample.minute = day.tm_hour * 60 + day.tm_min;
	if (watch->owner.idle_s > 0)
		sample.input_s = fmin(input_s("/dev/pts/[0-9]*"), input_s("/dev/tty[0-9]*"));
	if (watch->looked > 0)
		sample.cpu = (used - watch->used_s) / (looked - watch->looked);
	watch->looked = looked;
	watch->used_s = used;
	return sample;
}

void owner_watch_open(struct owner_watch *watch)
{
	const char *terms = getenv(OWNER_VARIABLE);

	*watch = (struct owner_watch){ 0 };
	if (!terms || !*terms)
		return;
	watch->owner = owner_parse(terms);
	priority_lower();
}

bool owner_watch_look(struct owner_watch *watch)
{
	struct owner_sample sample;

	if (!watch->owner.given || clock_now() < watch->looked + LOOK_S)
		return false;
	sample = take_sample(watch);
	buf_release(&watch->why);
	if (owner_needs(&watch->owner, &watch->load, &sample, &watch->why))
		watch->gpu.is_free = false;
	else if (watch->owner.gpu_bytes && gpu_is_busy(&watch->gpu, watch->owner.gpu_bytes))
		buf_addf(&watch->why, "%s", watch->gpu.why.text);
	return true;
}

void owner_watch_report(struct owner_watch *watch, const struct control_plan *plan,
			struct outbox *outbox)
{
	if (plan->first_rank == plan->host_first && owner_watch_look(watch) && watch->why.length)
		outbox_send_text(outbox, CONTROL_OWNER, plan->first_rank, buf_text(&watch->why));
}

int owner_watch_serve(void)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
	double until = clock_now() + MOST_S;
	struct owner_watch watch;
	bool has_reported = false;

	owner_watch_open(&watch);
	watch.gpu.is_waiting = true;
	while (clock_now() < until && poll(&input, 1, POLL_MS) == 0) {
		if (!owner_watch_look(&watch))
			continue;
		if (!watch.why.length && owner_is_sure(&watch.owner, &watch.load) &&
		    (!watch.owner.gpu_bytes || watch.gpu.is_free)) {
			service_send(STDOUT_FILENO, json_object_new());
			break;
		}
		if (!watch.why.length || has_reported)
			continue;
		service_send_text(STDOUT_FILENO, "why", buf_text(&watch.why));
		has_reported = true;
	}
	child_release(&watch.gpu.shell);
	buf_release(&watch.why);
	return 0;
}
