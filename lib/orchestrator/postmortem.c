/* Explains why a worker died. */
#define _GNU_SOURCE /* sigabbrev_np */
#include "lib/orchestrator/postmortem.h"

#include <signal.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/system/cache.h"

/* The kernel's counter is better evidence than the worker's last heartbeat, which may predate the
 * loading of its data. */
static void add_starved(const struct channel *channel, struct buf *out)
{
	buf_addf(out,
		 "; probably out of memory: the OOM killer ran at that time (the host's memory "
		 "limit is %s)",
		 units_show_bytes((double)channel->hello.memory_bytes).text);
}

static void add_memory(const struct channel *channel, struct buf *out)
{
	const struct control_beat *beat = &channel->beat;
	/* Possible growth since its last heartbeat. */
	uint64_t scarce = channel->hello.memory_bytes / 10 + 2 * beat->resident_bytes;
	int starved = channel_starved(channel);

	if (starved > 0)
		add_starved(channel, out);
	else if (beat->resident_bytes)
		buf_addf(out, "%s: the worker was using %s, with %s of %s free on the host",
			 starved < 0 && beat->available_bytes < scarce
				 ? "; probably out of memory"
				 : ", sent by a user or another program",
			 units_show_bytes((double)beat->resident_bytes).text,
			 units_show_bytes((double)beat->available_bytes).text,
			 units_show_bytes((double)channel->hello.memory_bytes).text);
}

/* When memory is short, a worker may be silent long before it is killed. */
static void add_silence(const struct channel *channel, struct buf *out)
{
	buf_addf(out, " did not respond for %.0f seconds", channel_patience(channel));
	if (channel_starved(channel) > 0)
		add_starved(channel, out);
}

static void add_signal(const struct channel *channel, struct buf *out)
{
	int number = channel->status.signal;
	const char *name = sigabbrev_np(number);

	buf_addf(out, " %s killed by SIG%s (%d)", channel->ranks > 1 ? "were" : "was",
		 name ? name : "?", number);
	if (number == SIGKILL)
		add_memory(channel, out);
	else if (number == SIGBUS)
		buf_addf(out, "; /dev/shm or a disk may be full");
	else if (number == SIGILL)
		buf_addf(out, "; the host's CPU does not support an instruction in the program");
}

void postmortem_cause(const struct channel *channel, struct buf *out)
{
	const struct process_status *status = &channel->status;

	if (channel->ranks > 1)
		buf_addf(out, "ranks %u to %u on '%s'", channel->first_rank,
			 channel->first_rank + channel->ranks - 1, channel->host->name);
	else
		buf_addf(out, "rank %u on '%s'", channel->first_rank, channel->host->name);
	if (!channel->gone)
		add_silence(channel, out);
	else if (status->reason[0])
		buf_addf(out, " disconnected: %s", status->reason);
	else if (status->exited && status->code == 127)
		buf_addf(out, " could not be started (exit status 127)");
	else if (status->exited && status->code == 126 && channel->ssh)
		buf_addf(out, " could not be started (exit status 126); " CACHE_NOEXEC_ADVICE);
	else if (status->exited && status->code == 0) /* an adopted one: how is not known */
		buf_addf(out, " exited unexpectedly");
	else if (status->exited)
		buf_addf(out, " exited with status %d", status->code);
	else if (status->signal)
		add_signal(channel, out);
	else
		buf_addf(out, " disconnected: connection closed");
}

void postmortem_log(const struct channel *channel, struct buf *out)
{
	if (!channel->tail[CHANNEL_TAIL - 1])
		return;
	if (channel->log_path)
		buf_addf(out, "last lines of %s:\n", channel->log_path);
	else
		buf_addf(out, "last output of rank %u on '%s':\n", channel->first_rank,
			 channel->host->name);
	for (size_t i = 0; i < CHANNEL_TAIL; i++)
		if (channel->tail[i])
			buf_addf(out, "  %s\n", channel->tail[i]);
}
