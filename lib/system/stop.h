/* Signals that stop a run, as a descriptor to poll. */
#ifndef DSTRAIN_LIB_SYSTEM_STOP_H
#define DSTRAIN_LIB_SYSTEM_STOP_H

#include <stdbool.h>

/* Installs the handlers for SIGINT, SIGTERM, SIGUSR1 and SIGHUP; SIGPIPE is ignored, and SIGHUP
 * too if `alone` or if it was before (nohup). Call once, before threads. */
void stop_install(bool alone);
int stop_fd(void);		     /* readable after a signal; for poll() */
int stop_take(void);		     /* next pending signal, or 0; does not block */
int stop_signal(void);		     /* first signal ever received, or 0 */
const volatile int *stop_flag(void); /* the variable behind stop_signal */
void stop_note(int signal);	     /* acts as if `signal` had been received */
void stop_forget(void);		     /* lets the process go on as if no signal had been received */

#endif
