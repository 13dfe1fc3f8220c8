/* Agreement of all ranks to switch to another schedule at the same step. */
#include "runtime/sync/regroup/ds_agree.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/plan/groups.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/coll/coll.h"
#include "runtime/transport/transport.h"

/* Message tags. */
#define PROPOSAL (NET_TAG_UNSOLICITED + 0x20)
#define VOTE	 (NET_TAG_UNSOLICITED + 0x21)
#define VERDICT	 (NET_TAG_UNSOLICITED + 0x22)

static const double LOOK_S =
	0.05; /* interval of checks whether the peer that sends the verdict is lost */

/* A record begins with the numbers of phases of the current and of the next schedule, and the
 * latter's first step. */
enum { PHASES_NOW, PHASES_LATER, STEP_HIGH, STEP_LOW, HEAD };
static const uint64_t STEP_UNIT = 1 << 20; /* floats represent integers up to 2^24 exactly */

enum stage { NOTHING, PROPOSED, AGREED, REFUSED };

struct ds_agree {
	struct net *net;
	const struct group *world;
	pthread_mutex_t lock; /* guards all below */
	pthread_cond_t changed;
	enum stage stage;
	uint32_t number; /* number of the last proposal */
	struct schedule proposed;
	uint64_t from; /* first step of the proposed schedule */
	uint64_t next; /* first step whose group was not formed yet */
	int replies;   /* rank 0: answers received */
	bool late;     /* one of them too late */
};

struct ds_agree *ds_agree_new(struct net *net, const struct group *world)
{
	struct ds_agree *agree = xcalloc(1, sizeof(*agree));

	agree->net = net;
	agree->world = world;
	pthread_mutex_init(&agree->lock, NULL);
	clock_cond_init(&agree->changed);
	return agree;
}

void ds_agree_free(struct ds_agree *agree)
{
	if (!agree)
		return;
	schedule_release(&agree->proposed);
	pthread_cond_destroy(&agree->changed);
	pthread_mutex_destroy(&agree->lock);
	free(agree);
}

/* A schedule as numbers that floats represent exactly, too, one for each place of each phase: twice
 * the rank there, plus 1 at the start of a group. */
static void ds_agree_encode(const struct schedule *schedule, float *codes)
{
	for (int p = 0; p < schedule->phases; p++) {
		const struct partition *partition = &schedule->phase[p];
		int position = 0;

		for (int g = 0; g < partition->groups; g++)
			for (int i = 0; i < partition->sizes[g]; i++, position++)
				*codes++ = (float)(2 * partition->ranks[position] + (i == 0));
	}
}

/* Invalid codes become a rank that does not exist. */
static struct partition decode_phase(const float *codes, int world)
{
	struct partition partition = { .ranks = xcalloc((size_t)world, sizeof(int)),
				       .sizes = xcalloc((size_t)world, sizeof(int)) };

	for (int i = 0; i < world; i++) {
		int code = codes[i] >= 0 && codes[i] < 2 * (float)world ? (int)codes[i] : 2 * world;

		partition.groups += i == 0 || code % 2;
		partition.sizes[partition.groups - 1]++;
		partition.ranks[i] = code / 2;
	}
	return partition;
}

static int ds_agree_decode(struct schedule *out, int world, float count, const float *codes,
			   struct error *err)
{
	uint32_t phases = count > 0 && count <= DS_PHASES ? (uint32_t)count : 0;
	struct schedule schedule = { .world = world, .phases = (int)phases };

	if (phases == 0)
		return error_peer(err,
				  "received an invalid schedule of rank groups with %u phases "
				  "(protocol error)",
				  phases);
	schedule.phase = xcalloc(phases, sizeof(*schedule.phase));
	for (uint32_t p = 0; p < phases; p++)
		schedule.phase[p] = decode_phase(codes + p * (size_t)world, world);
	if (schedule_check(&schedule, err) < 0) {
		schedule_release(&schedule);
		return -1;
	}
	*out = schedule;
	return 0;
}

static int broadcast(struct ds_agree *agree, uint64_t tag, const struct buf *message,
		     struct error *err)
{
	for (int i = 0; i < agree->world->count; i++)
		if (i != agree->world->index && net_notify(agree->net, agree->world->ranks[i], tag,
							   message->data, message->length, err) < 0)
			return -1;
	return 0;
}

