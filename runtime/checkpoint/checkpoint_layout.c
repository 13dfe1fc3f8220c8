/* Maps a part of a replica's state to the files of the whole replica. */
#include "runtime/checkpoint/checkpoint_layout.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/system/digest.h"
#include "runtime/checkpoint/checkpoint_parts.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/coll/coll.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/state_array.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_parallel.h"

enum { FLAT_ARRAYS = 2 * STATE_ARRAYS + 1, FLAT_NAME = 48, PART_NAME = 17 };
enum { COMPARED_FLOATS = 4096 }; /* larger arrays count as different on each rank */

/* The summary that each rank sends to the others before a checkpoint. */
struct summary {
	size_t replica, parameters;
	bool leads;	   /* it sends the headers of its replica's files */
	bool deviates;	   /* its state for unsplit tensors differs from the first member's */
	size_t model_head; /* bytes; the schema may differ between hosts */
	char part[PART_NAME];
	size_t count;
	struct flat {
		char name[FLAT_NAME];
		size_t count;
		char digest[DIGEST_HEX]; /* "": not compared */
	} flats[FLAT_ARRAYS];
};

/* The rank's ranges of one file, and the file's arrays if it is saved. */
struct listing {
	const struct checkpoint_parts *parts;
	bool saves;	   /* leaves out tensors that another member saves */
	size_t begin, end; /* only these parameters are listed */
	struct checkpoint_arrays own, whole;
};

bool checkpoint_is_divided(const struct checkpoint_parts *parts)
{
	return parts->backend->layout.whole || parts->backend->layout.sharded;
}

static struct listing listing_of(const struct checkpoint_parts *parts, bool saves, bool sliced)
{
	const struct backend_layout *layout = &parts->backend->layout;
	struct listing listing = { .parts = parts, .saves = saves, .end = SIZE_MAX };

	if (sliced && layout->sharded) {
		listing.begin = layout->slot_first;
		listing.end = layout->slot_first + layout->slot_count;
	}
	return listing;
}

static void add_item(struct listing *listing, const char *name, const char *stored, const float *x,
		     const struct selection_item *item)
{
	checkpoint_arrays_flat(&listing->own, "", name, x, item->count);
	selection_add(&listing->own.selection, stored, item);
}

/* Sets the item to the listed elements of a tensor. Returns false if there are none. */
static bool select_tensor(const struct listing *listing, const struct tensor *tensor,
			  struct selection_item *item)
{
	const struct shape *shape = tensor_whole(tensor);
	size_t begin = tensor->offset > listing->begin ? tensor->offset : listing->begin;
	size_t end = numbers_min(tensor->offset + tensor->count, listing->end);

	if (begin >= end || (listing->saves && listing->parts->backend->layout.member &&
			     tensor->placement.kind != PLACEMENT_SPLIT))
		return false;
	*item = (struct selection_item){ .whole = shape_count(shape),
					 .ranges = placement_ranges(&tensor->placement, shape->dim,
								    shape->rank),
					 .skip = begin - tensor->offset,
					 .count = end - begin };
	return true;
}

/* Lists one array per tensor. x[0] belongs to the first listed parameter. */
static void list_tensors(struct listing *listing, const char *prefix, const float *x)
{
	size_t count;
	const struct tensor *tensors = model_tensors(listing->parts->backend->model, &count);
	struct selection_item item;

	if (listing->saves)
		checkpoint_arrays_add(&listing->whole, prefix,
				      backend_undivided(listing->parts->backend), NULL);
	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *name = xasprintf("%s%s", prefix, tensors[i].name);

		if (select_tensor(listing, &tensors[i], &item))
			add_item(listing, name, name,
				 x + (tensors[i].offset + item.skip - listing->begin), &item);
	}
}

static void list_slots(struct listing *listing)
{
	const struct backend *backend = listing->parts->backend;
	size_t slots = backend_slots(backend);

	for (size_t i = 0; i < slots; i++) {
		const char *name;
		const float *slot = backend->ops->slot(backend, i, &name);
		SCOPED_FREE char *prefix = xasprintf("%s.", name);

		list_tensors(listing, prefix, slot);
	}
}

static void list_replica(struct listing *listing)
{
	if (listing->parts->replicated)
		return;
	list_tensors(listing, "weight.", listing->parts->backend->weight);
	list_slots(listing);
}

static size_t whole_offset(const struct checkpoint_parts *parts, const struct tensor *tensor)
{
	size_t count, offset = 0;
	const struct tensor *tensors = model_tensors(backend_undivided(parts->backend), &count);

	for (size_t i = 0; i < count && strcmp(tensors[i].name, tensor->name) != 0; i++)
		offset += tensors[i].count;
	return offset;
}

