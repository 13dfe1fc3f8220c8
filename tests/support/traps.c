/* Makes AddressSanitizer report the traps for undefined behaviour, in every thread and process.
 * Programs with SAN=address link this file. */
#include <signal.h>

const char *__asan_default_options(void);
int __real_sigfillset(sigset_t *set);
int __wrap_sigfillset(sigset_t *set);

/* A trap raises SIGILL on x86 and SIGTRAP on ARM. With 2, cmocka cannot replace the handler. */
const char *__asan_default_options(void)
{
	return "handle_sigill=2 handle_sigtrap=2";
}

/* Threads block all signals, and a blocked fault would kill the process without a report. */
int __wrap_sigfillset(sigset_t *set)
{
	__real_sigfillset(set);
	sigdelset(set, SIGILL);
	sigdelset(set, SIGTRAP);
	return 0;
}
