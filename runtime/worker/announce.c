/* Tells the orchestrator about a script's model, which is known only once the script runs. */
#include "runtime/worker/announce.h"

#include "runtime/worker/rank.h"

int rank_announce(struct rank *rank, const char *outline, const struct job **job,
		  const struct rank_plan **plan, struct error *err)
{
	(void)outline;
	(void)err;
	*job = rank->env->job;
	*plan = rank->env->rank_plan;
	return 0;
}
