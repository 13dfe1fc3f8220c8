/* Leader election among the threads of a rank: the leader moves the bytes. */
#include "runtime/transport/leader.h"

#include <stddef.h>
#include <time.h>

#include "lib/system/clock.h"

bool leader_take(struct leader *leader, const struct net_request *awaited)
{
	if (leader->taken)
		return false;
	leader->taken = true;
	leader->awaited = awaited;
	if (awaited)
		leader->terms++;
	return true;
}

void leader_drop(struct leader *leader, pthread_cond_t *freed)
{
	leader->taken = false;
	leader->awaited = NULL;
	if (leader->resting)
		pthread_cond_broadcast(freed);
}

bool leader_is_idle(const struct leader *leader)
{
	return !leader->taken && leader->terms == leader->terms_seen;
}

void leader_rest(struct leader *leader, pthread_cond_t *freed, pthread_mutex_t *lock,
		 double quiet_s)
{
	bool waits_long = leader->taken && leader->terms == leader->terms_seen;
	struct timespec until;

	if (waits_long) { /* sleeps without polling */
		leader->resting = true;
		pthread_cond_wait(freed, lock);
		leader->resting = false;
		leader->terms_seen = leader->terms - 1; /* not idle yet: further waits may follow */
		return;
	}
	leader->terms_seen = leader->terms;
	until = clock_timespec(clock_now() + quiet_s);
	pthread_cond_timedwait(freed, lock, &until);
}
