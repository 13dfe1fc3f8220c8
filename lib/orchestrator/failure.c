/* Detects lost workers and hosts, and determines the cause of a failure. */
#define _GNU_SOURCE /* sigabbrev_np */
#include "lib/orchestrator/failure.h"

#include <math.h>
#include <signal.h>

#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/watch.h"
#include "lib/ssh/ssh.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define BLAME_MOST_S 10.0 /* replaces FAILURE_BLAME_S while messages keep coming */
#define LAST_S	     0.5  /* time for a last sign of life of a silent worker */
#define ALONE_S	     8.0  /* less than workers wait for the orchestrator */
#define ASK_S	     2.2  /* silence after which a host is asked whether it can be reached */
#define QUIET_S	     1.6  /* silence of a worker that is lost, too, once another one is */

bool failure_is_silent(const struct watch *w, const struct channel *channel)
{
	return !channel->ended && w->polled > channel->last_received + channel_patience(channel);
}

/* The first host whose link is down, or was and is waited for. */
static const struct channel *find_outage(const struct watch *w)
{
	for (size_t i = 0; i < w->s->count; i++)
		if (w->s->channels[i].outage != OUTAGE_NONE)
			return &w->s->channels[i];
	return NULL;
}

/* True if all other hosts fall silent at the same time, so that this machine's link is down: ranks
 * continue without it, as long as their workers wait. */
static bool is_own_outage(const struct watch *w)
{
	size_t hosts = 0;

	for (size_t i = 0; w->s->elastic && i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];
		double silent_s = w->polled - channel->last_received;

		if (channel->dropped)
			continue;
		if (!channel->ssh || channel->ended || silent_s < QUIET_S || silent_s > ALONE_S)
			return false;
		hosts += i == 0 || channel->host != w->s->channels[i - 1].host;
	}
	return hosts > 1;
}

static bool replaces_hosts(const struct watch *w)
{
	return w->s->elastic && (w->s->elastic->pauses || stop_signal());
}

/* True if a silent worker lives, or may: its link is or was down, or its machine is busy. While
 * another host is cut off, this one is not asked first, which takes seconds for each. */
static bool is_alive(struct watch *w, struct channel *channel)
{
	double last_received = channel->last_received;
	struct channel_liveness liveness;

	if (is_own_outage(w))
		return true;
	if (channel->cut && replaces_hosts(w))
		return false;
	if (channel->ssh && channel->outage == OUTAGE_NONE && find_outage(w) &&
	    channel_await_link(channel, false))
		return true;
	heartbeat_away(w->s->heartbeat);
	liveness = channel_check_host(channel);
	heartbeat_back(w->s->heartbeat);
	return channel->last_received > last_received || channel_lives(channel, &liveness);
}

/* Asks a host before its silence is long enough to count, as the answer, or none, takes time. */
static void ask_early(struct watch *w, struct channel *channel)
{
	bool cut;

	if (!w->s->elastic || !channel->ssh || channel->ended || channel->cut || w->failed != 0 ||
	    w->polled < fmax(channel->last_received, channel->asked) + ASK_S || is_own_outage(w))
		return;
	heartbeat_away(w->s->heartbeat);
	cut = !ssh_is_reachable(channel->ssh);
	heartbeat_back(w->s->heartbeat);
	for (size_t i = 0; i < w->s->count; i++)
		if (w->s->channels[i].ssh == channel->ssh) {
			w->s->channels[i].cut = cut && w->s->channels[i].last_received <= w->polled;
			w->s->channels[i].asked = clock_now();
		}
}

static void check_life(struct watch *w, struct channel *channel)
{
	bool ended = channel->ended && !channel->behind; /* its last messages may have the reason */

	if (channel->outage == OUTAGE_DOWN && channel->cut && replaces_hosts(w))
		channel->starved_s = 0; /* the run has stopped waiting */
	if (channel->failed || w->done == w->s->world ||
	    (!ended && !failure_is_silent(w, channel)) ||
	    (!ended && w->failed == 0 && is_alive(w, channel)))
		return;
	channel->failed = true;
	w->failed = w->polled - FAILURE_BLAME_S +
		    (ended ? 0 : LAST_S); /* shortens the wait for another cause */
}

