/* Takes over workers that have lost contact with their orchestrator. */
#include "lib/orchestrator/adoption.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/survivors.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/provision.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define REPLY_S 30.0 /* a worker may first have to finish a step of a script */
#define LOOK_S	0.01

/* Starts the process on the host that hands its streams to a worker. */
static void adopt_one(struct channel *channel, struct host_session *session, const char *command)
{
	struct error err;

	*channel = (struct channel){ .host = session->host, .ssh = session->ssh, .ranks = 1 };
	channel->process.in = channel->process.out = channel->process.err = -1;
	channel->out.secret = true; /* a plan holds the run's key */
	if (host_session_start(session, command, &channel->process, &err) < 0 ||
	    channel_open(channel, NULL, &err) < 0) {
		log_debug("%s", err.text);
		channel->ended = true;
	}
}

/* Takes what the worker has kept. Its hello, which follows, is for the next view. */
static void read_one(struct channel *channel)
{
	struct control_frame frame;
	struct error err;
	int status = control_next(&channel->reader, &frame, &err);

	if (status == 0)
		return;
	channel->left = status > 0 && frame.type == CONTROL_OUT &&
			control_get_out(&channel->kept, &channel->kept_count, &frame, &err) == 0;
	channel->ended |= !channel->left;
}

/* Waits until each has answered, or has ended. Returns the number of workers. */
static size_t read_all(struct channel *channels, size_t count, struct heartbeat *heartbeat)
{
	double deadline = clock_now() + REPLY_S;
	size_t open = count, found = 0;

	while (open > 0 && clock_now() < deadline) {
		clock_sleep(LOOK_S);
		heartbeat_serve(heartbeat);
		open = 0;
		for (size_t i = 0; i < count; i++) {
			if (channels[i].left)
				continue;
			read_one(&channels[i]);
			open += !channels[i].left && !channels[i].ended;
			found += channels[i].left;
		}
	}
	return found;
}

size_t adoption_run(const struct adoption *adoption)
{
	const struct hosts *hosts = adoption->hosts;
	SCOPED_FREE struct channel *channels = xcalloc(hosts_slots(hosts), sizeof(*channels));
	SCOPED_FREE struct error *errors = xcalloc(hosts->count, sizeof(*errors));
	SCOPED_FREE int *status = xcalloc(hosts->count, sizeof(*status));
	SCOPED_FREE char *command = xasprintf("adopt %s", adoption->survivors->mark);
	struct host_sessions sessions = { 0 };
	size_t count = 0, found;
	struct error err;
	struct heartbeat *heartbeat = heartbeat_new(channels, &count, adoption->server, &err);

	if (heartbeat) {
		heartbeat_away(heartbeat);
		provision_hosts(&sessions, hosts, adoption->files, adoption->fanout, status,
				errors);
		heartbeat_back(heartbeat);
	} else {
		log_warn("%s", err.text);
	}
	for (size_t i = 0; i < sessions.count; i++) {
		adoption->reached[i] = status[i] == 0;
		for (size_t slot = 0; status[i] == 0 && slot < hosts->entries[i].slots; slot++)
			adopt_one(&channels[count++], &sessions.entries[i], command);
	}
	found = read_all(channels, count, heartbeat);
	heartbeat_free(heartbeat);
	if (found)
		survivors_take(adoption->survivors, &sessions, channels, count);
	for (size_t i = 0; i < count; i++)
		channel_close(&channels[i]);
	host_sessions_release(&sessions);
	return found;
}
