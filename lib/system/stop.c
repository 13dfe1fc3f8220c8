/* Signals that stop a run, as a descriptor to poll. */
#define _GNU_SOURCE /* pipe2 */
#include "lib/system/stop.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "lib/base/memory.h"

static volatile int first_signal;
static int ends[2] = { -1, -1 };

static void note_signal(int signal)
{
	int saved = errno;
	unsigned char byte = (unsigned char)signal;
	ssize_t ignored = write(ends[1], &byte, 1);

	(void)ignored; /* a full pipe has enough signals */
	if (!first_signal)
		first_signal = signal;
	errno = saved;
}

static bool is_ignored(int signal)
{
	struct sigaction now;

	return sigaction(signal, NULL, &now) == 0 && now.sa_handler == SIG_IGN;
}

void stop_install(bool alone)
{
	static const int signals[] = { SIGINT, SIGTERM, SIGUSR1, SIGHUP };
	struct sigaction action = { .sa_handler = note_signal, .sa_flags = SA_RESTART };
	bool ignores_hangup = alone || is_ignored(SIGHUP);

	if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
		return;
	sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
		sigaction(signals[i], &action, NULL);
	if (ignores_hangup)
		signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* the write fails instead */
}

int stop_fd(void)
{
	return ends[0];
}

int stop_take(void)
{
	unsigned char byte;

	return read(ends[0], &byte, 1) == 1 ? byte : 0;
}

int stop_signal(void)
{
	return first_signal;
}

const volatile int *stop_flag(void)
{
	return &first_signal;
}

void stop_note(int signal)
{
	if (!first_signal)
		first_signal = signal;
}

void stop_forget(void)
{
	first_signal = 0;
}
