/* Lowers scheduling priority, for work on machines that belong to others. */
#ifndef DSTRAIN_LIB_SYSTEM_PRIORITY_H
#define DSTRAIN_LIB_SYSTEM_PRIORITY_H

enum { PRIORITY_LOWEST = 19 }; /* nice value */

/* Gives this thread, its session and their future children the lowest CPU and I/O priority. */
void priority_lower(void);
/* Lets this thread and its future children run only when the CPU is otherwise idle. */
void priority_idle(void);
/* After setsid: keeps the lowest priority, if the thread has it. Safe in a forked child. */
void priority_keep(void);

#endif
