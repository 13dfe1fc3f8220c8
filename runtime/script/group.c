/* Collectives for a script that trains by torch.distributed: dstrain.init_process_group. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/coll/coll.h"
#include "runtime/script/script.h"

/* Keep in sync with dstrain/_process_group.py. */
enum collective { SUM, BROADCAST, GATHER, BARRIER };

/* Gathers `bytes` of each rank, in order of their numbers, in the blocks that follow the first. */
static int group_gather(struct script *script, struct net *net, const struct group *world,
			size_t bytes, struct error *err)
{
	size_t *starts = xcalloc((size_t)world->count, sizeof(*starts));
	size_t *lengths = xcalloc((size_t)world->count, sizeof(*lengths));
	size_t room = (SCRIPT_BLOCKS - 1) * script->block * sizeof(float);
	unsigned char *all = NULL;
	int status;

	if (bytes * (size_t)world->count > room)
		status = error_set(err,
				   "the result of the script's all_gather exceeds the shared "
				   "memory buffer (%zu bytes); gather smaller tensors",
				   room);
	else
		status = coll_allgather_bytes(net, world, script->backend.weight, bytes, &all,
					      starts, lengths, err);
	for (int i = 0; i < world->count && status == 0; i++)
		memcpy((char *)script->backend.grad + (size_t)i * bytes, all + starts[i], bytes);
	free(all);
	free(starts);
	free(lengths);
	return status;
}

static int group_collect(struct script *script, struct net *net, const struct group *world,
			 const struct note *note, struct error *err)
{
	float *x = script->backend.weight;
	size_t count = (size_t)note->b;

	if (count > script->block * sizeof(float))
		return error_set(err, "the script's collective operation is too large for the "
				      "shared memory buffer");
	switch (note->a) {
	case SUM: return coll_allreduce(net, world, COLL_AUTO, x, count, err);
	case BROADCAST: return coll_broadcast(net, world, (int)note->x, x, count, err);
	case GATHER: return group_gather(script, net, world, count, err);
	default: return coll_barrier(net, world, err);
	}
}

int script_serve(struct backend *backend, struct net *net, const struct group *world,
		 bool (*stops)(void *arg), void *arg, struct error *err)
{
	struct script *script = (struct script *)(void *)backend;
	struct note done = { .type = NOTE_COLLECTED }, note = { .type = NOTE_STEP };

	script->link.stops = stops;
	script->link.stops_arg = arg;
	if (link_send(&script->link, &note, NULL, err) < 0)
		return -1;
	for (;;) {
		link_pass_stop(&script->link);
		if (link_receive(&script->link, &note, err) < 0)
			return script->link.stop_sent ? 1 : -1;
		if (note.type == NOTE_LEAVE)
			return 0;
		if (note.type != NOTE_COLLECT)
			return error_set(err,
					 "unexpected message type %u from the script's process "
					 "group (protocol error)",
					 note.type);
		if (group_collect(script, net, world, &note, err) < 0 ||
		    link_send(&script->link, &done, NULL, err) < 0)
			return stops(arg) ? 1 : -1; /* other ranks may have left already */
	}
}