/* Caller holds the lock. */
static void set_proposal(struct ds_agree *agree, const struct schedule *schedule, uint64_t from)
{
	struct schedule copy;

	schedule_copy(&copy, schedule); /* it may be the same */
	schedule_release(&agree->proposed);
	agree->proposed = copy;
	agree->from = from;
	agree->stage = PROPOSED;
}

int ds_agree_propose(struct ds_agree *agree, const struct schedule *schedule, uint64_t from,
		     struct error *err)
{
	size_t count = (size_t)schedule->phases * (size_t)schedule->world;
	SCOPED_FREE float *codes = xcalloc(count, sizeof(*codes));
	SCOPED_BUF struct buf message = { 0 };

	assert(schedule->phases <= DS_PHASES);
	ds_agree_encode(schedule, codes);
	pthread_mutex_lock(&agree->lock);
	assert(from >= agree->next);
	set_proposal(agree, schedule, from);
	agree->number++;
	agree->replies = 0;
	agree->late = false;
	if (agree->world->count == 1)
		agree->stage = AGREED;
	wire_put_u32(&message, agree->number);
	pthread_mutex_unlock(&agree->lock);
	wire_put_u64(&message, from);
	wire_put_u32(&message, (uint32_t)schedule->phases);
	for (size_t i = 0; i < count; i++)
		wire_put_u32(&message, (uint32_t)codes[i]);
	return broadcast(agree, PROPOSAL, &message, err);
}

bool ds_agree_was_refused(struct ds_agree *agree)
{
	bool refused;

	pthread_mutex_lock(&agree->lock);
	refused = agree->stage == REFUSED;
	pthread_mutex_unlock(&agree->lock);
	return refused;
}

/* Sends a number and a yes or no, for answers and verdicts. An error means a lost peer, which all
 * other ranks detect in time. */
static void send_decision(struct ds_agree *agree, int peer, uint64_t tag, uint32_t number, bool yes)
{
	SCOPED_BUF struct buf message = { 0 };

	wire_put_u32(&message, number);
	wire_put_u8(&message, yes);
	if (peer >= 0)
		net_notify(agree->net, peer, tag, message.data, message.length, IGNORE_ERROR);
	else
		broadcast(agree, tag, &message, IGNORE_ERROR);
}

static void receive_proposal(struct ds_agree *agree, int peer, struct wire *wire)
{
	uint32_t number = wire_get_u32(wire), phases;
	SCOPED_FREE float *codes = NULL;
	uint64_t from = wire_get_u64(wire);
	size_t world = (size_t)agree->world->count, count;
	struct schedule schedule;
	bool in_time;

	phases = wire_get_u32(wire);
	count = wire->left / sizeof(uint32_t);
	if (wire->failed || phases > DS_PHASES || count != phases * world)
		return;
	codes = xcalloc(count, sizeof(*codes));
	for (size_t i = 0; i < count; i++)
		codes[i] = (float)wire_get_u32(wire);
	if (ds_agree_decode(&schedule, (int)world, (float)phases, codes, IGNORE_ERROR) < 0)
		return;
	pthread_mutex_lock(&agree->lock);
	in_time = from >= agree->next && agree->stage != AGREED;
	agree->number = in_time ? number : agree->number;
	if (in_time)
		set_proposal(agree, &schedule, from);
	pthread_mutex_unlock(&agree->lock);
	schedule_release(&schedule);
	send_decision(agree, peer, VOTE, number, in_time);
}

static void receive_vote(struct ds_agree *agree, uint32_t number, bool in_time)
{
	bool last = false, agreed = false;

	pthread_mutex_lock(&agree->lock);
	if (agree->stage == PROPOSED && number == agree->number) {
		agree->late |= !in_time;
		last = ++agree->replies == agree->world->count - 1;
		agreed = !agree->late;
		if (last)
			agree->stage = agreed ? AGREED : REFUSED;
		pthread_cond_broadcast(&agree->changed);
	}
	pthread_mutex_unlock(&agree->lock);
	if (last)
		send_decision(agree, -1, VERDICT, number, agreed);
}

static void receive_verdict(struct ds_agree *agree, uint32_t number, bool agreed)
{
	pthread_mutex_lock(&agree->lock);
	if (agree->stage == PROPOSED && number == agree->number) {
		agree->stage = agreed ? AGREED : NOTHING;
		pthread_cond_broadcast(&agree->changed);
	}
	pthread_mutex_unlock(&agree->lock);
}

