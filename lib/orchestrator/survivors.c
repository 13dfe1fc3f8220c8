/* Workers that have left a view of a run (see lib/protocol/view.h) and are waiting for the next,
 * with the connections to their hosts. */
#include "lib/orchestrator/survivors.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define LEAVE_S 0.2 /* for workers that are not needed any more */

static bool survives(const struct channel *channel)
{
	return channel->left && !channel->failed && channel->process.ops;
}

/* True if a worker of the host needs its connection, or none was lost with it. */
static bool reachable(const struct host *host, const struct channel *channels, size_t count)
{
	bool lost = false;

	for (size_t i = 0; i < count; i++) {
		if (channels[i].host != host)
			continue;
		if (survives(&channels[i]))
			return true;
		lost |= !channels[i].gone || channels[i].status.reason[0];
	}
	return !lost;
}

void survivors_hold(struct survivors *survivors)
{
	if (!survivors->heartbeat)
		return;
	heartbeat_back(survivors->heartbeat);
	heartbeat_free(survivors->heartbeat);
	survivors->heartbeat = NULL;
}

void survivors_dismiss(struct survivors *survivors)
{
	double deadline = clock_now() + LEAVE_S;

	survivors_hold(survivors);
	for (size_t i = 0; i < survivors->count; i++) {
		struct channel *channel = &survivors->channels[i];

		if (!channel->process.ops || channel->detached)
			continue;
		control_put(&channel->out, CONTROL_ABORT, 0, NULL, 0); /* it is no orphan */
		channel_push(channel);
		channel_end_input(channel);
	}
	for (size_t i = 0; i < survivors->count; i++) {
		struct channel *channel = &survivors->channels[i];

		if (channel->process.ops && !channel_reap(channel, deadline) && !channel->detached)
			process_kill(&channel->process, SIGKILL);
		channel_close(channel);
	}
	free(survivors->channels);
	survivors->channels = NULL;
	survivors->count = 0;
}

void survivors_take(struct survivors *survivors, struct host_sessions *sessions,
		    struct channel *channels, size_t count)
{
	struct host_sessions *own = &survivors->sessions;
	struct error err;

	for (size_t i = 0; i < own->count; i++) /* they took no part in the last collection */
		own->entries[i].is_collected = false;
	own->entries = xrealloc(own->entries, own->count + sessions->count, sizeof(*own->entries));
	for (size_t i = 0; i < sessions->count; i++) {
		struct host_session *session = &sessions->entries[i];

		if (!session->program || !reachable(session->host, channels, count))
			continue;
		own->entries[own->count++] = *session;
		*session = (struct host_session){ .host = session->host };
	}
	if (count == 0) /* those of the last view still wait */
		return;
	survivors_hold(survivors);
	survivors->channels = xrealloc(survivors->channels, survivors->count + count,
				       sizeof(*survivors->channels));
	for (size_t i = 0; i < count; i++) {
		if (!survives(&channels[i]))
			continue;
		survivors->channels[survivors->count++] = channels[i];
		channels[i] = (struct channel){ .host = channels[i].host };
	}
	if (survivors->count == 0)
		return;
	survivors->heartbeat = heartbeat_new(survivors->channels, &survivors->count, NULL, &err);
	if (survivors->heartbeat)
		heartbeat_away(survivors->heartbeat);
	else
		log_warn("%s", err.text);
}

/* True if `kept` is the better one to start from: newer, or of a lower rank, as of a checkpoint. */
static bool survivors_prefer(const struct view_kept *kept, const struct view_kept *best)
{
	return !best || kept->step > best->step ||
	       (kept->step == best->step && kept->rank < best->rank);
}

static bool is_available(const struct channel *channel, const char *host)
{
	return channel->process.ops && !channel->ended && !channel->failed &&
	       (!host || strcmp(channel->host->name, host) == 0);
}

const struct view_kept *survivors_newest(const struct survivors *survivors, const char *host,
					 struct channel **worker)
{
	const struct view_kept *best = NULL;