/* Tells the user when links fail, and when all are back. */
static void log_outage(struct watch *w)
{
	const struct channel *cut = find_outage(w);

	if (cut && w->cut == 0) {
		w->cut = cut->last_received;
		log_warn("'%s' is unreachable; waiting up to %.0f seconds for the connection to "
			 "recover",
			 cut->host->name, cut->host->patience_s);
	} else if (!cut && w->cut > 0) {
		log_info("all hosts are reachable again after %.0f seconds; the run continues",
			 w->polled - w->cut);
		w->cut = 0;
	}
}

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

void failure_describe(const struct channel *channel, struct buf *out)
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

void failure_quote_log(const struct channel *channel, struct buf *out)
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

/* A host whose worker reported its exit status can still be reached. */
void failure_lose(const struct watch *w, struct channel *channel)
{
	const struct supervise_elastic *elastic = w->s->elastic;
	SCOPED_BUF struct buf why = { 0 };

	channel->failed = true;
	failure_describe(channel, &why);
	elastic->lost(elastic->arg, channel->host, channel->gone && !channel->status.reason[0],
		      buf_text(&why));
}

static void report_lost(struct watch *w, const struct channel *first)
{
	const struct supervise_elastic *elastic = w->s->elastic;

	for (size_t i = 0; elastic && i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];
		bool quiet =
			!channel->ended &&
			(failure_is_silent(w, channel) ||
			 (channel->hello.digest && w->polled > channel->last_received + QUIET_S));

		if (quiet || (channel->failed && channel->ended && !channel->dropped))
			failure_lose(w, channel);
	}
	if (elastic && !first && w->failing)
		elastic->lost(elastic->arg, w->failing->host, true, w->failure.text);
}

/* Determines the cause: a rank's own error, else a worker that died or fell silent, else the lost
 * peer that a rank reported. */
enum supervise_end failure_blame(struct watch *w, struct error *err)
{
	struct channel *lost = NULL;
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];

		if (channel->dropped)
			continue;
		if (channel->ended)
			channel_reap(channel, clock_now() + FAILURE_REAP_S);
		if (!lost && channel->failed && (channel->ended || failure_is_silent(w, channel)))
			lost = channel;
	}
	if (w->own_failure) {
		*err = w->failure;
		if (w->failing)
			failure_quote_log(w->failing, &w->s->report);
		return SUPERVISE_FAILED;
	}
	if (!lost && w->s->programs && w->s->nonfinite) { /* no host is at fault */
		error_set(err,
			  "%s; check the data, or try a lower learning rate or gradient "
			  "clipping",
			  w->failure.text);
		return SUPERVISE_FAILED;
	}
	report_lost(w, lost);
	if (lost && !w->rejected) {
		failure_describe(lost, &text);
		failure_quote_log(lost, &w->s->report);
		error_set(err, "%s", buf_text(&text));
	} else {
		*err = w->failure;
		if (w->rejected && w->failing)
			failure_quote_log(w->failing, &w->s->report);
	}
	return SUPERVISE_LOST;
}

/* True if all that the workers had sent was handled: the end of the one that caused a failure may
 * come after thousands of its messages. */
static bool has_caught_up(const struct watch *w)
{
	/* Asynchronous ranks never stop to send. */
	bool behind = w->moved && !(w->s->elastic && w->asynchronous);

	for (size_t i = 0; i < w->s->count; i++)
		behind |= w->s->channels[i].behind;
	return !behind || w->polled >= w->failed + BLAME_MOST_S;
}

/* True if the only failure was a silence, and the worker responds again. */
static bool has_recovered(struct watch *w)
{
	if (w->own_failure || w->peer_failure)
		return false;
	for (size_t i = 0; i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];

		if (channel->failed && !channel->dropped &&
		    (channel->ended || failure_is_silent(w, channel)))
			return false;
	}
	for (size_t i = 0; i < w->s->count; i++)
		w->s->channels[i].failed = w->s->channels[i].dropped;
	w->failed = 0;
	return true;
}

void failure_detect(struct watch *w)
{
	for (size_t i = 0; i < w->s->count; i++)
		ask_early(w, &w->s->channels[i]);
	for (size_t i = 0; i < w->s->count; i++)
		check_life(w, &w->s->channels[i]);
	log_outage(w);
}

/* Compares with the last poll: on a busy machine, the end of the worker that caused the failure may
 * have arrived since. */
bool failure_is_certain(struct watch *w)
{
	return w->broken || (w->failed != 0 && w->polled >= w->failed + FAILURE_BLAME_S &&
			     has_caught_up(w) && !has_recovered(w));
}
