/* Sends files from this machine to one host's agent. Each channel has a thread that takes the next
 * block, compresses it and writes it. */
#include "lib/provision/upload/upload_feed.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"

enum { WINDOW_BYTES = 2 << 20 }; /* of a channel of OpenSSH's server */

/* Round trips until a new channel, or a new connection, runs at full rate. */
enum { CHANNEL_TRIPS = 4, CONNECTION_TRIPS = 24 };

struct lane {
	struct upload_feed *feed;
	pthread_t thread;
	struct ssh *ssh; /* owned; NULL: it uses the host's session */
	struct process process;
	bool connects;
};

struct upload_feed {
	struct upload_agent *agent;
	const struct provision_files *files;
	const struct json *indices, *offsets;
	struct json *pipes; /* of the agent, for lanes from 1 on; NULL until its first heartbeat */
	struct lane lanes[BLOCK_CHANNELS];
	size_t lane_count;
	volatile int over, lost;
	double began, rtt_s;
	double measured; /* start of the current measurement of the rate */
	uint64_t measured_bytes, bytes;

	pthread_mutex_t lock;
	size_t position;      /* lock: in `indices` */
	uint64_t offset;      /* lock */
	int fd;		      /* lock: of that file, or -1 */
	uint64_t taken, sent; /* lock: bytes before and after compression */
	size_t running;	      /* lock: lanes that carry blocks */
	struct error error;   /* lock: the first failure; empty: none */
};

static const struct provision_file *file_at(const struct upload_feed *feed, size_t position)
{
	return &feed->files->entries[1 + json_count(json_at(feed->indices, position), 0)];
}

static int read_block(struct upload_feed *feed, const struct block *block, char *bytes,
		      struct error *err)
{
	const struct provision_file *file = file_at(feed, feed->position);
	ssize_t got;

	if (file->content.length) {
		memcpy(bytes, file->content.data + block->offset, block->length);
		return 0;
	}
	if (file->pack.count)
		return pack_read(&file->pack, block->offset, bytes, block->length, err);
	if (feed->fd < 0)
		feed->fd = open(provision_file_source(file), O_RDONLY | O_CLOEXEC);
	got = feed->fd < 0 ? -1 : pread(feed->fd, bytes, block->length, (off_t)block->offset);
	if (got < 0)
		return error_set(err, "cannot read '%s': %s", file->path, strerror(errno));
	return (size_t)got == block->length ? 0 : error_set(err, FILE_CHANGED, file->path);
}

/* Returns 1 with the next block, 0 at the end, or -1. The caller holds the lock. */
static int take_block(struct upload_feed *feed, struct block *block, char *bytes, struct error *err)
{
	size_t count = json_size(feed->indices);

	while (feed->position < count && feed->offset >= file_at(feed, feed->position)->bytes) {
		feed->offset = json_count(json_at(feed->offsets, ++feed->position), 0);
		file_close(&feed->fd);
	}
	if (feed->position == count || feed->over)
		return 0;
	*block = (struct block){
		.file = (uint32_t)json_count(json_at(feed->indices, feed->position), 0),
		.offset = feed->offset,
		.length = numbers_min(BLOCK_BYTES,
				      file_at(feed, feed->position)->bytes - feed->offset),
		.payload = bytes,
	};
	feed->offset += block->length;
	return read_block(feed, block, bytes, err) < 0 ? -1 : 1;
}

static void carry(struct upload_feed *feed, int fd, const volatile int *stop)
{
	SCOPED_FREE char *bytes = xmalloc(BLOCK_BYTES);
	struct block_packer packer = { 0 };
	SCOPED_BUF struct buf out = { 0 };
	struct block block;
	struct error err;
	int status = 0;

	pthread_mutex_lock(&feed->lock);
	feed->running++;
	while (status == 0 && (status = take_block(feed, &block, bytes, &err)) > 0) {
		double began;

		pthread_mutex_unlock(&feed->lock);
		out.length = 0;
		block_put(&out, &packer, &block);
		began = clock_now();
		status = upload_write(fd, &out, stop, &err);
		block_packer_waited(&packer, clock_now() - began);
		pthread_mutex_lock(&feed->lock);
		feed->taken += block.length;
		feed->sent += out.length;
	}
	if (status < 0 && !feed->error.text[0])
		feed->error = err;
	pthread_mutex_unlock(&feed->lock);
}

/* The lane copies its input to a pipe of the agent. The pipe's inode is checked first, as a new
 * connection may lead to another machine of the same name. */
