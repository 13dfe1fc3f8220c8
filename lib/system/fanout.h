/* Runs an action on many hosts in parallel, up to a limit. */
#ifndef DSTRAIN_LIB_SYSTEM_FANOUT_H
#define DSTRAIN_LIB_SYSTEM_FANOUT_H

#include <stddef.h>

struct error;

/* Calls `task` on threads for 0 .. count-1, at most `width` at once, and waits for all. */
void fanout_each(size_t count, size_t width, void (*task)(void *arg, size_t i), void *arg);

/* Acts on item i; called on threads, so it must not print. */
typedef int fanout_action(void *arg, size_t i, struct error *err);

/*
 * Runs action for 0 .. count-1, at most `width` at once, and waits for all. errors[i] (caller's
 * array) is filled where status[i] is -1; others are untouched. Returns the number of failures.
 * Once *stop (may be NULL) is set, no further actions start; their items fail with "interrupted".
 */
size_t fanout(size_t count, size_t width, fanout_action *action, void *arg, int *status,
	      struct error *errors, const volatile int *stop);
/* Like fanout, but returns -1 with the error of the first item that failed. */
int fanout_all(size_t count, size_t width, fanout_action *action, void *arg,
	       const volatile int *stop, struct error *err);

#endif