/* Lists a flat array that consists of `blocks` blocks with one value per parameter. */
static void list_blocks(struct listing *listing, const char *name, const float *x, size_t blocks)
{
	const struct model *model = listing->parts->backend->model;
	size_t count, whole = model_count(backend_undivided(listing->parts->backend));
	const struct tensor *tensors = model_tensors(model, &count);
	struct selection_item item;

	if (listing->saves)
		checkpoint_arrays_flat(&listing->whole, "", name, NULL, blocks * whole);
	for (size_t block = 0; block < blocks; block++)
		for (size_t i = 0; i < count; i++) {
			if (!select_tensor(listing, &tensors[i], &item))
				continue;
			item.whole = blocks * whole;
			item.ranges.first +=
				block * whole + whole_offset(listing->parts, &tensors[i]);
			add_item(listing, name, name,
				 x + block * model_count(model) + tensors[i].offset, &item);
		}
}

/* Lists a flat array that is stored as it is: as NAME@PART, or as NAME if `part` is NULL. If x is
 * NULL, another rank has it. */
static void list_intact(struct listing *listing, const char *name, const char *part, const float *x,
			size_t count)
{
	struct selection_item item = { .whole = count,
				       .ranges = { .length = count, .stride = count, .count = 1 },
				       .count = count };
	SCOPED_FREE char *stored = xasprintf("%s%s%s", name, part ? "@" : "", part ? part : "");

	if (listing->saves)
		checkpoint_arrays_flat(&listing->whole, "", stored, NULL, count);
	if (x && count)
		add_item(listing, name, stored, x, &item);
}

/* Lists the optimizer state of one member as SLOT@PART. Strategies that correct gradients make it
 * deviate like their own arrays. */
static void list_member_slots(struct listing *listing, const char *part, size_t count, bool own)
{
	const struct backend *backend = listing->parts->backend;

	for (size_t i = 0; i < backend_slots(backend) && !listing->parts->replicated; i++) {
		const char *name;
		const float *slot = backend->ops->slot(backend, i, &name);
		SCOPED_FREE char *stored = xasprintf("%s@%s", name, part);

		list_intact(listing, stored, NULL, own ? slot : NULL, count);
	}
}

/* Returns true if the array refers to the rank's tensors, buckets or fragments, even if it happens
 * to be equal on all ranks. "pending" has a flag for each fragment, and one more. */
static bool is_positional(const struct checkpoint_parts *parts, const struct safetensor *array)
{
	return parts->backend->layout.whole &&
	       (strcmp(array->name, "compress") == 0 || strcmp(array->name, "factors") == 0 ||
		strcmp(array->name, "scaled_factors") == 0 ||
		(strcmp(array->name, "sync.pending") == 0 && array->count > 2));
}

static void name_part(char name[PART_NAME], const struct checkpoint_parts *parts)
{
	size_t count;
	const struct tensor *tensors = model_tensors(parts->backend->model, &count);
	const size_t *index = parts->position.index;
	SCOPED_BUF struct buf text = { 0 };
	char digest[DIGEST_HEX];

	buf_addf(&text, "%zu %zu", index[AXIS_STAGE], index[AXIS_TENSOR]);
	for (size_t i = 0; i < count; i++)
		buf_addf(&text, " %s %zu", tensors[i].name, tensors[i].count);
	digest_bytes(digest, text.data, text.length);
	memcpy(name, digest, PART_NAME - 1);
	name[PART_NAME - 1] = '\0';
}

static void summarise(struct summary *summary, const struct checkpoint_parts *parts,
		      const struct checkpoint_arrays *flats)
{
	const size_t *index = parts->position.index;

	summary->replica = index[AXIS_REPLICA];
	summary->leads = index[AXIS_STAGE] == 0 && index[AXIS_TENSOR] == 0;
	summary->deviates = parts->backend->layout.member && exchange_is_lossy(parts->exchange);
	summary->parameters = model_count(parts->backend->model);
	name_part(summary->part, parts);
	summary->count = flats->count;
	for (size_t i = 0; i < flats->count; i++) {
		const struct safetensor *array = &flats->entries[i];
		struct flat *flat = &summary->flats[i];

		snprintf(flat->name, sizeof(flat->name), "%s", array->name);
		flat->count = array->count;
		if ((array->count <= COMPARED_FLOATS || !parts->backend->layout.whole) &&
		    !is_positional(parts, array))
			digest_bytes(flat->digest, array->x,
				     numbers_min(array->count, COMPARED_FLOATS) * sizeof(float));
	}
}

/* Sets all[parts->everyone->count]. */
static int gather(const struct checkpoint_parts *parts, const struct summary *own,
		  struct summary *all, struct error *err)
{
	size_t world = (size_t)parts->everyone->count;
	SCOPED_FREE size_t *starts = xcalloc(2 * world, sizeof(*starts));
	size_t *lengths = starts + world;
	SCOPED_FREE unsigned char *bytes = NULL;

