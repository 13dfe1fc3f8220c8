/* The orchestrator's connection to one worker: its frames, log and state. */
#include "lib/orchestrator/channel.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/mask.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/backlog.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/program.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

enum { READ_BYTES = 1 << 18, LINE_BYTES = 4096 };
/* Limit of unhandled input: a worker that is ahead of us then blocks. Beyond it, input is read only
 * in small pieces, as a sign of life. */
enum { WAITING_BYTES = 1 << 16, MOST_BYTES = 1 << 20 };

#define SAMPLE_S 0.5

#define RETURN_S 5.0 /* after an outage TCP waits about as long again before it resends */

#define READ_S	  1.0  /* time to read output that has arrived */
#define STARVED_S 15.0 /* longest wait for a CPU on a busy machine */

#define KILL_S	   0.75 /* time for hosts to kill workers that do not react */
#define KILL_WIDTH 64	/* hosts at once */

#define LEAVE_S 5.0 /* for workers on a host that its owner has reclaimed */

/* A command takes round trips to open its channel, to start and to end. */
static double kill_time(const struct channel *channel)
{
	return KILL_S + 4 * ssh_round_trip(channel->ssh);
}

int channel_open(struct channel *channel, const char *log_path, struct error *err)
{
	channel->last_received = clock_now();
	if (!log_path)
		return 0;
	channel->log_path = xstrdup(log_path);
	return backlog_open(log_path, err);
}

/* Until its hello a program is being loaded, perhaps from a slow disk: it has the time limit of
 * connecting. */
double channel_patience(const struct channel *channel)
{
	double start_s = channel->host->connect_timeout_s;

	return channel->starved_s +
	       (channel->hello.digest || start_s < CONTROL_SILENT_S ? CONTROL_SILENT_S : start_s);
}

/* True if a thread of this local process could run, and waits for a CPU. */
static bool is_runnable(uint32_t pid)
{
	SCOPED_FREE char *path = xasprintf("/proc/%u/task", (unsigned)pid);
	char state = 0;
	SCOPED_DIR DIR *threads = opendir(path);
	struct dirent *entry;

	while (threads && state != 'R' && (entry = readdir(threads))) {
		SCOPED_FREE char *stat = xasprintf("%s/%s/stat", path, entry->d_name);
		FILE *file = fopen(stat, "re");

		if (file && fscanf(file, "%*d (%*[^)]) %c", &state) != 1)
			state = 0;
		if (file)
			fclose(file);
	}
	return state == 'R';
}

/* Asks the host. Its answer arrives after all earlier output of the worker. */
static bool is_runnable_there(const struct channel *channel, bool *cut)
{
	SCOPED_FREE char *script =
		xasprintf("grep -qs \"^State:.R\" /proc/%u/task/*/status && echo yes; :",
			  (unsigned)channel->hello.pid);
	struct ssh_command command = { .command = script,
				       .timeout_s = RETURN_S,
				       .stop = stop_flag() };
	SCOPED_BUF struct buf output = { 0 };

	*cut = ssh_run(channel->ssh, &command, &output, IGNORE_ERROR) < 0;
	return !*cut && strstr(buf_text(&output), "yes");
}

double outage_wait(enum outage *outage, bool reachable, double silent_s, double patience_s)
{
	if (!reachable && silent_s < patience_s) {
		*outage = OUTAGE_DOWN;
		return patience_s;
	}
	if (reachable && *outage == OUTAGE_DOWN) {
		*outage = OUTAGE_BACK;
		return sock_silence(silent_s);
	}
	return 0;
}

bool channel_await_link(struct channel *channel, bool reachable)
{
	double patience_s = channel->hello.digest ? channel->host->patience_s : 0;
	double silent_s = clock_now() - channel->last_received;
	double wait_s = outage_wait(&channel->outage, reachable, silent_s, patience_s);

	if (wait_s == 0)
		return false;
	channel->starved_s = wait_s - CONTROL_SILENT_S;
	return true;
}

struct channel_liveness channel_check_host(const struct channel *channel)
{
	struct channel_liveness liveness = { .reachable = !channel->ssh ||
							  ssh_is_reachable(channel->ssh) };

	liveness.cut = !liveness.reachable;
	if (!channel->ssh)
		liveness.runnable = is_runnable(channel->hello.pid);
	else if (liveness.reachable)
		liveness.runnable = !ssh_has_shell(channel->ssh) /* assume so */ ||
				    is_runnable_there(channel, &liveness.cut);
	if (liveness.reachable && liveness.cut)
		liveness.reachable = ssh_is_reachable(channel->ssh);
	return liveness;
}

