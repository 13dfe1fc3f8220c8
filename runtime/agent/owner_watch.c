/* Detects when the owner is using this machine (lib/config/owner.h). */
#include "runtime/agent/owner_watch.h"

#include <ctype.h>
#include <dirent.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/priority.h"
#include "runtime/agent/service.h"
#include "runtime/checkpoint/outbox.h"

#define LOOK_S 1.0
#define MOST_S 600.0 /* of the service: the connection may have been lost unnoticed */

enum { POLL_MS = 200, STAT_BYTES = 4096 };

static double ticks(unsigned long long count)
{
	return (double)count / (double)sysconf(_SC_CLK_TCK);
}

/* Kernel CPU time of programs at the lowest priority, such as ours. */
static double polite_system_s(void)
{
	SCOPED_DIR DIR *processes = opendir("/proc");
	unsigned long long sum = 0;
	struct dirent *entry;

	while (processes && (entry = readdir(processes))) {
		SCOPED_FREE char *path = xasprintf("/proc/%s/stat", entry->d_name);
		SCOPED_BUF struct buf text = { 0 };
		const char *rest;
		unsigned long long system;
		long nice;

		if (isdigit((unsigned char)entry->d_name[0]))
			file_read(&text, path, STAT_BYTES, IGNORE_ERROR);
		rest = strrchr(buf_text(&text), ')');
		if (rest &&
		    sscanf(rest,
			   ") %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %llu "
			   "%*d %*d %*d %ld",
			   &system, &nice) == 2 &&
		    nice == PRIORITY_LOWEST)
			sum += system;
	}
	return ticks(sum);
}

/* Total CPU time since boot of programs that are not at low priority.
 */
static double used_s(void)
{
	unsigned long long user = 0, system = 0;
	FILE *file = fopen("/proc/stat", "re");
	bool known = file && fscanf(file, "cpu %llu %*u %llu", &user, &system) == 2;

	if (file)
		fclose(file);
	return known ? ticks(user + system) - polite_system_s() : 0;
}

/* Time since the last input at the terminals of a directory, as `w` has it. */
static double input_s(const char *directory, const char *prefix)
{
	SCOPED_DIR DIR *terminals = opendir(directory);
	double least = INFINITY;
	struct dirent *entry;
	struct stat terminal;

	while (terminals && (entry = readdir(terminals))) {
		const char *number = entry->d_name + strlen(prefix);

		if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
		    isdigit((unsigned char)*number) &&
		    fstatat(dirfd(terminals), entry->d_name, &terminal, 0) == 0)
			least = fmin(least, clock_wall() - (double)terminal.st_atime);
	}
	return least;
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
		sample.input_s = fmin(input_s("/dev/pts", ""), input_s("/dev", "tty"));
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
	owner_needs(&watch->owner, &watch->load, &sample, &watch->why);
	return true;
}

void owner_watch_report(struct owner_watch *watch, const struct control_plan *plan,
			struct outbox *outbox)
{
	if (plan->first_rank != plan->host_first || !owner_watch_look(watch) || !watch->why.length)
		return;
	outbox_send_text(outbox, CONTROL_OWNER, plan->first_rank, buf_text(&watch->why));
}

int owner_watch_serve(void)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
	double until = clock_now() + MOST_S;
	struct owner_watch watch;
	bool has_reported = false;

	owner_watch_open(&watch);
	while (clock_now() < until && poll(&input, 1, POLL_MS) == 0) {
		if (!owner_watch_look(&watch))
			continue;
		if (!watch.why.length && owner_is_sure(&watch.owner, &watch.load)) {
			service_send(STDOUT_FILENO, json_object_new());
			break;
		}
		if (!watch.why.length || has_reported)
			continue;
		service_send_text(STDOUT_FILENO, "why", buf_text(&watch.why));
		has_reported = true;
	}
	buf_release(&watch.why);
	return 0;
}
