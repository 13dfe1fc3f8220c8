/*
 * The NCCL test of `dstrain hosts check`, and its child process `dstrain nccl-check`, which is not
 * for users. The child reads NCCL's unique ID and prints one line, which is empty on success.
 */
#include "cmd/internal/nccl_check.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/internal/commands.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/divert.h"
#include "runtime/gpu/gpu_ring.h"

#define OPEN_S 60.0 /* time for a child to open its GPU */
#define TURN_S 0.02 /* wait for one child, before the next has its turn */

enum { STAGES = 4 }; /* waits of gpu_ring_connect */

static int start_child(struct child *out, size_t rank, size_t count,
		       const unsigned char id[GPU_RING_ID], struct error *err)
{
	char program[] = "/proc/self/exe", command[] = "nccl-check", own[24], all[24];

	snprintf(own, sizeof(own), "%zu", rank);
	snprintf(all, sizeof(all), "%zu", count);
	if (process_start(&out->process, (char *[]){ program, command, own, all, NULL }, NULL,
			  err) < 0)
		return -1;
	buf_add(&out->input, id, GPU_RING_ID);
	child_send(out);
	return 0;
}

/* Returns 1 if the child has succeeded, and 0 if it has not reported yet. */
static int read_result(struct child *child, size_t rank, struct error *err)
{
	SCOPED_FREE char *line = child_line(child, clock_now() + TURN_S);

	if (line)
		return line[0] ? error_set(err, "GPU %zu: %s", rank, line) : 1;
	return child->state == CHILD_CLOSED ? error_set(err, "GPU %zu: the test crashed", rank) : 0;
}

/* Returns at the first failure, for which the other children would otherwise wait. */
static int await_children(struct child *children, size_t count, double deadline, struct error *err)
{
	SCOPED_FREE int *results = xcalloc(count, sizeof(*results));

	for (size_t i = 0, left = count; left > 0; i = (i + 1) % count) {
		if (results[i])
			continue;
		if (clock_now() >= deadline)
			return error_set(err, "NCCL or the driver did not respond");
		results[i] = read_result(&children[i], i, err);
		if (results[i] < 0)
			return -1;
		left -= (size_t)results[i];
	}
	return 0;
}

int nccl_check(size_t count, struct error *err)
{
	SCOPED_FREE struct child *children = NULL;
	unsigned char id[GPU_RING_ID];
	double timeout_s;
	int status = 0;

	gpu_ring_use_interface("lo");
	if (gpu_ring_timeout(&timeout_s, err) < 0 || gpu_ring_id(id, err) < 0)
		return -1;
	children = xcalloc(count, sizeof(*children));
	for (size_t i = 0; i < count && status == 0; i++)
		status = start_child(&children[i], i, count, id, err);
	if (status == 0)
		status = await_children(children, count, clock_now() + OPEN_S + STAGES * timeout_s,
					err);
	for (size_t i = 0; i < count; i++)
		child_release(&children[i]);
	return status;
}

static int connect_gpu(const struct gpu_ring_members *members, struct error *err)
{
	unsigned char id[GPU_RING_ID];
	double timeout_s;
	struct gpu *gpu;

	if (fread(id, sizeof(id), 1, stdin) != 1)
		return error_set(err, "cannot read NCCL's unique ID");
	if (gpu_ring_timeout(&timeout_s, err) < 0 ||
	    gpu_open_builtin(&gpu, members->rank, GPU_FLOAT32, err) < 0)
		return -1;
	return gpu_ring_connect(gpu_ring_new(gpu, members), id, timeout_s, err);
}

static int nccl_check_main(const struct flags *flags)
{
	struct gpu_ring_members members = { 0 };
	struct error err;
	int out;

	dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO); /* nothing reads NCCL's log */
	out = divert_begin();
	sscanf(flags->operands[0], "%d", &members.rank);
	sscanf(flags->operands[1], "%d", &members.count);
	dprintf(out, "%s\n", connect_gpu(&members, &err) < 0 ? err.text : "");
	while (getchar() != EOF) /* the other GPUs may still need this one's memory */
		;
	_exit(EXIT_DONE);
}

const struct command nccl_check_command = {
	.name = "nccl-check",
	.operands = "GPU COUNT",
	.least = 2,
	.most = 2,
	.summary = "Take part in an NCCL test sum among this host's GPUs",
	.run = nccl_check_main,
};