bool channel_lives(struct channel *channel, const struct channel_liveness *liveness)
{
	struct pollfd output = { .fd = channel->process.out, .events = POLLIN };
	double last_received = channel->last_received;

	channel->cut |= liveness->cut;
	if (channel->ssh && !channel->cut)
		poll(&output, 1, (int)(READ_S * 1e3));
	channel_read_ahead(channel);
	if (channel->last_received > last_received)
		return true;
	if (channel->cut)
		return channel_await_link(channel, liveness->reachable);
	if (!liveness->runnable || channel->starved_s >= STARVED_S)
		return false;
	channel->starved_s += CONTROL_SILENT_S;
	return true;
}

/* A local worker runs our own file; a remote one a copy, whose checksum it sends. */
int channel_check_program(struct channel *channel, const char *cache_dir, struct error *err)
{
	struct control_hello *hello = &channel->hello;
	const char *checksum = channel->checksum;
	char build[DIGEST_HEX];

	program_build_id(build);
	checksum = checksum ? checksum : build;
	if (strcmp(hello->digest, checksum) == 0)
		return 0;
	error_set(err,
		  "dstrain version mismatch: the host runs release %s (checksum %.12s), expected "
		  "release %s (checksum %.12s); if the cached binary was modified, remove "
		  "'%s/bin/' on that host",
		  hello->release, hello->digest, DSTRAIN_VERSION, checksum, cache_dir);
	control_hello_release(hello); /* its hello is not used */
	return -1;
}

static bool is_among(const char *name, const char *one, const char *two)
{
	return strstr(one, name) || strstr(two, name);
}

bool channel_compare(const struct channel *first, const struct channel *other)
{
	const char *one = first->hello.kernel, *two = other->hello.kernel;

	log_debug("'%s' uses CPU kernels %s", other->host->name, two);
	if (!one || strcmp(one, two) == 0)
		return false;
	log_warn("'%s' uses CPU kernels %s but '%s' uses %s, so the last digits of the loss depend "
		 "on which host runs each rank; set DSTRAIN_ISA=%s%s to use the same kernels on "
		 "all hosts",
		 first->host->name, one, other->host->name, two,
		 is_among("plain", one, two) || is_among("neon", one, two) ? "plain" : "avx2",
		 is_among("openblas", one, two) ? " and DSTRAIN_OPENBLAS=no" : "");
	return true;
}

void channel_polls(const struct channel *channel, struct pollfd *polls)
{
	const struct process *process = &channel->process;

	polls[0] =
		(struct pollfd){ .fd = channel->out.length ? process->in : -1, .events = POLLOUT };
	polls[1] = (struct pollfd){ .fd = process->out, .events = POLLIN };
	polls[2] = (struct pollfd){ .fd = process->err, .events = POLLIN };
}

/* A pipe takes little at a time, and a checkpoint is long: written bytes are dropped only once they
 * are half of the buffer, so that few are moved. */
static void write_out(struct channel *channel)
{
	struct buf *out = &channel->out;
	ssize_t wrote = write(channel->process.in, out->data + channel->written,
			      out->length - channel->written);

	if (wrote > 0)
		channel->written += (size_t)wrote;
	else if (wrote < 0 && errno != EAGAIN && errno != EINTR)
		channel->written = out->length; /* its end is noticed on stdout */
	if (channel->written >= out->length - channel->written) {
		buf_consume(out, channel->written);
		channel->written = 0;
	}
}

void channel_push(struct channel *channel)
{
	if (channel->out.length && channel->process.in >= 0)
		write_out(channel);
}

static void read_frames(struct channel *channel)
{
	ssize_t got = file_read_more(&channel->reader.in, channel->process.out, READ_BYTES);

	if (got > 0) {
		channel->outage = OUTAGE_NONE;
		channel->cut = false;
		channel->last_received = clock_now();
		channel->starved_s = 0;
	} else if (got == 0 || errno != EAGAIN) {
		file_close(&channel->process.out);
		channel->ended = true;
	}
}

static void keep_line(struct channel *channel, const char *line, size_t length)
{
	size_t last = CHANNEL_TAIL - 1;

	free(channel->tail[0]);
	memmove(&channel->tail[0], &channel->tail[1], last * sizeof(channel->tail[0]));
	channel->tail[last] = xstrndup(line, length);
	log_debug("%s, rank %u: %s", channel->host->name, channel->first_rank, channel->tail[last]);
}

