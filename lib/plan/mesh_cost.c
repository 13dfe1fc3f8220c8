/* Cuts a model into stages for one order of the ranks, and predicts the step time. */
#include "lib/plan/mesh_cost.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/links.h"

enum { SUMS_PER_BLOCK = 4 }; /* allreduces of the members, in both passes */

/* A cell is one stage of one replica, numbered replica * stages + stage. */
static size_t cells_of(const struct mesh_trial *trial)
{
	return trial->mesh.replicas * trial->mesh.stages;
}

static size_t place_of(const struct mesh_trial *trial, size_t replica, size_t stage, size_t member)
{
	return (replica * trial->mesh.stages + stage) * trial->mesh.members + member;
}

static size_t host_at(const struct mesh_trial *trial, size_t place)
{
	return (size_t)trial->env->host_of[trial->order[place]];
}

static const struct link_host *machine_at(const struct mesh_trial *trial, size_t place)
{
	return &trial->env->links->machines[host_at(trial, place)];
}

static double send_seconds(const struct mesh_trial *trial, size_t from, size_t to, double bytes)
{
	const struct cost_env *cost = trial->cost;

	return bytes /
	       cost->rates[links_cell(cost->links, host_at(trial, from), host_at(trial, to))];
}

static double delay_seconds(const struct mesh_trial *trial, size_t from, size_t to)
{
	const struct link_pair *pair =
		links_pair(trial->cost->links, host_at(trial, from), host_at(trial, to));

	return fmax(fmin(pair->rtt_min_s, pair->rtt_s), 0) / 2; /* NAN loses */
}

/* Time of a ring allreduce among `count` places that are `stride` apart. */
static double ring_seconds(const struct mesh_trial *trial, size_t first, size_t stride,
			   size_t count, double bytes)
{
	double slowest_s = 0;

	for (size_t i = 0; i < count && count > 1; i++) {
		size_t from = first + i * stride, to = first + (i + 1) % count * stride;

		slowest_s = fmax(slowest_s,
				 delay_seconds(trial, from, to) +
					 send_seconds(trial, from, to, bytes / (double)count));
	}
	return 2 * (double)(count - 1) * slowest_s;
}

/* Returns the place of the same member in the next stage, or with `back` in the previous one. */
static size_t neighbour(const struct mesh_trial *trial, size_t place, bool back)
{
	size_t members = trial->mesh.members, ring = trial->mesh.stages * members;

	return place - place % ring + (place + (back ? ring - members : members)) % ring;
}

/* Each micro-batch makes a stage send to both neighbours, usually over the same interface. */
static void time_cell(struct mesh_trial *trial, size_t cell)
{
	const struct mesh_env *env = trial->env;
	size_t members = env->members, first = cell * members;
	double samples = trial->shape->samples, bytes = samples * env->message_bytes;
	double block_s = 0, head_s = 0, message_s = 0, hop_s = 0;

	for (size_t place = first; place < first + members; place++) {
		const struct link_host *machine = machine_at(trial, place);
		double work = samples * (env->slowdown ? env->slowdown[trial->order[place]] : 1);
		size_t next = neighbour(trial, place, false), last = neighbour(trial, place, true);
		double on_s = send_seconds(trial, place, next, bytes);

		block_s = fmax(block_s, work * env->block_flops / machine->block_flops_per_s);
		head_s = fmax(head_s, work * env->head_flops / machine->head_flops_per_s);
		if (trial->mesh.stages == 1)
			continue;
		message_s = fmax(message_s, on_s + send_seconds(trial, place, last, bytes));
		hop_s = fmax(hop_s, on_s + send_seconds(trial, next, place, bytes) +
					    2 * delay_seconds(trial, place, next));
	}
	trial->cells[cell].block_s =
		block_s / (double)members +
		SUMS_PER_BLOCK * ring_seconds(trial, first, 1, members, samples * env->sum_bytes);
	trial->cells[cell].head_s = cell % trial->mesh.stages == 0 ? head_s : 0;
	trial->cells[cell].message_s = message_s;
	trial->cells[cell].hop_s = hop_s;
}

