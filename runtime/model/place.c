/*
 * Lifetimes of the arrays between layers, and their memory. Node i of n runs forward at moment i,
 * the loss at n; then each segment from the last to the first: its nodes forward, if they are
 * computed again, and backward. An output lives until its last reader has run; a gradient (the
 * derivative of the loss by an output) from the backward pass of the last node that reads that
 * output to that of its own node.
 */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "runtime/model/arena.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/gpu_model.h"
#include "runtime/model/node.h"
#include "runtime/model/stage.h"

enum array {
	OUT,
	OUT_AGAIN,
	GRADIENT,
	SCRATCH,
	SCRATCH_AGAIN,
	KEPT,
	KEPT_AGAIN,
	ROOM,
	ROOM_AGAIN,
	ROOM_BACK,
	PART_GRAD,
	ADDEND_1,
	ADDEND_2,
	PARTS
};

/* Moments of a segment: twice its nodes. */
static size_t again_at(const struct model *model, size_t i)
{
	const struct node *node = &model->nodes[i];

	return model->node_count + 1 + 2 * (model->node_count - 1 - node->end) + i - node->begin;
}

static size_t backward_at(const struct model *model, size_t i)
{
	const struct node *node = &model->nodes[i];

	return again_at(model, node->end) + 1 + node->end - i;
}

static size_t later(size_t a, size_t b)
{
	return a > b ? a : b;
}

/* Lifetime of a node's output and gradient, and the owners of their arrays. */
struct life {
	size_t out_ends;       /* moment of the output's last reader */
	size_t again_ends;     /* the same where it is computed again */
	size_t last_reader;    /* the node itself without readers */
	size_t out_owner;      /* the node, or the one whose output it overwrites */
	size_t gradient_owner; /* the node, or its only reader, which overwrites the gradient */
};

/* True if node i may overwrite the gradient of its output with that of its first input. It must be
 * the input's only reader or, on a GPU, the last one, to whose gradient the others add. */
static bool may_be_in_place(const struct model *model, size_t i)
{
	const struct node *node = &model->nodes[i], *feeder;

	if (!node->layer->in_place || node->from[0] == FROM_BATCH)
		return false;
	feeder = &model->nodes[node->from[0]];
	if (feeder->out_bf16 != node->out_bf16)
		return false;
	for (size_t j = i + 1; j < model->node_count && feeder->readers > 1; j++)
		for (size_t k = 0; k < model->nodes[j].fed_by; k++)
			if (model->nodes[j].from[k] == node->from[0])
				return false;
	return feeder->readers == 1 || node->on_gpu;
}

/* The output of a segment that is computed again has an array of its own. */
static bool keeps_output(const struct model *model, size_t i)
{
	return model->nodes[i].again && !node_drops_output(model, i);
}

static void choose_in_place(struct model *model)
{
	for (size_t i = 0; i < model->node_count; i++) {
		struct node *node = &model->nodes[i];

		node->gradient_in_place = may_be_in_place(model, i);
		node->in_place =
			node->gradient_in_place && model->nodes[node->from[0]].readers == 1 &&
			(model->env.forward_only ||
			 (!node->layer->reads_in && !node_reads_out(&model->nodes[node->from[0]]) &&
			  !keeps_output(model, i) && !keeps_output(model, (size_t)node->from[0])));
	}
}

/* Extends the lifetime of the output of node i to a moment of the passes after the loss. */
static void live_back(const struct model *model, size_t i, size_t moment, struct life *life)
{
	size_t *ends = node_drops_output(model, i) ? &life->again_ends : &life->out_ends;

	if (!model->env.forward_only)
		*ends = later(*ends, moment);
}

static void read_by(const struct model *model, size_t i, struct life *lives)
{
	const struct node *reader = &model->nodes[i];

	for (size_t k = 0; k < reader->fed_by; k++) {
		size_t from = (size_t)reader->from[k];

		if (reader->from[k] == FROM_BATCH)
			continue;
		lives[from].last_reader = i;
		lives[from].out_ends = later(lives[from].out_ends, i);
		if (reader->again)
			live_back(model, from, again_at(model, i), &lives[from]);
		if (reader->layer->reads_in && !reader->constant)
			live_back(model, from, backward_at(model, i), &lives[from]);
	}
}

/* True if the loss's derivative overwrites the output of node i, the last one, as nothing else
 * reads that: with a large vocabulary it is a model's largest array. */