static void write_log(struct channel *channel, const void *bytes, size_t length)
{
	struct buf *line = &channel->line;
	size_t at = 0;
	char *end;

	if (channel->log_path)
		backlog_append(channel->log_path, BACKLOG_LOG, bytes, length);
	buf_add(line, bytes, length);
	while ((end = memchr(line->data + at, '\n', line->length - at))) {
		size_t next = (size_t)(end - line->data) + 1;

		if (next - at <= 2 * LINE_BYTES) /* longer lines are dropped */
			keep_line(channel, line->data + at, next - 1 - at);
		at = next;
	}
	buf_consume(line, line->length - at > LINE_BYTES ? line->length : at);
}

void channel_log(struct channel *channel, enum channel_stream stream, const void *bytes,
		 size_t length, struct buf *copy)
{
	SCOPED_BUF struct buf masked = { 0 };

	buf_add(&channel->held[stream], bytes, length);
	mask_stream(&masked, &channel->held[stream], length == 0);
	write_log(channel, masked.data, masked.length);
	if (copy)
		buf_add(copy, masked.data, masked.length);
}

static void read_log(struct channel *channel)
{
	char bytes[LINE_BYTES];
	ssize_t got = read(channel->process.err, bytes, sizeof(bytes));

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	channel_log(channel, CHANNEL_WORKER, bytes, got > 0 ? (size_t)got : 0, NULL);
	if (got <= 0)
		file_close(&channel->process.err);
}

static bool has_come(int fd)
{
	struct pollfd come = { .fd = fd, .events = POLLIN };

	return fd >= 0 && poll(&come, 1, 0) > 0;
}

bool channel_read_log(struct channel *channel)
{
	size_t reads = 0;

	for (; reads < MOST_BYTES / LINE_BYTES && has_come(channel->process.err); reads++)
		read_log(channel);
	return reads > 0 && channel->process.err >= 0;
}

void channel_read_ahead(struct channel *channel)
{
	if (!channel->process.ops)
		return;
	while (has_come(channel->process.out)) {
		size_t waiting = channel->reader.in.length - channel->reader.from;

		if (waiting >= MOST_BYTES)
			channel->last_received = clock_now();
		if (waiting >= WAITING_BYTES && clock_now() < channel->last_received + SAMPLE_S)
			break;
		read_frames(channel);
	}
	channel_read_log(channel); /* may have the reason of its end */
}

void channel_move(struct channel *channel, const struct pollfd *polls)
{
	if (polls[0].revents)
		channel_push(channel);
	if (polls[1].revents && channel->behind)
		channel_read_ahead(channel);
	else if (polls[1].revents && channel->process.out >= 0)
		read_frames(channel);
	if (polls[2].revents && channel->process.err >= 0)
		read_log(channel);
}

void channel_end_input(struct channel *channel)
{
	buf_release(&channel->out);
	channel->written = 0;
	file_close(&channel->process.in);
}

void channel_detach(struct channel *channel)
{
	if (!channel->ssh)
		return;
	control_put(&channel->out, CONTROL_DETACH, 0, NULL, 0);
	channel_push(channel);
	channel->detached = true;
}

bool channel_reap(struct channel *channel, double deadline)
{
	if (!channel->gone && channel->process.ops)
		channel->gone = process_wait(&channel->process, deadline, &channel->status) > 0;
	return channel->gone;
}

static uint64_t remote_kills(const struct channel *channel)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._@:-";
	const char *path = channel->hello.kills_file;
	SCOPED_FREE char *script =
		xasprintf("echo; echo dstrain-kills; grep \"^%s\" %s", LIMIT_KILLS_KEY, path);
	struct ssh_command command = { .command = script,
				       .marker = "dstrain-kills",
				       .timeout_s = kill_time(channel) };
	unsigned long long kills = UINT64_MAX;
	SCOPED_BUF struct buf output = { 0 };

	if (path[strspn(path, plain)] == '\0' &&
	    ssh_run(channel->ssh, &command, &output, IGNORE_ERROR) == 0)
		sscanf(buf_text(&output), LIMIT_KILLS_KEY "%llu", &kills);
	return kills;
}

int channel_starved(const struct channel *channel)
{
	uint64_t before = channel->beat.kills, now;

	if (!channel->beat.resident_bytes || before == UINT64_MAX || channel->cut)
		return -1;
	now = channel->ssh ? remote_kills(channel)
			   : file_number(channel->hello.kills_file, LIMIT_KILLS_KEY);
	return now == UINT64_MAX ? -1 : now > before;
}

