/*
 * A block is the part of a tensor that one rank owns and one rank trains. All ranks draw the same
 * units from the seed, so a message holds only the values of its blocks.
 */
#include "runtime/methods/ist/subnet_blocks.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_round.h"
#include "runtime/device/rng.h"
#include "runtime/methods/ist/subnet.h"
#include "runtime/transport/transport.h"

/* The inputs, a hidden layer, or the outputs. */
struct level {
	size_t width;
	uint32_t *units; /* slice i has those that rank i trains, ascending; NULL: not hidden */
};

struct subnet_blocks {
	const struct subnet *subnet;
	uint64_t seed;
	size_t round, moves;
	struct level *levels;
	size_t level_count;
	struct coll_round *messages;
	size_t *in, *out; /* [members] bytes */
};

struct route {
	size_t owner, trainer;
};

/* The rows or the columns of a block. */
struct extent {
	size_t count;
	const uint32_t *units;		   /* [count]; NULL: all units */
	size_t shard_first, shard_width;   /* the units that the owner has */
	size_t subnet_first, subnet_width; /* the block's position among the trainer's units */
};

/* Element (i, j) of a block is at x[rows[i] * stride + columns[j] + shift]. */
struct block_view {
	float *x;
	ptrdiff_t shift;
	size_t stride;
	const uint32_t *rows, *columns; /* NULL: 0, 1, ... */
};

enum place { IN_SHARD, IN_SUBNET, IN_MESSAGE, PLACES };

struct subnet_blocks *subnet_blocks_new(const struct subnet *subnet, uint64_t seed)
{
	struct subnet_blocks *blocks = xcalloc(1, sizeof(*blocks));
	size_t count;
	const struct tensor *tensors = model_tensors(subnet->whole, &count);

	blocks->subnet = subnet;
	blocks->seed = seed;
	blocks->levels = xcalloc(count + 1, sizeof(*blocks->levels));
	blocks->levels[blocks->level_count++].width = tensors[0].shape.dim[1];
	for (size_t i = 0; i < count; i++)
		if (tensors[i].shape.rank == 2)
			blocks->levels[blocks->level_count++].width = tensors[i].shape.dim[0];
	for (size_t i = 1; i + 1 < blocks->level_count; i++)
		blocks->levels[i].units = xcalloc(blocks->levels[i].width, sizeof(uint32_t));
	blocks->messages = coll_round_new((int)subnet->members);
	blocks->in = xcalloc(2 * subnet->members, sizeof(*blocks->in));
	blocks->out = blocks->in + subnet->members;
	return blocks;
}