bool ds_agree_serve(struct ds_agree *agree, int peer, uint64_t tag, const void *bytes,
		    size_t length)
{
	struct wire wire = wire_reader(bytes, length);
	bool leads = net_rank(agree->net) == 0;

	if (tag < PROPOSAL || tag > VERDICT)
		return false;
	if (tag == PROPOSAL && peer == 0) {
		receive_proposal(agree, peer, &wire);
	} else if (tag != PROPOSAL && (leads || peer == 0)) {
		uint32_t number = wire_get_u32(&wire);
		bool yes = wire_get_u8(&wire) != 0;

		if (wire.failed)
			return true;
		if (leads && tag == VOTE)
			receive_vote(agree, number, yes);
		else if (!leads && tag == VERDICT)
			receive_verdict(agree, number, yes);
	}
	return true;
}

/* Called and returns with the lock. */
static int wait_for_verdict(struct ds_agree *agree, struct error *err)
{
	double deadline = clock_now() + net_timeout(agree->net);

	while (agree->stage == PROPOSED) {
		thread_wait(&agree->changed, &agree->lock, clock_now() + LOOK_S);
		if (agree->stage != PROPOSED)
			break;
		if (net_check_all(agree->net, err) < 0)
			return -1;
		if (clock_now() > deadline)
			return error_peer(err,
					  "timed out waiting for rank 0 (%s) to confirm or cancel "
					  "regrouping the ranks",
					  net_host(agree->net, 0));
	}
	return 0;
}

int ds_agree_pass(struct ds_agree *agree, uint64_t step, struct schedule *schedule,
		  struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&agree->lock);
	if (step >= agree->from)
		status = wait_for_verdict(agree, err);
	if (status == 0 && agree->stage == AGREED && step >= agree->from) {
		schedule_release(schedule);
		*schedule = agree->proposed;
		agree->proposed = (struct schedule){ 0 };
		agree->stage = NOTHING;
		status = 1;
	}
	agree->next = step + 1;
	pthread_mutex_unlock(&agree->lock);
	return status;
}

size_t ds_agree_record_size(const struct ds_agree *agree)
{
	return HEAD + 2 * (size_t)DS_PHASES * (size_t)agree->world->count;
}

void ds_agree_save(struct ds_agree *agree, const struct schedule *in_force, float *record)
{
	size_t capacity = (size_t)DS_PHASES * (size_t)agree->world->count;

	memset(record, 0, ds_agree_record_size(agree) * sizeof(*record));
	if (in_force) {
		record[PHASES_NOW] = (float)in_force->phases;
		ds_agree_encode(in_force, record + HEAD);
	}
	pthread_mutex_lock(&agree->lock);
	if (agree->stage == AGREED) {
		record[PHASES_LATER] = (float)agree->proposed.phases;
		record[STEP_HIGH] = (float)(agree->from / STEP_UNIT);
		record[STEP_LOW] = (float)(agree->from % STEP_UNIT);
		ds_agree_encode(&agree->proposed, record + HEAD + capacity);
	}
	pthread_mutex_unlock(&agree->lock);
}

static uint64_t whole(float number)
{
	return number >= 0 && number < 0x1p24f ? (uint64_t)number : 0;
}

int ds_agree_restore(struct ds_agree *agree, const float *record, struct schedule *schedule,
		     bool *replaced, struct error *err)
{
	int world = agree->world->count;
	size_t capacity = (size_t)DS_PHASES * (size_t)world;
	struct schedule read;
	uint64_t from;

	*replaced = record[PHASES_NOW] != 0;
	if (*replaced) {
		if (ds_agree_decode(&read, world, record[PHASES_NOW], record + HEAD, err) < 0)
			return error_prefix(
				err,
				"cannot restore ds_sync's current rank groups from the checkpoint");
		schedule_release(schedule);
		*schedule = read;
	}
	if (record[PHASES_LATER] == 0)
		return 0;
	if (ds_agree_decode(&read, world, record[PHASES_LATER], record + HEAD + capacity, err) < 0)
		return error_prefix(err, "cannot restore ds_sync's pending change of rank groups "
					 "from the checkpoint");
	from = whole(record[STEP_HIGH]) * STEP_UNIT + whole(record[STEP_LOW]);
	pthread_mutex_lock(&agree->lock);
	set_proposal(agree, &read, from);
	agree->stage = AGREED;
	pthread_mutex_unlock(&agree->lock);
	schedule_release(&read);
	return 0;
}