struct killing {
	const struct channel *channels;
	size_t count;
	size_t *hosts; /* a channel of each host on which workers are to be killed */
};

static bool waits(const struct channel *channel)
{
	return channel->left && !channel->failed;
}

/* True if a worker of the same host was found to be out of reach. */
static bool is_cut(const struct channel *channels, size_t count, const struct ssh *ssh)
{
	for (size_t i = 0; i < count; i++)
		if (channels[i].ssh == ssh && channels[i].cut)
			return true;
	return false;
}

/* Kills the run's workers on one host, also before their hello, except those that continue. */
static void kill_remote(void *arg, size_t host)
{
	const struct killing *all = arg;
	const struct channel *channel = &all->channels[all->hosts[host]];
	SCOPED_FREE char *variable = xasprintf("DSTRAIN_RUN=%s", channel->mark);
	SCOPED_BUF struct buf spared = { 0 };
	struct error err;

	for (size_t i = 0; i < all->count; i++)
		if (all->channels[i].ssh == channel->ssh && waits(&all->channels[i]))
			buf_addf(&spared, "%u ", (unsigned)all->channels[i].hello.pid);
	if (host_kill(channel->ssh, variable, buf_text(&spared), kill_time(channel), &err) < 0)
		log_debug("%s", err.text);
}

void channels_kill(struct channel *channels, size_t count)
{
	SCOPED_FREE size_t *there = xcalloc(count, sizeof(*there)); /* one per host */
	size_t hosts = 0;
	bool continues = false; /* others wait: what is cut off ends by itself */

	for (size_t i = 0; i < count; i++)
		continues |= waits(&channels[i]);
	for (size_t i = 0; i < count; i++) {
		struct channel *channel = &channels[i];

		if (channel->gone || channel->detached || waits(channel) || !channel->process.ops ||
		    !channel->ssh || (continues && is_cut(channels, count, channel->ssh)) ||
		    (hosts > 0 && channels[there[hosts - 1]].ssh == channel->ssh))
			continue;
		there[hosts++] = i;
	}
	/* In parallel, as a host that does not respond uses up its time limit. */
	fanout_each(hosts, KILL_WIDTH, kill_remote, &(struct killing){ channels, count, there });
	for (size_t i = 0; i < count; i++)
		if (!channels[i].gone && !channels[i].detached && !waits(&channels[i]) &&
		    channels[i].process.ops)
			process_kill(&channels[i].process, SIGKILL);
}

void eviction_begin(struct channel *channels, size_t count, const struct host *host)
{
	for (size_t i = 0; i < count; i++)
		if (channels[i].host == host && channels[i].unwanted == 0)
			channels[i].unwanted = clock_now();
}

static bool is_late(const struct channel *channel)
{
	return channel->unwanted > 0 && clock_now() > channel->unwanted + LEAVE_S &&
	       !channel->left && !channel->ended && !channel->gone;
}

void eviction_insist(struct channel *channels, size_t count)
{
	bool others = false;

	for (size_t i = 0; i < count; i++)
		others |= channels[i].unwanted == 0 && !channels[i].ended;
	for (size_t i = 0; i < count && others; i++) {
		size_t there = 0; /* workers of this host, from this one on */

		if (!is_late(&channels[i]))
			continue;
		while (i + there < count && channels[i + there].host == channels[i].host)
			channels[i + there++].unwanted = clock_now();
		/* Over SSH, too: the end of its streams would make an orphan of a worker. */
		channels_kill(&channels[i], there);
	}
}

int channel_renew(struct channel *channel, const char *log_path, struct error *err)
{
	uint32_t pid = channel->hello.pid;

	control_hello_release(&channel->hello);
	channel->hello.pid = pid;
	if (channel->log_path)
		backlog_close(channel->log_path, NULL);
	free(TAKE(channel->log_path));
	channel->failed = false;
	channel->unwanted = 0;
	channel->behind = true; /* its next hello may have come */
	return channel_open(channel, log_path, err);
}

void channel_close(struct channel *channel)
{
	process_release(&channel->process);
	if (channel->log_path)
		backlog_close(channel->log_path, NULL);
	for (size_t i = 0; i < CHANNEL_TAIL; i++)
		free(channel->tail[i]);
	control_reader_release(&channel->reader);
	control_hello_release(&channel->hello);
	buf_release(&channel->line);
	for (size_t i = 0; i < CHANNEL_STREAMS; i++)
		buf_release(&channel->held[i]);
	buf_release(&channel->out);
	free(channel->log_path);
	free(channel->kept);
	*channel = (struct channel){ 0 };
}
