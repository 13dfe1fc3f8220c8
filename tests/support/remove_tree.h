/* Removal of a directory that a test has created, with everything in it. */
#ifndef DSTRAIN_TESTS_SUPPORT_REMOVE_TREE_H
#define DSTRAIN_TESTS_SUPPORT_REMOVE_TREE_H

#include <stddef.h>

#include "lib/system/owned.h"

static inline int remove_tree(const char *path, struct error *err)
{
	return owned_remove(path, NULL, (const char *const[]){ "*", NULL }, err);
}

#endif