static int lane_open(struct lane *lane, struct error *err)
{
	struct upload_feed *feed = lane->feed;
	const struct host_session *session = feed->agent->session;
	const struct json *pipe = json_at(feed->pipes, (size_t)(lane - feed->lanes) - 1);
	SCOPED_FREE char *script =
		xasprintf("p=/proc/%llu/fd/%llu; [ \"$(readlink $p)\" = \"pipe:[%llu]\" ] && "
			  "exec 3>$p && echo && echo ready && exec cat >&3",
			  json_get_count(pipe, "pid", 0), json_get_count(pipe, "fd", 0),
			  json_get_count(pipe, "inode", 0));
	struct ssh_command command = { .command = script,
				       .timeout_s = BLOCK_STALL_S,
				       .stop = &feed->over,
				       .ready = "ready",
				       .running = &lane->process };
	SCOPED_BUF struct buf output = { 0 };

	if (lane->connects &&
	    ssh_connect_unless(&lane->ssh, ssh_host(session->ssh), &feed->over, err) < 0)
		return -1;
	return ssh_run(lane->ssh ? lane->ssh : session->ssh, &command, &output, err);
}

static void *lane_main(void *arg)
{
	struct lane *lane = arg;
	struct upload_feed *feed = lane->feed;
	struct error err;

	if (lane == feed->lanes)
		carry(feed, feed->agent->link.child.process.in, &feed->lost);
	else if (lane_open(lane, &err) < 0)
		log_debug("cannot open another SSH channel for the upload: %s", err.text);
	else if (lane->process.ops)
		carry(feed, lane->process.in, &feed->over);
	return NULL;
}

static bool lane_start(struct upload_feed *feed, bool connects)
{
	struct lane *lane = &feed->lanes[feed->lane_count];

	*lane = (struct lane){ .feed = feed, .connects = connects };
	if (pthread_create(&lane->thread, NULL, lane_main, lane) != 0)
		return false;
	feed->lane_count++;
	return true;
}

struct upload_feed *upload_feed_start(struct upload_agent *agent,
				      const struct provision_files *files,
				      const struct json *request)
{
	struct upload_feed *feed = xcalloc(1, sizeof(*feed));

	feed->agent = agent;
	feed->files = files;
	feed->indices = json_get(request, "files");
	feed->offsets = json_get(request, "offsets");
	feed->offset = json_count(json_at(feed->offsets, 0), 0);
	feed->fd = -1;
	feed->began = clock_now();
	for (size_t i = 0; i < json_size(feed->indices); i++)
		feed->bytes += file_at(feed, i)->bytes - json_count(json_at(feed->offsets, i), 0);
	pthread_mutex_init(&feed->lock, NULL);
	if (!lane_start(feed, false))
		error_set(&feed->error, "cannot start a thread" LIMIT_THREAD_ADVICE);
	return feed;
}

/* Doubles the lanes if their windows are at least half full and the rest takes long enough for new
 * ones to help. The second lane shares the connection. Further ones have their own, if libssh2
 * connects: the user's ssh may need a touch of a security key for each login. */
static void widen(struct upload_feed *feed, uint64_t received, double wire_ratio)
{
	double rate = (double)(received - feed->measured_bytes) / (clock_now() - feed->measured);
	size_t lanes = feed->lane_count, most = 1 + json_size(feed->pipes);
	bool connects = lanes > 1;

	feed->measured = clock_now();
	feed->measured_bytes = received;
	if (rate * wire_ratio * feed->rtt_s < 0.5 * WINDOW_BYTES * (double)lanes ||
	    (double)(feed->bytes - received) <
		    rate * feed->rtt_s * (connects ? CONNECTION_TRIPS : CHANNEL_TRIPS) ||
	    (connects && !ssh_is_builtin(feed->agent->session->ssh)))
		return;
	while (feed->lane_count < numbers_min(2 * lanes, most) && lane_start(feed, connects))
		;
	if (feed->lane_count > lanes)
		log_debug("%s: uploading over %zu SSH channels (round-trip time %.0f ms)",
			  feed->agent->session->host->name, feed->lane_count, feed->rtt_s * 1e3);
}

int upload_feed_beat(struct upload_feed *feed, const struct json *beat, struct error *err)
{
	bool settled;
	double wire_ratio;

	pthread_mutex_lock(&feed->lock);
	*err = feed->error;
	settled = feed->running == feed->lane_count;
	wire_ratio = feed->taken ? (double)feed->sent / (double)feed->taken : 1;
	pthread_mutex_unlock(&feed->lock);
	if (json_get(beat, "pipes") && !feed->pipes) {
		feed->pipes = json_clone(json_get(beat, "pipes"));
		feed->measured = clock_now();
		feed->rtt_s = feed->measured - feed->began;
	} else if (feed->pipes && settled && clock_now() > feed->measured + feed->rtt_s + 0.05) {
		widen(feed, json_get_count(beat, "received", 0), wire_ratio);
	}
	return err->text[0] ? -1 : 0;
}

uint64_t upload_feed_end(struct upload_feed *feed, bool lost)
{
	uint64_t sent;

	feed->over = 1;
	feed->lost = lost;
	for (size_t i = 0; i < feed->lane_count; i++) {
		pthread_join(feed->lanes[i].thread, NULL);
		process_release(&feed->lanes[i].process);
		ssh_close(feed->lanes[i].ssh);
	}
	sent = feed->sent;
	file_close(&feed->fd);
	json_free(feed->pipes);
	pthread_mutex_destroy(&feed->lock);
	free(feed);
	return sent;
}