	if (coll_allgather_bytes(parts->all, parts->everyone, own, sizeof(*own), &bytes, starts,
				 lengths, err) < 0)
		return -1;
	for (size_t i = 0; i < world; i++) {
		if (lengths[i] != sizeof(*own))
			return error_set(err,
					 "rank %zu is not saving a checkpoint (protocol error)", i);
		memcpy(&all[i], bytes + starts[i], sizeof(*own));
	}
	return 0;
}

static const struct flat *find_flat(const struct summary *summary, const char *name)
{
	for (size_t i = 0; i < summary->count; i++)
		if (strcmp(summary->flats[i].name, name) == 0)
			return &summary->flats[i];
	return NULL;
}

/* Returns the first rank of a replica that has the array. One must exist. */
static const struct summary *first_with(const struct summary *all, size_t replica, const char *name)
{
	while (all->replica != replica || !find_flat(all, name))
		all++;
	return all;
}

/* Returns the array's values per parameter, or 0 unless that is one integer on all ranks. */
static size_t count_blocks(const struct summary *all, size_t world, const char *name)
{
	size_t blocks = 0;

	for (size_t i = 0; i < world; i++) {
		const struct flat *flat = find_flat(&all[i], name);
		size_t count = flat ? flat->count : 0;

		if (!blocks && all[i].parameters)
			blocks = count < all[i].parameters ? 1 : count / all[i].parameters;
		if (count != blocks * all[i].parameters)
			return 0;
	}
	return blocks;
}

/* Returns true if the array is equal within each replica, so that all store it in the same way. */
static bool is_common(const struct summary *all, size_t world, const char *name)
{
	for (size_t i = 0; i < world; i++) {
		const struct flat *flat = find_flat(&all[i], name), *first;

		if (!flat)
			continue;
		first = find_flat(first_with(all, all[i].replica, name), name);
		if (!flat->digest[0] || strcmp(flat->digest, first->digest) != 0)
			return false;
	}
	return true;
}

/* Lists the flat arrays of all ranks of this rank's replica. */
static void list_flats(struct listing *listing, const struct summary *all,
		       const struct checkpoint_arrays *flats)
{
	size_t world = (size_t)listing->parts->everyone->count;
	const struct summary *own = &all[listing->parts->everyone->index];

	for (const struct summary *rank = all; rank < all + world; rank++)
		for (size_t i = 0; i < rank->count && rank->replica == own->replica; i++) {
			const struct flat *flat = &rank->flats[i],
					  *mine = find_flat(own, flat->name);
			const float *x = mine ? flats->entries[mine - own->flats].x : NULL;
			size_t blocks = count_blocks(all, world, flat->name);
			bool first = first_with(all, own->replica, flat->name) == rank;

			if (blocks && first)
				list_blocks(listing, flat->name, x, blocks);
			else if (blocks ? rank->deviates : !is_common(all, world, flat->name))
				list_intact(listing, flat->name, rank->part, rank == own ? x : NULL,
					    flat->count);
			else if (first)
				list_intact(listing, flat->name, NULL, rank == own ? x : NULL,
					    flat->count);
		}
}

/* Gives the listed ranges to the sender, and releases the listing. `head` is the header's length,
 * if another rank determines it. */
static void add_file(struct checkpoint_sender *sender, const char *name, struct listing *listing,
		     const struct json *schema, size_t head, bool leads)
{
	struct checkpoint_file file = { .name = xstrdup(name), .arrays = listing->own };
	const struct selection *selection = &file.arrays.selection;
	size_t data = safetensors_header(&file.head, listing->whole.entries, listing->whole.count,
					 schema);

	head = head ? head : file.head.length;
	file.size = head + data;
	for (size_t i = 0; i < selection->count; i++) {
		struct selection_item *item = &selection->items[i];
		const struct safetensor *array = listing->whole.entries;

		item->ranges.first += head / sizeof(float); /* headers are padded */
		for (; strcmp(array->name, item->name) != 0; array++)
			item->ranges.first += array->count;
	}
	if (!leads)
		buf_release(&file.head);
	checkpoint_sender_add(sender, &file);
	checkpoint_arrays_release(&listing->whole);
}

/* Replica 0 sends these files. If the optimizer is sharded, each replica sends its slice. */
static void add_shared(const struct checkpoint_parts *parts, const float *mean,
		       const struct summary *all, struct checkpoint_sender *sender)
{
	const struct summary *own = &all[parts->everyone->index], *leader = all;
	struct listing model = listing_of(parts, true, true), slots = model;

	if (own->replica != 0 && !parts->backend->layout.sharded)
		return;
	while (leader->replica != 0 || !leader->leads)
		leader++;
	list_tensors(&model, "", mean + model.begin);
	add_file(sender, CHECKPOINT_MODEL, &model, parts->backend->report.schema,
		 leader->model_head, own == leader);
	list_slots(&slots);
	add_file(sender, CHECKPOINT_OPTIMIZER, &slots, NULL, 0, own == leader);
}