/* Replaces the estimates of time_cell: all ranks send to both neighbours at the same time. */
static void share_links(struct mesh_trial *trial)
{
	size_t count = 2 * mesh_count(&trial->mesh);
	SCOPED_FREE struct flow_hop *hops = xcalloc(count, sizeof(*hops));
	SCOPED_FREE struct flow *flows = xcalloc(count, sizeof(*flows));
	SCOPED_FREE double *finish = xcalloc(count, sizeof(*finish));

	for (size_t i = 0; i < count; i++) {
		hops[i] = (struct flow_hop){ (int)host_at(trial, i / 2),
					     (int)host_at(trial, neighbour(trial, i / 2, i % 2)) };
		flows[i] = (struct flow){ &hops[i], 1,
					  trial->shape->samples * trial->env->message_bytes,
					  INFINITY };
	}
	flow_finish(trial->cost->net, flows, count, finish);
	for (size_t cell = 0; cell < cells_of(trial) && trial->mesh.stages > 2; cell++)
		trial->cells[cell].message_s = 0; /* two stages share one pair of hosts */
	for (size_t i = 0; i < count; i++) {
		double *message_s = &trial->cells[i / 2 / trial->mesh.members].message_s;

		*message_s = fmax(*message_s, finish[i]);
	}
}

static struct mesh_bytes stage_bytes(const struct mesh_trial *trial, size_t stage, size_t blocks)
{
	const struct mesh_size *size = &trial->shape->sizes[stage];
	double count = (double)blocks;

	return (struct mesh_bytes){ size->fixed.host + count * size->per_block.host,
				    size->fixed.gpu + count * size->per_block.gpu,
				    size->fixed.exchanged + count * size->per_block.exchanged };
}

/* Takes `need` from the host of each rank of a stage, and returns how much of it was missing. */
static double take_room(struct mesh_trial *trial, size_t stage, struct mesh_bytes need)
{
	double missing = 0;

	for (size_t replica = 0; replica < trial->mesh.replicas; replica++)
		for (size_t member = 0; member < trial->mesh.members; member++) {
			size_t place = place_of(trial, replica, stage, member);
			bool integrated = machine_at(trial, place)->gpu_integrated > 0;
			double bytes = need.host + (integrated ? need.gpu : 0);
			double *room = &trial->room[host_at(trial, place)];

			missing += fmax(bytes - fmax(*room, 0), 0);
			*room -= bytes;
		}
	return missing;
}

/* Returns the memory that a stage lacks within the limits of single ranks. */
static double missing_on_ranks(const struct mesh_trial *trial, size_t stage, size_t blocks)
{
	struct mesh_bytes bytes = stage_bytes(trial, stage, blocks);
	double missing = 0;

	for (size_t replica = 0; replica < trial->mesh.replicas; replica++)
		for (size_t member = 0; member < trial->mesh.members; member++) {
			const struct link_host *machine =
				machine_at(trial, place_of(trial, replica, stage, member));

			missing += fmax(bytes.gpu - machine->gpu_memory_bytes, 0) + /* NAN loses */
				   fmax(bytes.host - machine->rank_memory_bytes, 0);
		}
	return missing;
}

/* Returns the memory that one more block on a stage would lack. */
static double missing_for_block(struct mesh_trial *trial, size_t stage)
{
	size_t blocks = trial->mesh.blocks[stage];
	struct mesh_bytes bytes = trial->shape->sizes[stage].per_block;
	double missing = take_room(trial, stage, bytes);

	take_room(trial, stage, (struct mesh_bytes){ -bytes.host, -bytes.gpu });
	return missing + missing_on_ranks(trial, stage, blocks + 1) -
	       missing_on_ranks(trial, stage, blocks);
}

/* Sets the time of the slowest replica of a stage, if it had one more block. */
static void time_next_block(struct mesh_trial *trial, size_t stage)
{
	double blocks = (double)trial->mesh.blocks[stage] + 1;

	trial->next_s[stage] = 0;
	for (size_t cell = stage; cell < cells_of(trial); cell += trial->mesh.stages)
		trial->next_s[stage] =
			fmax(trial->next_s[stage],
			     trial->cells[cell].head_s + blocks * trial->cells[cell].block_s);
}