static bool loss_overwrites(const struct model *model, size_t i)
{
	const struct node *node = &model->nodes[i];

	return i + 1 == model->node_count && !model->env.forward_only && !node->gradient_in_place &&
	       !node_reads_out(node) && !node->gradient_bf16 && model->env.part.stage == 0;
}

static struct life *live_all(const struct model *model)
{
	size_t count = model->node_count;
	struct life *lives = xcalloc(count, sizeof(*lives));

	for (size_t i = 0; i < count; i++) {
		const struct node *node = &model->nodes[i];

		lives[i] = (struct life){
			.out_ends = i, .last_reader = i, .out_owner = i, .gradient_owner = i
		};
		if (node->again)
			live_back(model, i, again_at(model, i), &lives[i]);
		if (node_reads_out(node) && !node->constant)
			live_back(model, i, backward_at(model, i), &lives[i]);
		if (node->in_place)
			lives[i].out_owner = lives[node->from[0]].out_owner;
		if (node->fused)
			lives[i].out_owner = i - 1;
		read_by(model, i, lives);
	}
	for (size_t i = count; i-- > 0;)
		if (model->nodes[i].gradient_in_place)
			lives[model->nodes[i].from[0]].gradient_owner = lives[i].gradient_owner;
	lives[count - 1].out_ends = later(lives[count - 1].out_ends, count);
	if (loss_overwrites(model, count - 1))
		lives[count - 1].out_ends = backward_at(model, count - 1);
	return lives;
}

/* Extends the lifetime of `item` to include [begin, end]. */
static void live(struct arena_item *item, size_t bytes, size_t begin, size_t end)
{
	if (item->bytes == 0) {
		*item = (struct arena_item){ .bytes = bytes, .begin = begin, .end = end };
		return;
	}
	item->bytes = later(item->bytes, bytes);
	item->begin = begin < item->begin ? begin : item->begin;
	item->end = later(item->end, end);
}

/* The gradient of node i begins with the first backward pass that writes to it: the loss's, or
 * that of its last reader. */
static size_t gradient_begins(const struct model *model, const struct life *lives, size_t i)
{
	if (i + 1 == model->node_count)
		return model->node_count;
	if (model->nodes[i + 1].rounded_by_reader)
		return backward_at(model, i + 2);
	return backward_at(model, lives[i].last_reader);
}

/* The last reader of an output sets its gradient; the others add to it. */
static bool adds_to_gradient(const struct model *model, const struct life *lives, size_t i,
			     size_t input)
{
	int from = model->nodes[i].from[input];

	return node_needs_din(model, &model->nodes[i], input) && lives[from].last_reader != i;
}

static bool adds_din(const struct model *model, const struct life *lives, size_t i)
{
	const struct gpu_layer *layer = model->nodes[i].on_gpu;

	return layer && layer->adds_din && adds_to_gradient(model, lives, i, 0);
}

static bool needs_addend(const struct model *model, const struct life *lives, size_t i,
			 size_t input)
{
	return adds_to_gradient(model, lives, i, input) &&
	       !(input == 0 && adds_din(model, lives, i));
}

static size_t batch_bytes(const struct model *model, const struct node *node, bool bf16)
{
	return model->env.max_batch * node_stored(node) * gpu_element_bytes(bf16);
}

/* Adding within the layer saves a pass over its gradients, but rounds differently. Like the fused
 * head, it therefore does not apply to the models of earlier releases. */
static bool accumulates(const struct model *model, const struct node *node)
{
	if (node->layer->accumulates)
		return true;
	if (node->on_gpu)
		return node->on_gpu->accumulates;
	return node->layer->adds_grad && model_has_head(model_whole(model));
}

/* Size of the gradients of a later part of a batch, by all tensors that the node reads. */
static size_t part_grad_bytes(const struct model *model, const struct node *node)
{
	size_t count = 0;

	if (!model->env.in_parts || accumulates(model, node))
		return 0;
	for (size_t i = 0; i < node->plan.tensors; i++)
		if (!node->plan.tensor[i].frozen)
			count += node_tensor(model, node, i)->count;
	return count * sizeof(float);
}

static struct arena_item arena_item_at(size_t bytes, size_t begin, size_t end)
{
	return (struct arena_item){ .bytes = bytes, .begin = begin, .end = end };
}