static int compare_units(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

void subnet_blocks_draw(struct subnet_blocks *blocks, size_t round)
{
	size_t members = blocks->subnet->members;

	blocks->round = round;
	for (size_t i = 1; i + 1 < blocks->level_count; i++) {
		const struct level *level = &blocks->levels[i];
		struct rng rng = rng_make(blocks->seed, RNG_SUBNETS, i, round);

		for (size_t unit = 0; unit < level->width; unit++)
			level->units[unit] = (uint32_t)unit;
		rng_shuffle(&rng, level->units, level->width);
		for (size_t member = 0; member < members; member++) {
			size_t count, first = slice_start(level->width, members, member, &count);

			qsort(level->units + first, count, sizeof(*level->units), compare_units);
		}
	}
}

bool subnet_blocks_has_bias(const struct subnet_blocks *blocks)
{
	return blocks->round % blocks->subnet->members == blocks->subnet->member;
}

/* `split`: the owners divide the tensor along this level. */
static struct extent extent_of(const struct level *level, bool split, struct route route,
			       size_t members)
{
	struct extent extent = { .count = level->width,
				 .shard_width = level->width,
				 .subnet_width = level->width };

	if (!level->units)
		return extent;
	extent.units =
		level->units + slice_start(level->width, members, route.trainer, &extent.count);
	extent.subnet_width = extent.count;
	if (!split)
		return extent;
	extent.shard_first = slice_start(level->width, members, route.owner, &extent.shard_width);
	for (; extent.count && extent.units[0] < extent.shard_first; extent.count--) {
		extent.units++;
		extent.subnet_first++;
	}
	while (extent.count &&
	       extent.units[extent.count - 1] >= extent.shard_first + extent.shard_width)
		extent.count--;
	return extent;
}

static ptrdiff_t block_start(const struct block_view *view, size_t i)
{
	return (ptrdiff_t)((view->rows ? view->rows[i] : i) * view->stride) + view->shift;
}

static void copy_block(const struct block_view *to, const struct block_view *from, size_t rows,
		       size_t columns)
{
	for (size_t i = 0; i < rows; i++) {
		ptrdiff_t y = block_start(to, i), x = block_start(from, i);

		if (!to->columns && !from->columns) {
			memcpy(to->x + y, from->x + x, columns * sizeof(float));
			continue;
		}
		for (size_t j = 0; j < columns; j++)
			to->x[y + (ptrdiff_t)(to->columns ? to->columns[j] : j)] =
				from->x[x + (ptrdiff_t)(from->columns ? from->columns[j] : j)];
	}
}

/* One pass over the blocks of a route. */
struct transfer {
	struct route route;
	enum subnet_direction direction;
	enum place to, from; /* equal: the elements are only counted */
	float *array[PLACES];
	size_t offset[PLACES]; /* of the current tensor */
};

static void transfer_block(struct transfer *transfer, const struct extent *rows,
			   const struct extent *columns)
{
	struct block_view views[PLACES] = {
		[IN_SHARD] = { .shift = -(ptrdiff_t)(rows->shard_first * columns->shard_width +
						     columns->shard_first),
			       .stride = columns->shard_width,
			       .rows = rows->units,
			       .columns = columns->units },
		[IN_SUBNET] = { .shift = (ptrdiff_t)(rows->subnet_first * columns->subnet_width +
						     columns->subnet_first),
				.stride = columns->subnet_width },
		[IN_MESSAGE] = { .stride = columns->count },
	};

	for (enum place place = 0; place < PLACES; place++) {
		views[place].x = transfer->array[place];
		views[place].shift += (ptrdiff_t)transfer->offset[place];
	}
	if (transfer->to != transfer->from)
		copy_block(&views[transfer->to], &views[transfer->from], rows->count,
			   columns->count);
	transfer->offset[IN_SHARD] += rows->shard_width * columns->shard_width;
	transfer->offset[IN_SUBNET] += rows->subnet_width * columns->subnet_width;
	transfer->offset[IN_MESSAGE] += rows->count * columns->count;
}

/* Every rank owns the output bias, and one rank trains it. */
static bool moves_bias(const struct subnet_blocks *blocks, const struct transfer *transfer)
{
	if (transfer->direction == SUBNET_TO_TRAINERS)
		return transfer->route.owner == transfer->route.trainer;
	return transfer->route.trainer == blocks->round % blocks->subnet->members;
}

/* Returns the size of the route's message in bytes. */
static size_t transfer_blocks(const struct subnet_blocks *blocks, struct transfer transfer)
{
	static const struct level single = { .width = 1 };
	size_t count, level = 0, members = blocks->subnet->members;
	const struct tensor *tensors = model_tensors(blocks->subnet->whole, &count);

	for (size_t i = 0; i < count; i++) {
		bool bias = tensors[i].shape.rank == 1;
		struct extent rows, columns;

		level += !bias;
		rows = extent_of(&blocks->levels[level], bias || level == 1, transfer.route,
				 members);
		columns = extent_of(bias ? &single : &blocks->levels[level - 1], true,
				    transfer.route, members);
		if (rows.units || !bias || moves_bias(blocks, &transfer))
			transfer_block(&transfer, &rows, &columns);
	}
	return transfer.offset[IN_MESSAGE] * sizeof(float);
}

/* Prepares the transfer from one rank to another, with a message in between. */
static struct transfer transfer_between(enum subnet_direction direction, size_t from, size_t to,
					struct subnet_arrays arrays)
{
	bool returns = direction == SUBNET_TO_OWNERS;

	return (struct transfer){
		.route = { .owner = returns ? to : from, .trainer = returns ? from : to },
		.direction = direction,
		.to = returns ? IN_SHARD : IN_SUBNET,
		.from = returns ? IN_SUBNET : IN_SHARD,
		.array = { [IN_SHARD] = arrays.shard, [IN_SUBNET] = arrays.subnet },
	};
}

static size_t message_bytes(const struct subnet_blocks *blocks, struct transfer transfer)
{
	transfer.to = transfer.from;
	return transfer_blocks(blocks, transfer);
}

static void send_blocks(struct subnet_blocks *blocks, size_t peer, struct transfer transfer)
{
	if (blocks->out[peer] == 0)
		return;
	transfer.to = IN_MESSAGE;
	transfer.array[IN_MESSAGE] =
		(float *)(void *)coll_round_buffer(blocks->messages, (int)peer);
	coll_round_send(blocks->messages, (int)peer, transfer_blocks(blocks, transfer));
}

static int receive_blocks(struct subnet_blocks *blocks, size_t peer, struct transfer transfer,
			  struct error *err)
{
	const unsigned char *message;
	size_t length;

	if (blocks->in[peer] == 0)
		return 0;
	message = coll_round_take(blocks->messages, (int)peer, &length, err);
	if (!message)
		return -1;
	if (length != blocks->in[peer])
		return error_set(err, "rank %zu sent %zu bytes of a subnet instead of %zu", peer,
				 length, blocks->in[peer]);
	transfer.from = IN_MESSAGE;
	transfer.array[IN_MESSAGE] = (float *)(uintptr_t)message; /* only read */
	transfer_blocks(blocks, transfer);
	return 0;
}

int subnet_blocks_move(struct subnet_blocks *blocks, struct net *net, const struct group *group,
		       enum subnet_direction direction, struct subnet_arrays arrays,
		       struct error *err)
{
	size_t own = blocks->subnet->member, members = blocks->subnet->members;
	int status = 0;

	for (size_t peer = 0; peer < members; peer++) {
		if (peer == own)
			continue;
		blocks->in[peer] =
			message_bytes(blocks, transfer_between(direction, peer, own, arrays));
		blocks->out[peer] =
			message_bytes(blocks, transfer_between(direction, own, peer, arrays));
	}
	coll_round_begin(blocks->messages, net, group, COLL_EACH_ITS_OWN, blocks->moves++,
			 blocks->in, blocks->out);
	for (size_t distance = 1; distance < members; distance++) {
		size_t peer = (own + distance) % members;

		send_blocks(blocks, peer, transfer_between(direction, own, peer, arrays));
	}
	transfer_blocks(blocks, transfer_between(direction, own, own, arrays));
	for (size_t distance = 1; distance < members && status == 0; distance++) {
		size_t peer = (own + members - distance) % members;

		status = receive_blocks(blocks, peer,
					transfer_between(direction, peer, own, arrays), err);
	}
	if (status == 0 && coll_round_end(blocks->messages, err) == 0)
		return 0;
	net_abort(net, err->text);
	coll_round_abandon(blocks->messages);
	return -1;
}

void subnet_blocks_free(struct subnet_blocks *blocks)
{
	if (!blocks)
		return;
	for (size_t i = 0; i < blocks->level_count; i++)
		free(blocks->levels[i].units);
	free(blocks->levels);
	coll_round_free(blocks->messages);
	free(blocks->in);
	free(blocks);
}