/* Returns the stage that would be the fastest with one more block, among those that have the memory
 * for it. With `saves_memory`, it is the one in which a block is smallest. */
static size_t choose_stage(struct mesh_trial *trial, bool saves_memory)
{
	size_t best = 0;
	double best_missing = INFINITY, best_cost = INFINITY;

	for (size_t stage = trial->mesh.stages; stage-- > 0;) {
		double cost = saves_memory ? trial->shape->sizes[stage].per_block.host
					   : trial->next_s[stage];
		double missing;

		if (best_missing == 0 && cost >= best_cost)
			continue;
		missing = missing_for_block(trial, stage);
		if (missing < best_missing || (missing == best_missing && cost < best_cost)) {
			best = stage;
			best_missing = missing;
			best_cost = cost;
		}
	}
	return best;
}

/*
 * Minimises the time of the slowest stage. Transfers do not depend on the cuts, and all blocks are
 * alike, so adding one block at a time where it costs least is optimal (Ibaraki and Katoh,
 * "Resource Allocation Problems", 1988). It may not be if the stages of one host compete for its
 * memory with blocks of different sizes.
 */
static void cut(struct mesh_trial *trial, bool saves_memory)
{
	const struct mesh_env *env = trial->env;
	struct mesh *mesh = &trial->mesh;
	size_t placed = 0;

	for (size_t place = 0; place < mesh_count(mesh); place++) /* unknown: unlimited */
		trial->room[host_at(trial, place)] =
			fmin(machine_at(trial, place)->memory_bytes, INFINITY);
	mesh->missing_bytes = 0;
	for (size_t stage = 0; stage < mesh->stages; stage++) {
		size_t blocks = mesh->stages == 1 ? env->blocks : stage > 0;

		placed += mesh->blocks[stage] = blocks = env->cuts ? env->cuts[stage] : blocks;
		mesh->missing_bytes += take_room(trial, stage, stage_bytes(trial, stage, blocks));
		time_next_block(trial, stage);
	}
	for (; placed < env->blocks; placed++) {
		size_t stage = choose_stage(trial, saves_memory);

		mesh->missing_bytes +=
			take_room(trial, stage, trial->shape->sizes[stage].per_block);
		mesh->blocks[stage]++;
		time_next_block(trial, stage);
	}
	for (size_t stage = 0; stage < mesh->stages; stage++)
		mesh->missing_bytes += missing_on_ranks(trial, stage, mesh->blocks[stage]);
}

static double cell_seconds(const struct mesh_trial *trial, size_t cell)
{
	return trial->cells[cell].head_s +
	       (double)trial->mesh.blocks[cell % trial->mesh.stages] * trial->cells[cell].block_s;
}

/*
 * A stage starts once the first micro-batch has reached it, and the last one must return from it.
 * Micro-batches pass stages 1, 2, ... and then stage 0. The first and last of them also need a
 * whole round trip, and so does each batch of those that are in flight together.
 */
static double replica_seconds(const struct mesh_trial *trial, size_t replica)
{
	size_t stages = trial->mesh.stages, first = replica * stages;
	size_t count = trial->shape->micro_batches, in_flight = trial->shape->in_flight;
	size_t rounds = (count + in_flight - 1) / in_flight;
	double before_s = 0, longest_s = 0, message_s = 0;

	for (size_t i = 1; i <= stages; i++) {
		size_t cell = first + i % stages;

		before_s += trial->cells[first + i - 1].hop_s;
		longest_s = fmax(longest_s, before_s + (double)count * cell_seconds(trial, cell));
		before_s += cell_seconds(trial, cell);
		message_s = fmax(message_s, trial->cells[cell].message_s);
	}
	longest_s = fmax(longest_s, before_s + (double)(count - 1) * message_s);
	return fmax(longest_s, (double)rounds * before_s);
}