/* True if the node's output is recomputed in another array. */
static bool has_second_output(const struct model *model, size_t i)
{
	return node_drops_output(model, node_adds_residual(model, i) ? i + 1 : i);
}

/* Arrays of the passes that compute outputs. */
static void plan_forward(const struct model *model, const struct life *life, size_t i,
			 struct arena_item (*items)[PARTS])
{
	const struct node *node = &model->nodes[i];
	const struct layer_plan *plan = &node->plan;
	size_t batch = model->env.max_batch, out_bytes = batch_bytes(model, node, node->out_bf16);
	size_t again = again_at(model, i), back = backward_at(model, i);
	size_t end = node->again || node->constant || model->env.forward_only ? i : back;

	live(&items[life->out_owner][OUT], out_bytes, i, life->out_ends);
	items[i][SCRATCH] = arena_item_at(batch * plan->scratch_bytes, i, end);
	if (model->env.extends)
		live(&items[i][SCRATCH], 0, 0, model->node_count);
	items[i][KEPT] = arena_item_at(plan->kept_bytes, i, end);
	items[i][ROOM] = arena_item_at(plan->temp_bytes, i, i);
	if (!node->again)
		return;
	if (has_second_output(model, i))
		live(&items[life->out_owner][OUT_AGAIN], out_bytes, again, life->again_ends);
	items[i][SCRATCH_AGAIN] = arena_item_at(batch * plan->scratch_bytes, again, back);
	items[i][KEPT_AGAIN] = arena_item_at(plan->kept_bytes, again, back);
	items[i][ROOM_AGAIN] = arena_item_at(plan->temp_bytes, again, again);
}

static void plan_backward(const struct model *model, const struct life *lives, size_t i,
			  struct arena_item (*items)[PARTS])
{
	const struct node *node = &model->nodes[i];
	size_t sample = model->env.max_batch * sizeof(float), back = backward_at(model, i);

	items[i][ROOM_BACK] = arena_item_at(node->plan.temp_bytes, back, back);
	items[i][PART_GRAD] = arena_item_at(part_grad_bytes(model, node), back, back);
	if (!loss_overwrites(model, i))
		live(&items[lives[i].gradient_owner][GRADIENT],
		     batch_bytes(model, node, node->gradient_bf16),
		     gradient_begins(model, lives, i), back);
	for (size_t k = 0; k < node->fed_by; k++)
		if (needs_addend(model, lives, i, k))
			items[i][ADDEND_1 + k] = arena_item_at(sample * node->inputs, back, back);
}

static float *floats_at(const struct model *model, const struct arena_item *item)
{
	return (float *)(void *)(model->arena + item->offset);
}

static void point_forward(struct model *model, const struct life *life, size_t i,
			  struct arena_item (*items)[PARTS])
{
	struct node *node = &model->nodes[i];
	unsigned char *arena = model->arena;
	int again = node->again ? 1 : 0;

	node->out = node->out_back = floats_at(model, &items[life->out_owner][OUT]);
	if (has_second_output(model, i))
		node->out_back = floats_at(model, &items[life->out_owner][OUT_AGAIN]);
	node->scratch[FORWARD] = arena + items[i][SCRATCH].offset;
	node->kept[FORWARD] = arena + items[i][KEPT].offset;
	node->scratch[AGAIN] = node->scratch[BACKWARD] = arena + items[i][SCRATCH + again].offset;
	node->kept[AGAIN] = node->kept[BACKWARD] = arena + items[i][KEPT + again].offset;
	for (int pass = FORWARD; pass < PASSES; pass++)
		node->temp[pass] = arena + items[i][ROOM + pass].offset;
}

static void point_backward(struct model *model, const struct life *lives, size_t i,
			   struct arena_item (*items)[PARTS])
{
	struct node *node = &model->nodes[i];

	node->adds_din = adds_din(model, lives, i);
	if (items[i][PART_GRAD].bytes)
		node->part_grad = floats_at(model, &items[i][PART_GRAD]);
	node->gradient = loss_overwrites(model, i)
				 ? node->out
				 : floats_at(model, &items[lives[i].gradient_owner][GRADIENT]);
	for (size_t k = 0; k < node->fed_by; k++)
		if (needs_addend(model, lives, i, k))
			node->addend[k] = floats_at(model, &items[i][ADDEND_1 + k]);
}

