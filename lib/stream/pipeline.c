/* Processes a sequence of items on several threads, with results in the order of the items. */
#include "lib/stream/pipeline.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "lib/system/fanout.h"

struct pipeline_state {
	const struct pipeline *pipeline;
	pthread_mutex_t take_lock, commit_lock;
	pthread_cond_t turn;
	size_t taken;	     /* under take_lock */
	bool ended;	     /* under take_lock */
	size_t committed;    /* under commit_lock */
	atomic_bool stopped; /* written under commit_lock */
};

/* `status` is the result of the earlier stages. */
static int pipeline_commit(struct pipeline_state *state, size_t thread, size_t item, int status,
			   struct error *err)
{
	pthread_mutex_lock(&state->commit_lock);
	while (state->committed != item)
		pthread_cond_wait(&state->turn, &state->commit_lock);
	if (state->stopped)
		status = 1;
	else if (status == 0)
		status = state->pipeline->commit(state->pipeline->arg, thread, err);
	state->stopped = status != 0;
	state->committed++;
	pthread_cond_broadcast(&state->turn);
	pthread_mutex_unlock(&state->commit_lock);
	return status;
}

static int pipeline_serve(void *arg, size_t thread, struct error *err)
{
	struct pipeline_state *state = arg;
	const struct pipeline *pipeline = state->pipeline;
	int status = 0;

	while (status == 0) {
		size_t item;

		pthread_mutex_lock(&state->take_lock);
		if (!state->ended && !state->stopped)
			status = pipeline->take(pipeline->arg, thread, err);
		state->ended = status <= 0;
		item = state->taken;
		state->taken += status != 0;
		pthread_mutex_unlock(&state->take_lock);
		if (status == 0)
			break;
		if (status > 0)
			status = pipeline->work(pipeline->arg, thread, err);
		status = pipeline_commit(state, thread, item, status, err);
	}
	return status < 0 ? -1 : 0;
}

int pipeline_run(const struct pipeline *pipeline, size_t threads, struct error *err)
{
	struct pipeline_state state = { .pipeline = pipeline };
	int status;

	pthread_mutex_init(&state.take_lock, NULL);
	pthread_mutex_init(&state.commit_lock, NULL);
	pthread_cond_init(&state.turn, NULL);
	status = threads > 1 ? fanout_all(threads, threads, pipeline_serve, &state, NULL, err)
			     : pipeline_serve(&state, 0, err);
	pthread_cond_destroy(&state.turn);
	pthread_mutex_destroy(&state.commit_lock);
	pthread_mutex_destroy(&state.take_lock);
	return status;
}