	*worker = NULL;
	for (size_t i = 0; i < survivors->count; i++) {
		struct channel *channel = &survivors->channels[i];

		for (uint32_t k = 0; is_available(channel, host) && k < channel->kept_count; k++)
			if (survivors_prefer(&channel->kept[k], best)) {
				best = &channel->kept[k];
				*worker = channel;
			}
	}
	return best;
}

static uint32_t owner_of(const struct channel *channel)
{
	return channel->kept_count ? channel->kept[0].owner : 0;
}

/* A worker with private tensors returns to its slot, if that still exists. */
static struct channel *choose_worker(const struct survivors *survivors, const struct host *host,
				     uint32_t slot)
{
	struct channel *newest, *spare = NULL;

	survivors_newest(survivors, host->name, &newest);
	if (newest && owner_of(newest) == 0)
		return newest;
	for (size_t i = 0; i < survivors->count; i++) {
		struct channel *channel = &survivors->channels[i];
		uint32_t owner = owner_of(channel);

		if (!is_available(channel, host->name))
			continue;
		if (owner == 1 + slot)
			return channel;
		if ((owner == 0 || owner > host->slots) && (!spare || channel == newest))
			spare = channel;
	}
	return spare;
}

bool survivors_give_worker(struct survivors *survivors, const struct host *host, uint32_t slot,
			   struct channel *out)
{
	struct channel *channel;

	survivors_hold(survivors);
	channel = choose_worker(survivors, host, slot);
	if (!channel)
		return false;
	*out = *channel;
	*channel = (struct channel){ .host = channel->host };
	return true;
}

uint64_t survivors_step(const struct survivors *survivors, const struct hosts *hosts)
{
	uint64_t step = 0;

	if (survivors->heartbeat)
		heartbeat_back(survivors->heartbeat);
	for (size_t i = 0; i < (hosts ? hosts->count : 1); i++) {
		struct channel *worker;
		const struct view_kept *kept =
			survivors_newest(survivors, hosts ? hosts->entries[i].name : NULL, &worker);

		if (kept && kept->step > step)
			step = kept->step;
	}
	if (survivors->heartbeat)
		heartbeat_away(survivors->heartbeat);
	return step;
}

void survivors_release(struct survivors *survivors)
{
	survivors_dismiss(survivors);
	host_sessions_release(&survivors->sessions);
}

/* State that a rank takes over from its worker, whose ranks do so in order. NULL: none. */
static const struct view_kept *kept_by(const struct channel *channels, size_t count, uint32_t rank)
{
	for (size_t i = 0; i < count; i++)
		if (rank - channels[i].first_rank < channels[i].ranks)
			return rank - channels[i].first_rank < channels[i].kept_count
				       ? &channels[i].kept[rank - channels[i].first_rank]
				       : NULL;
	return NULL;
}

uint64_t survivors_divide(struct view_state_source *out, const struct channel *channels,
			  size_t count, uint32_t world, bool replicated)
{
	const struct view_kept *best = NULL;
	bool common = true;

	for (uint32_t rank = 0; rank < world; rank++) {
		const struct view_kept *kept = kept_by(channels, count, rank);

		if (!kept)
			continue;
		common &= kept->common && (!best || kept->step == best->step);
		if (survivors_prefer(kept, best)) {
			best = kept;
			out->donor = rank;
		}
	}
	if (!best)
		return 0;
	out->ranks = xcalloc(world, sizeof(*out->ranks));
	out->count = world;
	out->common = common;
	out->mean = !common && !replicated;
	for (uint32_t rank = 0; rank < world; rank++) {
		const struct view_kept *kept = kept_by(channels, count, rank);
		bool used = kept && (out->mean ? kept->first_step >= best->first_step
					       : kept->step == best->step);

		out->ranks[rank] = used ? kept->rank : VIEW_NONE;
	}
	return best->step;
}
