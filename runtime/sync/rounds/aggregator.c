/* Streams updates to their aggregators, and the new model back. */
#include "runtime/sync/rounds/aggregator.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/plan/aggregation.h"
#include "runtime/device/cpu.h"

/* Message kinds. A tag also holds the shard and the chunk. The last window of the model is sent as
 * FINAL, which is not acknowledged: the child's next JOIN shows that it has arrived. */
enum { JOIN, REQUEST, UPDATE, MODEL, FINAL, ACKNOWLEDGE, KINDS };

/* This rank's exchange with its parent for one slice of the model. */
struct shard {
	size_t start, length;
	int parent;	  /* -1: this rank owns the slice, or is absent */
	size_t requested; /* requests not yet answered */
	size_t answered;  /* chunks of the update sent */
	size_t received;  /* chunks of the model received, without a gap */
	bool *arrived;	  /* [chunks] long messages may overtake each other */
};

struct aggregator {
	struct aggregator_env env;
	size_t shard_count, chunks; /* chunks of each shard */
	struct shard *shards;
	bool busy;
	unsigned char *roles; /* [world] */
	float samples;	      /* of all contributors */

	/* A rank has children in at most one shard. Their chunks are numbered chunk by chunk. */
	struct shard *own;
	float *model;		 /* this rank's slice; NULL: it owns none */
	int *children, *sources; /* [world]; sources: children with contributors in their subtree */
	size_t child_count, source_count;
	size_t *source_index; /* [world] */
	size_t joined;	      /* children that have started the round */
	size_t pulled, added, pushed, acknowledged;
	size_t summed; /* complete chunks of the sum */

	size_t chunk, window; /* maximum floats of a chunk; chunks in flight */
	float *sum, *slots;   /* [chunk]; [window * chunk], or NULL until the rank has sources */
	bool *filled;	      /* [window] */
};

struct aggregator *aggregator_new(const struct aggregator_env *env)
{
	struct aggregator *self = xcalloc(1, sizeof(*self));
	size_t world = (size_t)env->plan->world, shards = (size_t)env->plan->shards;
	size_t longest = env->count > 0 ? slice_pieces(env->count, shards) : 1;

	self->env = *env;
	self->shard_count = shards;
	self->chunks = slice_pieces(longest, AGGREGATION_CHUNK / sizeof(float));
	self->chunk = slice_pieces(longest, self->chunks);
	self->window = numbers_min((size_t)env->plan->window / sizeof(float) / self->chunk,
				   self->chunks * (world > 1 ? world - 1 : 1));
	self->own = self->shards = xcalloc(shards, sizeof(*self->shards));
	for (size_t s = 0; s < shards; s++) {
		struct shard *shard = &self->shards[s];

		shard->start = slice_start(env->count, shards, s, &shard->length);
		shard->arrived = xcalloc(self->chunks, sizeof(*shard->arrived));
		if (env->plan->order[s] != env->rank)
			continue;
		self->own = shard;
		self->model = xcalloc(longest, sizeof(*self->model));
	}
	self->roles = xcalloc(world, sizeof(*self->roles));
	self->children = xcalloc(world, sizeof(*self->children));
	self->sources = xcalloc(world, sizeof(*self->sources));
	self->source_index = xcalloc(world, sizeof(*self->source_index));
	self->sum = xcalloc(self->chunk, sizeof(*self->sum));
	self->filled = xcalloc(self->window, sizeof(*self->filled));
	return self;
}

void aggregator_free(struct aggregator *self)
{
	if (!self)
		return;
	for (size_t s = 0; s < self->shard_count; s++)
		free(self->shards[s].arrived);
	free(self->shards);
	free(self->roles);
	free(self->model);
	free(self->children);
	free(self->sources);
	free(self->source_index);
	free(self->sum);
	free(self->slots);
	free(self->filled);
	free(self);
}

void aggregator_load(struct aggregator *self, const float *model)
{
	if (self->model)
		memcpy(self->model, model + self->own->start, self->own->length * sizeof(*model));
}

void aggregator_add_slice(const struct aggregator *self, float *x)
{
	if (self->model)
		cpu_add(x + self->own->start, self->model, self->own->length);
}

bool aggregator_is_busy(const struct aggregator *self)
{
	return self->busy;
}

