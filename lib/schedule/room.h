/* Accounts for free slots. */
#ifndef DSTRAIN_LIB_SCHEDULE_ROOM_H
#define DSTRAIN_LIB_SCHEDULE_ROOM_H

#include "lib/schedule/policy.h"

static inline size_t room_for(const struct schedule_room *room, const struct schedule_job *job)
{
	return job->roams || room->all < room->own ? room->all : room->own;
}

static inline void room_take(struct schedule_room *room, const struct schedule_job *job,
			     size_t slots)
{
	room->all -= slots;
	if (!job->roams)
		room->own -= slots;
}

#endif
