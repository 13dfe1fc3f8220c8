/* Pieces of the files that all ranks have in common. */
#include "runtime/checkpoint/checkpoint_pieces.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/safetensors.h"
#include "runtime/checkpoint/checkpoint_file.h"
#include "runtime/checkpoint/checkpoint_parts.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/model/model.h"
#include "runtime/transport/transport.h"

bool checkpoint_pieces_pay(const struct checkpoint_pieces *pieces,
			   const struct checkpoint_parts *parts)
{
	size_t blocks = 1 + backend_slots(parts->backend);
	const char *first;

	if (!pieces->net || !parts->replicated ||
	    blocks * model_count(parts->backend->model) * sizeof(float) <
		    2 * CHECKPOINT_PIECE_BYTES)
		return false;
	first = net_host(pieces->net, 0);
	for (int rank = 1; rank < pieces->world->count; rank++)
		if (strcmp(net_host(pieces->net, rank), first) != 0)
			return true;
	return false;
}

/* The rate for checkpoint_pieces_share. */
static float own_rate(const struct checkpoint_pieces *pieces)
{
	int own = net_rank(pieces->net);

	for (int rank = 0; rank < own; rank++)
		if (strcmp(net_host(pieces->net, rank), net_host(pieces->net, own)) == 0)
			return -1;
	return pieces->local ? INFINITY : (float)pieces->bytes_per_s;
}

/* Replaces unknown rates by the mean of the others. Before the first checkpoint all are unknown,
 * and rank 0 sends half of it as well as its piece of the other half: on n hosts, that takes no
 * longer than sending all, even if another link has only 1 / 2n of its rate. */
static void estimate_unknown(double *rates, size_t world)
{
	size_t known = 0, senders = 0;
	double sum = 0;

	for (size_t i = 0; i < world; i++) {
		known += rates[i] > 0;
		senders += rates[i] >= 0;
		sum += fmax(rates[i], 0);
	}
	for (size_t i = 0; i < world; i++)
		if (rates[i] == 0)
			rates[i] = known ? sum / (double)known : 1;
		else if (rates[i] < 0)
			rates[i] = 0;
	if (!known)
		rates[0] = (double)senders + 1;
}

/* Leaves out the slowest links until each of the others has enough to send. Returns the sum of
 * their rates. */
static double leave_out(double *rates, size_t world, double bytes)
{
	for (;;) {
		size_t slowest = world, left = 0;
		double sum = 0;

		for (size_t i = 0; i < world; i++) {
			sum += rates[i];
			left += rates[i] > 0;
			if (rates[i] > 0 && (slowest == world || rates[i] <= rates[slowest]))
				slowest = i;
		}
		if (left == 1 || bytes * rates[slowest] / sum >= CHECKPOINT_PIECE_BYTES)
			return sum;
		rates[slowest] = 0;
	}
}

void checkpoint_pieces_share(const float *rates, size_t world, uint64_t count, uint64_t *ends)
{
	double *left = xcalloc(world, sizeof(*left)), sum, before = 0;
	size_t local = 0;

	while (local < world && !isinf(rates[local]))
		local++;
	for (size_t i = 0; i < world; i++)
		left[i] = local == world ? (double)rates[i] : i == local ? 1 : -1;
	estimate_unknown(left, world);
	sum = leave_out(left, world, (double)count * sizeof(float));
	for (size_t i = 0; i < world; i++) {
		before += left[i];
		ends[i] = (uint64_t)((double)count * (before / sum));
	}
	free(left);
}

/* Trims the arrays to their elements from `first` to `end`. */
static void cut_arrays(struct checkpoint_arrays *arrays, uint64_t first, uint64_t end)
{
	uint64_t at = 0;

	for (size_t i = 0; i < arrays->count; i++) {
		struct safetensor *entry = &arrays->entries[i];
		uint64_t next = at + entry->count;
		uint64_t from = first > at ? first : at, to = end < next ? end : next;

		entry->count = from < to ? to - from : 0;
		if (entry->count)
			entry->x += from - at;
		at = next;
	}
}

/* Fills agreed[files + world] with rank 0's lengths of headers, then its ends of pieces. */
static int pieces_agree(const struct checkpoint_pieces *pieces, uint64_t count, uint64_t *agreed,
			size_t files, struct error *err)
{
	size_t world = (size_t)pieces->world->count;
	SCOPED_FREE float *rates = xcalloc(world, sizeof(*rates));

	rates[pieces->world->index] = own_rate(pieces);
	if (coll_allreduce(pieces->net, pieces->world, COLL_AUTO, rates, world, err) < 0)
		return -1;
	checkpoint_pieces_share(rates, world, count, agreed + files);
	return coll_broadcast(pieces->net, pieces->world, 0, agreed,
			      (files + world) * sizeof(*agreed), err);
}

int checkpoint_pieces_cut(const struct checkpoint_pieces *pieces, struct checkpoint_file *files,
			  size_t count, struct error *err)
{
	size_t rank = (size_t)pieces->world->index;
	SCOPED_FREE uint64_t *agreed =
		xcalloc(count + (size_t)pieces->world->count, sizeof(*agreed));
	const uint64_t *ends = agreed + count;
	uint64_t numbers = 0, first, end;

	for (size_t i = 0; i < count; i++) {
		agreed[i] = files[i].head.length;
		numbers += (files[i].size - files[i].head.length) / sizeof(float);
	}
	if (pieces_agree(pieces, numbers, agreed, count, err) < 0)
		return -1;
	first = rank ? ends[rank - 1] : 0;
	end = ends[rank];
	for (size_t i = 0; i < count; i++) {
		struct checkpoint_file *file = &files[i];
		uint64_t length = (file->size - file->head.length) / sizeof(float);

		file->size = agreed[i] + length * sizeof(float);
		if (rank) {
			file->offset = agreed[i] + first * sizeof(float);
			buf_release(&file->head);
		}
		cut_arrays(&file->arrays, first, end);
		first = first > length ? first - length : 0;
		end = end > length ? end - length : 0;
	}
	return 0;
}