/* Sends a chunk of `slice`, or an empty message if that is NULL. */
static void send_chunk(struct aggregator *self, int peer, int kind, const struct shard *shard,
		       size_t chunk, const float *slice)
{
	size_t length, at = slice_start(shard->length, self->chunks, chunk, &length);
	uint64_t number = chunk * self->shard_count + (size_t)(shard - self->shards);

	self->env.send(self->env.arg, peer, AGGREGATOR_FIRST_TAG + number * KINDS + (uint64_t)kind,
		       slice ? slice + at : NULL, slice ? length * sizeof(*slice) : 0);
}

/* The owner adds the mean to its model; another rank adds the sum to its own update. */
static void finish_chunk(struct aggregator *self)
{
	size_t length, at = slice_start(self->own->length, self->chunks, self->summed++, &length);
	float *vector = self->env.vector + self->own->start + at;
	int role = self->roles[self->env.rank];

	if (role == AGGREGATOR_CONTRIBUTES)
		cpu_add(self->sum, vector, length);
	for (size_t i = 0; i < length && self->model && self->samples > 0; i++)
		self->model[at + i] += self->sum[i] / self->samples;
	if (role != AGGREGATOR_ABSENT)
		memcpy(vector, self->model ? self->model + at : self->sum, length * sizeof(float));
	memset(self->sum, 0, self->chunk * sizeof(*self->sum));
}

static void collect_updates(struct aggregator *self)
{
	size_t sources = self->source_count, length;

	while (self->summed < self->chunks) {
		size_t slot = self->added % self->window;

		if (self->added == (self->summed + 1) * sources) {
			finish_chunk(self);
			continue;
		}
		if (!self->filled[slot])
			break;
		slice_start(self->own->length, self->chunks, self->summed, &length);
		cpu_add(self->sum, self->slots + slot * self->chunk, length);
		self->filled[slot] = false;
		self->added++;
	}
	for (; self->pulled < numbers_min(self->chunks * sources, self->added + self->window);
	     self->pulled++)
		send_chunk(self, self->sources[self->pulled % sources], REQUEST, self->own, 0,
			   NULL);
}

static void distribute_model(struct aggregator *self)
{
	const float *slice = self->model ? self->model : self->env.vector + self->own->start;
	size_t children = self->child_count, all = children * self->chunks;
	size_t ready = children * (self->model ? self->summed : self->own->received);

	for (; self->joined >= children &&
	       self->pushed < numbers_min(ready, self->acknowledged + self->window);
	     self->pushed++)
		send_chunk(self, self->children[self->pushed % children],
			   self->pushed + self->window < all ? MODEL : FINAL, self->own,
			   self->pushed / children, slice);
}

/* A rank without an update has none: any request that it gets belongs to the next round. */
static size_t ready_chunks(const struct aggregator *self, const struct shard *shard)
{
	if (shard == self->own && self->source_count > 0)
		return self->summed;
	return self->roles[self->env.rank] == AGGREGATOR_CONTRIBUTES ? self->chunks : 0;
}

static void advance_round(struct aggregator *self)
{
	bool done;

	if (!self->busy)
		return;
	collect_updates(self);
	distribute_model(self);
	done = self->summed == self->chunks && self->pushed == self->chunks * self->child_count;
	for (struct shard *shard = self->shards; shard < self->shards + self->shard_count;
	     shard++) {
		size_t ready = ready_chunks(self, shard);

		if (shard->parent < 0)
			continue;
		for (; shard->requested > 0 && shard->answered < ready; shard->requested--)
			send_chunk(self, shard->parent, UPDATE, shard, shard->answered++,
				   self->env.vector + shard->start);
		done = done && shard->received == self->chunks;
	}
	if (!done)
		return;
	self->joined -= self->child_count;
	self->busy = false;
}

/* Returns the nearest ancestor that is present, so that an absent rank delays nobody. */
static int parent_of(const struct aggregator *self, const struct shard *shard, int rank)
{
	const struct aggregation *plan = self->env.plan;
	int owner = plan->order[shard - self->shards], parent = plan->parent[rank];

	if (rank == owner || self->roles[rank] == AGGREGATOR_ABSENT)
		return -1;
	while (parent >= 0 && self->roles[parent] == AGGREGATOR_ABSENT)
		parent = plan->parent[parent];
	return parent < 0 ? owner : parent;
}