/* Time of one exchange by the flow model, with all stages as large as the slowest. */
static double shared_exchange_seconds(const struct mesh_trial *trial)
{
	const struct mesh *mesh = &trial->mesh;
	size_t count = mesh_count(mesh), ring = mesh->stages * mesh->members;
	struct partition lines = partition_cut((int)count, NULL, (int)ring);
	struct cost_env env = *trial->cost;
	struct cost cost;

	for (size_t place = 0; place < count; place++)
		lines.ranks[place % ring * mesh->replicas + place / ring] = trial->order[place];
	env.bytes = mesh->ranks[mesh->slowest].bytes.exchanged;
	env.brief = true;
	cost = env.codec.ratio > 0 ? cost_opaque(&env, &lines, env.codec.way)
				   : cost_auto(&env, &lines);
	partition_release(&lines);
	return cost.seconds + cost.codec_s;
}

static double exchange_seconds(struct mesh_trial *trial, bool shares_links)
{
	struct mesh *mesh = &trial->mesh;
	size_t ring = mesh->stages * mesh->members;
	double ratio = trial->env->codec.ratio > 0 ? trial->env->codec.ratio : 1, slowest_s = 0;

	mesh->slowest = 0;
	for (size_t place = 0; place < ring; place++) {
		double bytes = mesh->ranks[place].bytes.exchanged;
		double seconds = ring_seconds(trial, place, ring, mesh->replicas, ratio * bytes);

		if (seconds > slowest_s ||
		    (seconds == slowest_s && bytes > mesh->ranks[mesh->slowest].bytes.exchanged)) {
			slowest_s = seconds;
			mesh->slowest = place;
		}
	}
	return shares_links && mesh->replicas > 1 && mesh->ranks[mesh->slowest].bytes.exchanged > 0
		       ? shared_exchange_seconds(trial)
		       : slowest_s;
}

static void predict(struct mesh_trial *trial, bool shares_links)
{
	struct mesh *mesh = &trial->mesh;
	double count = (double)mesh->micro_batches, busiest_s = 0, passes_s = 0, hidden_s;

	for (size_t place = 0; place < mesh_count(mesh); place++) {
		size_t cell = place / mesh->members, stage = cell % mesh->stages;
		struct mesh_rank *rank = &mesh->ranks[place];

		*rank = (struct mesh_rank){ .rank = trial->order[place],
					    .bytes = stage_bytes(trial, stage, mesh->blocks[stage]),
					    .compute_s = count * cell_seconds(trial, cell),
					    .transfer_s = count * trial->cells[cell].message_s };
		busiest_s = fmax(busiest_s, fmax(rank->compute_s, rank->transfer_s));
	}
	for (size_t replica = 0; replica < mesh->replicas; replica++)
		passes_s = fmax(passes_s, replica_seconds(trial, replica));
	hidden_s = trial->env->overlap * busiest_s / count;
	mesh->bubble_s = fmax(passes_s - busiest_s, 0);
	mesh->exchange_s =
		fmax(exchange_seconds(trial, shares_links) - hidden_s, 0) / trial->env->period;
	mesh->step_s = passes_s + mesh->exchange_s;
}

void mesh_try(struct mesh_trial *trial, const int *order, bool shares_links)
{
	struct mesh *mesh = &trial->mesh;

	trial->order = order;
	mesh->replicas = trial->shape->replicas;
	mesh->stages = trial->shape->stages;
	mesh->micro_batches = trial->shape->micro_batches;
	for (size_t cell = 0; cell < cells_of(trial); cell++)
		time_cell(trial, cell);
	if (shares_links && mesh->stages > 1)
		share_links(trial);
	cut(trial, false);
	if (mesh->missing_bytes > 0)
		cut(trial, true);
	predict(trial, shares_links);
}

void mesh_trial_init(struct mesh_trial *trial, const struct mesh_env *env,
		     const struct cost_env *cost)
{
	size_t world = env->world;

	*trial = (struct mesh_trial){ .env = env,
				      .cost = cost,
				      .mesh = { .members = env->members,
						.blocks = xcalloc(world, sizeof(size_t)),
						.ranks = xcalloc(world, sizeof(struct mesh_rank)) },
				      .cells = xcalloc(world, sizeof(struct mesh_cell)),
				      .next_s = xcalloc(world, sizeof(double)),
				      .room = xcalloc(env->links->hosts, sizeof(double)) };
}

void mesh_trial_release(struct mesh_trial *trial)
{
	free(trial->mesh.blocks);
	free(trial->mesh.ranks);
	free(trial->cells);
	free(trial->next_s);
	free(trial->room);
}
