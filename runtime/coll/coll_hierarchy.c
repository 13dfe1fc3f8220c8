/*
 * Hierarchical allreduce: within the parts of a group, then across them. A part of s members
 * divides a vector into s slices; where the sizes of the parts differ, so do the borders of their
 * slices, and the range between two successive borders of any part is a piece, which has one owner
 * in each part. A rank that owns several pieces takes part in several rings, one after the other:
 * these are scheduled in rounds, in which each rank has at most one piece, to keep all of them
 * busy.
 */
#include "runtime/coll/coll_hierarchy.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/plan/groups.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/coll_volume.h"
#include "runtime/transport/transport.h"

/* Pieces of a vector of `length` elements. */
struct pieces {
	size_t elements;
	size_t *starts; /* [count + 1], including the end of the vector */
	int *rounds;	/* [count] */
	int count, round_count;
};

/* Vectors have few distinct lengths, those of the buckets: the pieces of each are cached. */
struct coll_parts {
	const struct partition *partition;
	int world;
	int *owners;	       /* [parts] owners of the current piece */
	struct pieces *cached; /* [count] */
	size_t count;
};

static int compare_sizes(const void *a, const void *b)
{
	size_t x = *(const size_t *)a, y = *(const size_t *)b;

	return (x > y) - (x < y);
}

static void find_borders(struct pieces *pieces, const struct partition *parts, size_t count)
{
	size_t length, *starts = pieces->starts;
	int borders = 0;

	for (int p = 0; p < parts->groups; p++)
		for (int i = 0; i < parts->sizes[p]; i++)
			starts[borders++] =
				slice_start(count, (size_t)parts->sizes[p], (size_t)i, &length);
	qsort(starts, (size_t)borders, sizeof(*starts), compare_sizes);
	for (int i = 0; i < borders; i++)
		if (starts[i] < count && (i == 0 || starts[i] != starts[i - 1]))
			starts[pieces->count++] = starts[i];
	starts[pieces->count] = count;
}

/* Start of the longest slice that includes the piece: all pieces from there on have a common owner
 * with it. */
static size_t overlap_start(const struct pieces *pieces, const struct partition *parts,
			    size_t count, int piece)
{
	size_t first = pieces->starts[piece];

	for (int p = 0; p < parts->groups; p++) {
		size_t slices = (size_t)parts->sizes[p], length;
		size_t slice = slice_at(count, slices, pieces->starts[piece]);
		size_t start = slice_start(count, slices, slice, &length);

		first = start < first ? start : first;
	}
	return first;
}

/* True if a previous piece, from element `first` on, has that round. */
static bool is_taken(const struct pieces *pieces, int piece, size_t first, int round)
{
	for (int i = piece - 1; i >= 0 && pieces->starts[i] >= first; i--)
		if (pieces->rounds[i] == round)
			return true;
	return false;
}

static struct pieces cut_pieces(const struct partition *parts, int world, size_t count)
{
	struct pieces pieces = { .elements = count,
				 .starts = xcalloc((size_t)world + 1, sizeof(*pieces.starts)),
				 .rounds = xcalloc((size_t)world, sizeof(*pieces.rounds)) };

	find_borders(&pieces, parts, count);
	for (int i = 0; i < pieces.count; i++) {
		size_t first = overlap_start(&pieces, parts, count, i);

		while (is_taken(&pieces, i, first, pieces.rounds[i]))
			pieces.rounds[i]++;
		if (pieces.rounds[i] >= pieces.round_count)
			pieces.round_count = pieces.rounds[i] + 1;
	}
	return pieces;
}

/* Valid until the next call. */
static const struct pieces *pieces_of(struct coll_parts *parts, size_t count)
{
	for (size_t i = 0; i < parts->count; i++)
		if (parts->cached[i].elements == count)
			return &parts->cached[i];
	parts->cached = xgrow(parts->cached, parts->count, sizeof(*parts->cached));
	parts->cached[parts->count] = cut_pieces(parts->partition, parts->world, count);
	return &parts->cached[parts->count++];
}

/* This rank's part, as a group. Every two ranks call the same collectives in the same order, so
 * that all groups may share an id. */
static struct group own_part(const struct group *whole, const struct partition *parts)
{
	struct group part = { .id = whole->id, .cost = whole->cost };

	part.index = partition_group(parts, whole->ranks[whole->index], &part.ranks, &part.count);
	return part;
}

/* The owners of a piece; index -1 if this rank is not one of them. Valid until the next call. */
static struct group owners_of(const struct group *whole, size_t start, size_t count)
{
	const struct partition *parts = whole->parts->partition;
	int *ranks = whole->parts->owners;
	struct group owners = { .ranks = ranks,
				.count = parts->groups,
				.index = -1,
				.id = whole->id,
				.cost = whole->cost };
	const int *members = parts->ranks;

	PARTITION_GROUPS (parts, p, members) {
		ranks[p] = members[slice_at(count, (size_t)parts->sizes[p], start)];
		if (ranks[p] == whole->ranks[whole->index])
			owners.index = p;
	}
	return owners;
}

/* Passes the pieces that this rank owns to `across`, in the order of their rounds. */
static void add_across(const struct group *group, float *x, size_t count, coll_across *across,
		       void *arg)
{
	const struct pieces *pieces = pieces_of(group->parts, count);

	for (int round = 0; round < pieces->round_count; round++)
		for (int i = 0; i < pieces->count; i++) {
			size_t start = pieces->starts[i], end = pieces->starts[i + 1];
			struct group owners;

			if (pieces->rounds[i] != round)
				continue;
			owners = owners_of(group, start, count);
			if (owners.index >= 0)
				across(arg, &owners, x + start, end - start);
		}
}