static void find_children(struct aggregator *self)
{
	int world = self->env.plan->world;
	SCOPED_FREE bool *gives = xcalloc((size_t)world, sizeof(*gives));
	double samples = 0;

	for (int rank = 0; rank < world; rank++) {
		if (self->roles[rank] != AGGREGATOR_CONTRIBUTES)
			continue;
		samples += self->env.samples[rank];
		for (int at = rank; at >= 0 && !gives[at]; at = parent_of(self, self->own, at))
			gives[at] = true;
	}
	self->samples = (float)samples;
	self->child_count = self->source_count = 0;
	for (int rank = 0; rank < world; rank++) {
		if (parent_of(self, self->own, rank) != self->env.rank)
			continue;
		self->children[self->child_count++] = rank;
		self->source_index[rank] = self->source_count;
		if (gives[rank])
			self->sources[self->source_count++] = rank;
	}
}

void aggregator_start(struct aggregator *self, const unsigned char *roles)
{
	memcpy(self->roles, roles, (size_t)self->env.plan->world);
	find_children(self);
	if (self->source_count > 0 && !self->slots)
		self->slots = xaligned(self->window * self->chunk * sizeof(*self->slots));
	self->pulled = self->added = self->pushed = self->acknowledged = 0;
	self->summed = self->model || self->source_count > 0 ? 0 : self->chunks;
	self->busy = true;
	for (struct shard *shard = self->shards; shard < self->shards + self->shard_count;
	     shard++) {
		shard->parent = parent_of(self, shard, self->env.rank);
		shard->answered = shard->received = 0;
		memset(shard->arrived, 0, self->chunks * sizeof(*shard->arrived));
		if (shard->parent >= 0)
			send_chunk(self, shard->parent, JOIN, shard, 0, NULL);
	}
	advance_round(self);
}

static bool take_update(struct aggregator *self, int peer, size_t chunk, const void *bytes,
			size_t length)
{
	size_t index = self->source_index[peer], number = chunk * self->source_count + index;
	size_t slot = number % self->window;

	if (index >= self->source_count || self->sources[index] != peer || number < self->added ||
	    number >= self->pulled || self->filled[slot])
		return false;
	if (length > 0)
		memcpy(self->slots + slot * self->chunk, bytes, length);
	self->filled[slot] = true;
	return true;
}

static void take_model(struct aggregator *self, struct shard *shard, size_t chunk,
		       const void *bytes)
{
	size_t length, at = slice_start(shard->length, self->chunks, chunk, &length);

	if (length > 0)
		memcpy(self->env.vector + shard->start + at, bytes, length * sizeof(float));
	shard->arrived[chunk] = true;
	while (shard->received < self->chunks && shard->arrived[shard->received])
		shard->received++;
}

bool aggregator_serve(struct aggregator *self, int peer, uint64_t tag, const void *bytes,
		      size_t length)
{
	uint64_t number = (tag - AGGREGATOR_FIRST_TAG) / KINDS;
	int kind = (int)((tag - AGGREGATOR_FIRST_TAG) % KINDS);
	struct shard *shard = &self->shards[number % self->shard_count];
	size_t chunk = number / self->shard_count, floats = 0;
	bool is_model = kind == MODEL || kind == FINAL;

	if (chunk >= self->chunks || (!self->busy && kind != JOIN && kind != REQUEST))
		return false;
	if (kind == UPDATE || is_model)
		slice_start(shard->length, self->chunks, chunk, &floats);
	if (length != floats * sizeof(float) || (is_model && peer != shard->parent))
		return false;
	if (kind == UPDATE &&
	    (shard != self->own || !take_update(self, peer, chunk, bytes, length)))
		return false;
	if (is_model)
		take_model(self, shard, chunk, bytes);
	if (kind == MODEL)
		send_chunk(self, peer, ACKNOWLEDGE, shard, 0, NULL);
	self->joined += kind == JOIN;
	shard->requested += kind == REQUEST;
	self->acknowledged += kind == ACKNOWLEDGE;
	advance_round(self);
	return true;
}
