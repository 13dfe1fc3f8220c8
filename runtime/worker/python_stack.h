/* Obtains the Python stack of a rank's script. dstrain/_stack.py is the other end. */
#ifndef DSTRAIN_RUNTIME_WORKER_PYTHON_STACK_H
#define DSTRAIN_RUNTIME_WORKER_PYTHON_STACK_H

/* Returns the stacks of all threads in faulthandler's format, or "" if no descendant of this
 * process offers those of `rank`. Blocks for up to two seconds. The caller frees it. */
char *python_stack_take(unsigned rank);
/* Returns "import torch" while a descendant runs that import, which precedes its offer of stacks;
 * otherwise "". The caller frees it. */
char *python_stack_import(void);
/* Returns the innermost line of the user's code in the main thread, such as "train.py:12 in main",
 * else that of a framework, else any, else "". The caller frees it. */
char *python_stack_place(const char *stack);

#endif