struct coll_parts *coll_parts_new(const struct partition *partition)
{
	struct coll_parts *parts = xcalloc(1, sizeof(*parts));

	parts->partition = partition;
	for (int p = 0; p < partition->groups; p++)
		parts->world += partition->sizes[p];
	parts->owners = xcalloc((size_t)partition->groups, sizeof(*parts->owners));
	return parts;
}

void coll_parts_free(struct coll_parts *parts)
{
	if (!parts)
		return;
	for (size_t i = 0; i < parts->count; i++) {
		free(parts->cached[i].starts);
		free(parts->cached[i].rounds);
	}
	free(parts->cached);
	free(parts->owners);
	free(parts);
}

const struct partition *coll_parts_partition(const struct coll_parts *parts)
{
	return parts->partition;
}

int coll_parts_count(const struct coll_parts *parts)
{
	return parts ? parts->partition->groups : 1;
}

int coll_across_begin(struct net *net, const struct group *group, const struct coll_span *spans,
		      size_t count, coll_across *across, void *arg, struct error *err)
{
	struct group part = own_part(group, group->parts->partition);

	if (coll_reduce_scatter_many(net, &part, spans, count, err) < 0)
		return -1;
	for (size_t i = 0; i < count; i++)
		if (spans[i].count)
			add_across(group, spans[i].x, spans[i].count, across, arg);
	return 0;
}

int coll_across_end(struct net *net, const struct group *group, const struct coll_span *spans,
		    size_t count, struct error *err)
{
	struct group part = own_part(group, group->parts->partition);

	return coll_allgather_many(net, &part, spans, count, err);
}

/* The pieces that this rank owns, with their owners, in the order in which they are summed. */
struct crossing {
	struct coll_span *pieces; /* [count]; x is NULL once a piece is summed */
	int *owners;		  /* [count * parts] */
	size_t count;
};

static void note_piece(void *arg, const struct group *owners, float *x, size_t count)
{
	struct crossing *crossing = arg;
	size_t parts = (size_t)owners->count, i = crossing->count++;

	crossing->pieces = xgrow(crossing->pieces, i, sizeof(*crossing->pieces));
	crossing->owners = xgrow(crossing->owners, i, parts * sizeof(*crossing->owners));
	crossing->pieces[i] = (struct coll_span){ x, count };
	memcpy(crossing->owners + i * parts, owners->ranks, parts * sizeof(*owners->ranks));
}

/* Sums all pieces with the same owners in one collective, at the position of the first of them. */
static int cross(struct net *net, const struct group *whole, struct crossing *crossing,
		 struct error *err)
{
	SCOPED_FREE struct coll_span *batch = xcalloc(crossing->count, sizeof(*batch));
	size_t parts = (size_t)coll_parts_count(whole->parts);
	struct group owners = { .count = (int)parts, .id = whole->id, .cost = whole->cost };

	for (size_t i = 0; i < crossing->count; i++) {
		size_t count = 0;

		owners.ranks = crossing->owners + i * parts;
		owners.index = group_index(&owners, whole->ranks[whole->index]);
		for (size_t k = i; k < crossing->count; k++) {
			if (!crossing->pieces[k].x ||
			    memcmp(crossing->owners + k * parts, owners.ranks,
				   parts * sizeof(int)) != 0)
				continue;
			batch[count++] = crossing->pieces[k];
			crossing->pieces[k].x = NULL;
		}
		if (coll_allreduce_many(net, &owners, COLL_AUTO, batch, count, err) < 0)
			return -1;
	}
	return 0;
}

int coll_hierarchical_many(struct net *net, const struct group *group,
			   const struct coll_span *spans, size_t count, struct error *err)
{
	struct crossing crossing = { 0 };
	int status = coll_across_begin(net, group, spans, count, note_piece, &crossing, err);

	if (status == 0)
		status = cross(net, group, &crossing, err);
	free(crossing.pieces);
	free(crossing.owners);
	return status < 0 ? -1 : coll_across_end(net, group, spans, count, err);
}

int coll_hierarchical(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	return coll_hierarchical_many(call->net, call->group, &(struct coll_span){ x, count }, 1,
				      err);
}

uint64_t coll_hierarchical_volume(const struct net *net, const struct group *group, size_t count)
{
	const struct pieces *pieces = pieces_of(group->parts, count);
	struct group part = own_part(group, group->parts->partition);
	uint64_t sent =
		coll_reduce_scatter_volume(&part, count) + coll_allgather_volume(net, &part, count);

	for (int i = 0; i < pieces->count; i++) {
		size_t start = pieces->starts[i], length = pieces->starts[i + 1] - start;
		struct group owners = owners_of(group, start, count);

		if (owners.index >= 0)
			sent += coll_allreduce_volume(net, &owners, COLL_AUTO, length);
	}
	return sent;
}

/* True if an earlier member is on this member's host. */
static bool is_known(const struct group *group, const struct net *net, int member)
{
	const char *host = net_host(net, group->ranks[member]);

	for (int i = 0; i < member; i++)
		if (strcmp(net_host(net, group->ranks[i]), host) == 0)
			return true;
	return false;
}

void group_by_host(struct partition *out, const struct group *group, const struct net *net)
{
	int filled = 0;

	*out = (struct partition){ .ranks = xcalloc((size_t)group->count, sizeof(*out->ranks)),
				   .sizes = xcalloc((size_t)group->count, sizeof(*out->sizes)) };
	for (int i = 0; i < group->count; i++) {
		const char *host = net_host(net, group->ranks[i]);
		int begin = filled;

		if (is_known(group, net, i))
			continue;
		for (int k = i; k < group->count; k++)
			if (strcmp(net_host(net, group->ranks[k]), host) == 0)
				out->ranks[filled++] = group->ranks[k];
		out->sizes[out->groups++] = filled - begin;
	}
}
