/* This process and its descendants. */
#include "runtime/worker/process_tree.h"

#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

/* The kernel lists the children of each thread separately. */
int *process_add_children(int *pids, size_t *count, int parent)
{
	char pattern[64];
	glob_t lists = { 0 };

	snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/children", parent);
	glob(pattern, GLOB_NOSORT, NULL, &lists);
	for (size_t i = 0; i < lists.gl_pathc; i++) {
		FILE *list = fopen(lists.gl_pathv[i], "re");
		int child;

		while (list && fscanf(list, "%9d", &child) == 1)
			ARRAY_APPEND(pids, *count, child);
		if (list)
			fclose(list);
	}
	globfree(&lists);
	return pids;
}

int *process_tree(size_t *count)
{
	int *pids = xgrow(NULL, 0, sizeof(*pids));

	pids[0] = (int)getpid();
	*count = 1;
	for (size_t i = 0; i < *count; i++)
		pids = process_add_children(pids, count, pids[i]);
	return pids;
}

static uint64_t read_bytes(int pid, const char *file, const char *key)
{
	char path[64];
	uint64_t kib;

	snprintf(path, sizeof(path), "/proc/%d/%s", pid, file);
	kib = file_number(path, key);
	return kib == UINT64_MAX ? 0 : kib * 1024;
}

uint64_t process_resident(int pid)
{
	return read_bytes(pid, "status", "VmRSS:");
}

uint64_t process_tree_memory(void)
{
	size_t count;
	SCOPED_FREE int *pids = process_tree(&count);
	uint64_t sum = 0;

	for (size_t i = 0; i < count; i++) {
		uint64_t share = read_bytes(pids[i], "smaps_rollup", "Pss:");

		sum += share ? share : process_resident(pids[i]);
	}
	return sum;
}