static size_t slot_count(const struct model *model)
{
	return later(model->env.part.in_flight, 1);
}

/* In a later stage, other micro-batches run between a forward pass and its backward pass. Arrays
 * that live that long go to a slot at the end of the arena; the others are shared. */
static void place_items(struct model *model, struct arena_item *items, size_t count)
{
	size_t *kept = xcalloc(count, sizeof(*kept)), loss = model->node_count, shared;

	for (size_t i = 0; i < count && model->env.part.stage > 0; i++)
		if (items[i].begin < loss && items[i].end > loss) {
			kept[i] = items[i].bytes;
			items[i].bytes = 0;
		}
	shared = arena_place(items, count);
	model->slot_bytes = 0;
	for (size_t i = 0; i < count; i++)
		if (kept[i]) {
			items[i].offset = shared + model->slot_bytes;
			model->slot_bytes += slice_round_up(kept[i], 64);
		}
	model->arena_bytes = shared + slot_count(model) * model->slot_bytes;
	free(kept);
}

/* Returns the address in `slot` that corresponds to one in the current slot. */
static void *in_slot(const struct model *model, void *pointer, size_t slot)
{
	size_t shared = model->arena_bytes - slot_count(model) * model->slot_bytes;
	size_t offset = (size_t)((unsigned char *)pointer - model->arena);

	if (offset < shared)
		return pointer;
	return model->arena + (offset - model->slot * model->slot_bytes + slot * model->slot_bytes);
}

void model_select_slot(struct model *model, size_t slot)
{
	assert(slot < slot_count(model));
	for (size_t i = 0; i < model->node_count; i++) {
		struct node *node = &model->nodes[i];

		node->out = in_slot(model, node->out, slot);
		node->out_back = in_slot(model, node->out_back, slot);
		for (int pass = FORWARD; pass < PASSES; pass++) {
			node->scratch[pass] = in_slot(model, node->scratch[pass], slot);
			node->kept[pass] = in_slot(model, node->kept[pass], slot);
		}
	}
	model->slot = slot;
}

/* Plans the arena for segments of `every` places, see model_divide. */
static struct life *plan_arena(struct model *model, size_t every, struct arena_item (*items)[PARTS])
{
	struct life *lives;

	model_divide(model, every);
	choose_in_place(model);
	lives = live_all(model);
	memset(items, 0, model->node_count * sizeof(*items));
	for (size_t i = 0; i < model->node_count; i++) {
		plan_forward(model, &lives[i], i, items);
		if (!model->env.forward_only)
			plan_backward(model, lives, i, items);
	}
	place_items(model, &items[0][0], model->node_count * PARTS);
	return lives;
}

/* The length of segments that needs least memory; SIZE_MAX: one segment, as nothing needs less. */
static size_t choose_every(struct model *model, struct arena_item (*items)[PARTS])
{
	size_t places = model_divide(model, SIZE_MAX), best = SIZE_MAX, least;

	if (model->env.recompute == MODEL_RECOMPUTE_NO || model->env.forward_only)
		return best;
	free(plan_arena(model, best, items));
	/* Recomputation repeats a layer's allreduces, so then all ranks must make the same choice.
	 */
	if (model->env.recompute == MODEL_RECOMPUTE_AUTO && model->env.gpu &&
	    model_sums(model) == 0 && model->env.part.members < 2 && gpu_model_fits(model))
		return best;
	least = model->arena_bytes;
	for (size_t every = 1; every <= places; every *= 2) {
		free(plan_arena(model, every, items));
		if (model->arena_bytes >= least)
			continue;
		least = model->arena_bytes;
		best = every;
	}
	return best;
}

int model_place(struct model *model, struct error *err)
{
	SCOPED_FREE struct arena_item(*items)[PARTS] = xcalloc(model->node_count, sizeof(*items));
	SCOPED_FREE struct life *lives = plan_arena(model, choose_every(model, items), items);

	if (model->env.plan_only)
		return 0;
	if (!model->env.gpu)
		model->arena = xaligned(model->arena_bytes);
	else if (gpu_model_new(model, err) < 0)
		return -1;
	for (size_t i = 0; i < model->node_count; i++) {
		point_forward(model, &lives[i], i, items);
		if (!model->env.forward_only)
			point_backward(model, lives, i, items);
	}
	return 0;
}
