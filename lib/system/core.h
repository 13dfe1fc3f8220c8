/* Prevents core files of processes that hold a run's key. */
#ifndef DSTRAIN_LIB_SYSTEM_CORE_H
#define DSTRAIN_LIB_SYSTEM_CORE_H

/* Disables core dumps for this process and its children, unless DSTRAIN_CORE is "yes". */
void core_forbid(void);

#endif