static size_t measure_model_head(const struct checkpoint_parts *parts)
{
	SCOPED(checkpoint_arrays_release) struct checkpoint_arrays model = { 0 };
	SCOPED_BUF struct buf head = { 0 };

	checkpoint_arrays_add(&model, "", backend_undivided(parts->backend), NULL);
	safetensors_header(&head, model.entries, model.count, parts->backend->report.schema);
	return head.length;
}

int checkpoint_layout_save(const struct checkpoint_parts *parts, const float *mean,
			   struct checkpoint_sender *sender, struct error *err)
{
	size_t world = (size_t)parts->everyone->count;
	SCOPED_FREE struct summary *all = xcalloc(world + 1, sizeof(*all));
	struct summary *own = &all[world];
	struct listing listing = listing_of(parts, true, false);
	SCOPED(checkpoint_arrays_release) struct checkpoint_arrays flats = { 0 };
	char name[64];

	checkpoint_arrays_flats(&flats, parts);
	summarise(own, parts, &flats);
	own->model_head = measure_model_head(parts);
	if (gather(parts, own, all, err) < 0)
		return -1;
	add_shared(parts, mean, all, sender);
	list_flats(&listing, all, &flats);
	list_replica(&listing);
	for (size_t i = 0; i < world; i++)
		if (all[i].deviates && all[i].replica == own->replica)
			list_member_slots(&listing, all[i].part, all[i].parameters,
					  i == (size_t)parts->everyone->index);
	snprintf(name, sizeof(name), "rank-%zu.safetensors", own->replica);
	if (listing.whole.count)
		add_file(sender, name, &listing, NULL, 0, own->leads);
	return 0;
}

void checkpoint_layout_model(struct checkpoint_arrays *out, const struct checkpoint_parts *parts)
{
	struct listing listing = listing_of(parts, false, false);

	list_tensors(&listing, "", parts->backend->weight);
	*out = listing.own;
}

void checkpoint_layout_slots(struct checkpoint_arrays *out, const struct checkpoint_parts *parts)
{
	struct listing listing = listing_of(parts, false, true);

	list_slots(&listing);
	*out = listing.own;
}

static void list_forms(struct listing *listing,
		       void list(struct checkpoint_arrays *, const struct checkpoint_parts *))
{
	const struct checkpoint_parts *parts = listing->parts;
	size_t parameters = checkpoint_is_divided(parts) ? model_count(parts->backend->model) : 0;
	bool has_all = parameters == model_count(backend_undivided(parts->backend));
	SCOPED(checkpoint_arrays_release) struct checkpoint_arrays flats = { 0 };
	char part[PART_NAME];

	name_part(part, parts);
	list(&flats, parts);
	for (const struct safetensor *flat = flats.entries;
	     flat && flat < flats.entries + flats.count; flat++) {
		size_t blocks =
			parameters && flat->count % parameters == 0 ? flat->count / parameters : 0;

		if (blocks)
			list_blocks(listing, flat->name, flat->x, blocks);
		if (!(blocks && has_all) && !is_positional(parts, flat))
			list_intact(listing, flat->name, NULL, flat->x, flat->count);
		list_intact(listing, flat->name, part, flat->x, flat->count);
	}
}

void checkpoint_layout_shared(struct checkpoint_arrays *out, const struct checkpoint_parts *parts)
{
	struct listing listing = listing_of(parts, false, false);

	list_forms(&listing, checkpoint_arrays_shared);
	*out = listing.own;
}

void checkpoint_layout_own(struct checkpoint_arrays *out, const struct checkpoint_parts *parts)
{
	struct listing listing = listing_of(parts, false, false);
	char part[PART_NAME];

	name_part(part, parts);
	list_forms(&listing, checkpoint_arrays_flats);
	list_replica(&listing);
	if (parts->backend->layout.member)
		list_member_slots(&listing, part, model_count(parts->backend->model), true);
	*out = listing.own;
}

bool checkpoint_layout_differs(const struct checkpoint_parts *parts, const struct safetensors *file,
			       const char *name)
{
	size_t length = strlen(name);

	for (size_t i = 0; i < file->count; i++) {
		const char *stored = file->entries[i].name;

		if (strncmp(stored, name, length) == 0 &&
		    (stored[length] == '@' ||
		     (!stored[length] && is_positional(parts, &file->entries[i]))))
			return true;
	}
	return false;
}
