/*
 * The GPUs that Slurm has allocated to the current job. Only scontrol tells how they are divided
 * between the hosts. Without it, the job's variables give a lower bound.
 */
#include "lib/hosts/slurm_gpus.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/host_names.h"
#include "lib/system/child.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define REPLY_S 30.0

static pthread_once_t once = PTHREAD_ONCE_INIT;
static struct buf details; /* the output of scontrol; constant after `once` */
static unsigned release;   /* Slurm's major version; 0: unknown */

static uint64_t number_of(const char *variable)
{
	const char *text = getenv(variable), *colon = text ? strrchr(text, ':') : NULL;
	uint64_t number;

	if (!text ||
	    units_count(&number, colon ? colon + 1 : text, IGNORE_ERROR) < 0) /* "a100:4" */
		return 0;
	return number;
}

static void ask_release(char *program)
{
	char flag[] = "--version";
	char *argv[] = { program, flag, NULL };
	SCOPED_BUF struct buf text = { 0 };

	if (child_run(argv, REPLY_S, &text, IGNORE_ERROR) == 0)
		sscanf(buf_text(&text), "%*s %4u", &release);
}

static void ask_scontrol(void)
{
	SCOPED_FREE char *program = path_find_program("scontrol", getenv("PATH"));
	char flags[] = "-do", show[] = "show", job[] = "job";
	char *argv[] = { program, flags, show, job, getenv("SLURM_JOB_ID"), NULL };
	uint64_t all = number_of("SLURM_GPUS"), hosts = number_of("SLURM_JOB_NUM_NODES");
	struct error why = { .text = "it is not in PATH" };

	if ((!program || child_run(argv, REPLY_S, &details, &why) < 0) && hosts && all % hosts)
		log_warn(
			"cannot run scontrol: %s; some GPUs of this Slurm job will be idle, unless "
			"it requests them with --gpus-per-node",
			why.text);
	if (program && strstr(buf_text(&details), "gpu"))
		ask_release(program);
}

static bool lists_host(char *list, const char *host)
{
	SCOPED(opt_texts_release) struct opt_texts names = { 0 };

	while (list && host_names_expand(&names, host_names_cut(&list), IGNORE_ERROR) == 0)
		;
	return opt_texts_contain(&names, host);
}

/* Counts the indices of GPUs in "gpu:a100:3(IDX:0,2-3),nic:1(IDX:0)". Older versions of Slurm
 * print no counts, as in "gpu(IDX:0-1)". */
static uint64_t count_gpus(char *resources)
{
	char *item, *rest = NULL;
	uint64_t count = 0;

	for (item = strtok_r(resources, ")", &rest); item; item = strtok_r(NULL, ")", &rest)) {
		const char *range = strstr(item, "(IDX:");

		item += *item == ',';
		if (!range || strncmp(item, "gpu", 3) != 0 || !strchr(":(", item[3]))
			continue;
		for (range = strchr(range, ':'); range; range = strchr(range + 1, ',')) {
			unsigned first, last;
			int found = sscanf(range + 1, "%5u-%5u", &first, &last);

			count += found == 2 && last >= first ? last - first + 1 : found == 1;
		}
	}
	return count;
}

uint64_t slurm_gpus_parse(const char *text, const char *job, const char *host)
{
	char *copy = xstrdup(text), *rest = NULL;
	bool this_job = false, this_host = false;
	uint64_t count = 0;

	/* The ID of an array or of a heterogeneous job also selects its other members. */
	for (char *at = strtok_r(copy, " \n", &rest); at; at = strtok_r(NULL, " \n", &rest))
		if (strncmp(at, "JobId=", 6) == 0)
			this_job = strcmp(at + 6, job) == 0;
		else if (this_job && strncmp(at, "Nodes=", 6) == 0)
			this_host = lists_host(at + 6, host);
		else if (this_job && this_host && strncmp(at, "GRES=", 5) == 0)
			count += count_gpus(at + 5);
	free(copy);
	return count;
}

static uint64_t count_on(const char *host)
{
	const char *job = getenv("SLURM_JOB_ID");
	uint64_t slots = allocation_slots(host), hosts = number_of("SLURM_JOB_NUM_NODES"), count;

	if (!job || !slots)
		return 0;
	pthread_once(&once, ask_scontrol);
	count = slurm_gpus_parse(buf_text(&details), job, host);
	if (!count)
		count = slots * number_of("SLURM_GPUS_PER_TASK");
	return count || !hosts ? count : number_of("SLURM_GPUS") / hosts;
}

bool slurm_gpus_allocated(const char *host)
{
	bool announced = getenv("SLURM_JOB_GPUS") || getenv("SLURM_STEP_GPUS") ||
			 number_of("SLURM_GPUS_PER_NODE");

	return (announced && allocation_slots(host)) || count_on(host);
}

/* A step inherits a request per node, the only kind that clusters without cons_tres accept. */
uint64_t slurm_gpus_request(const char *host)
{
	uint64_t count = count_on(host);
	const char *request = count ? strstr(buf_text(&details), " TresPerNode=") : NULL;
	const char *gpu = request ? strstr(request, "gpu") : NULL;
	bool per_node = gpu && gpu < request + 1 + strcspn(request + 1, " \n");

	return per_node && !getenv("SLURM_GPUS") && !getenv("SLURM_GPUS_PER_TASK") ? 0 : count;
}

/* If a job's GPUs are divided unevenly, Slurm 22 refuses a request per node above their mean, and
 * Slurm 24 never starts a step with a total request on the smaller node. */
const char *slurm_gpus_option(void)
{
	return release >= 24 ? "--gpus-per-node" : "--gpus";
}
