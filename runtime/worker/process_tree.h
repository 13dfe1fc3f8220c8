/* This process and its descendants. */
#ifndef DSTRAIN_RUNTIME_WORKER_PROCESS_TREE_H
#define DSTRAIN_RUNTIME_WORKER_PROCESS_TREE_H

#include <stddef.h>
#include <stdint.h>

/* Returns their pids, parents before children. The caller frees the array. */
int *process_tree(size_t *count);
/* Appends the children of any process to an array from xgrow, which may be NULL, and returns it. */
int *process_add_children(int *pids, size_t *count, int parent);
/* Returns their memory in bytes, with each shared page divided among the processes that map it
 * (PSS). The kernel walks their page tables, which takes milliseconds per gigabyte. */
uint64_t process_tree_memory(void);
uint64_t process_resident(int pid); /* RSS in bytes; 0: unknown */

#endif
