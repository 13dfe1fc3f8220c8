/* State and step of an optimizer: slots, learning-rate schedule, gradient clipping. */
#include "runtime/optim/optim.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "runtime/device/cpu.h"
#include "runtime/device/denormal.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_mirror.h"
#include "runtime/model/model.h"
#include "runtime/optim/optim_update.h"

/* Elements that one thread updates at a time: gradient, weights and slots fit the L2 cache. */
enum { PIECE = 8192 };

struct piece {
	size_t offset, count;
	size_t first;		     /* first piece of the same tensor */
	double decays;		     /* as in struct optim_update */
	const struct tensor *matrix; /* its tensor, if `update_matrix` updates it; else NULL */
	bool split;		     /* other ranks have the rest of its tensor */
	double squares, sums[OPTIM_SUMS];
};

struct optim {
	struct optim_env env;
	const struct optimizer *optimizer;
	const struct lr_schedule *schedule;
	size_t first, count;	  /* the parameters that it updates */
	float *slot[OPTIM_SLOTS]; /* [count], owned; NULL: not used */
	float *scratch;		  /* for `update_matrix` on the CPU; owned */
	struct piece *pieces;	  /* pieces of all trainable tensors; owned */
	size_t piece_count;
	struct optim_gpu *resident; /* owned; NULL: the CPU */
	float scale;		    /* see optim_scale */
	double lr_factor;	    /* see optim_scale_lr */
	struct optim_peers peers;   /* zeroed: this rank has the whole model */
};

/* A pass over all pieces. */
struct pass {
	struct optim *optim;
	optim_pass *call; /* NULL: no update */
	bool squares;	  /* also sums the squares of the gradient */
	struct optim_update update;
};

static const char *const decay_names[] = { "all", "matrices", NULL };

const struct opt optim_options[] = {
	{ "decay", OPT_CHOICE, offsetof(struct optim_params, decayed), "all",
	  "tensors that weight decay applies to: all, or only those with two or more dimensions",
	  .choices = decay_names },
	{ 0 }
};

const struct opt schedule_options[] = { { "warmup", OPT_COUNT,
					  offsetof(struct schedule_params, warmup), "0",
					  "steps of linear learning rate warmup" },
					{ 0 } };

enum { ALL_SUMS = OPTIM_SUMS + 1 }; /* those of `measure`, and the squares of the gradient */

struct optim_gpu {
	struct gpu *gpu;
	struct gpu_mirror slot[OPTIM_SLOTS]; /* zeroed: not used */
	float *scratch;
	size_t pieces;
	double *sums;	/* [pieces][ALL_SUMS][SUM_BLOCKS], followed by their totals */
	double *totals; /* [pieces][ALL_SUMS] on the host */
};

static void optim_gpu_free(struct optim_gpu *resident)
{
	if (!resident)
		return;
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		gpu_free(resident->gpu, resident->slot[i].device);
	gpu_free(resident->gpu, resident->scratch);
	gpu_free(resident->gpu, resident->sums);
	gpu_host_free(resident->gpu, resident->totals);
	free(resident);
}

/* Allocates the slots, [count] each, on the GPU; NULL slots are skipped. */
static int optim_gpu_move(struct optim_gpu *resident, float *const *slot, size_t count,
			  size_t pieces, struct error *err)
{
	size_t totals = pieces * ALL_SUMS * sizeof(double), bytes = totals * (SUM_BLOCKS + 1);

	resident->pieces = pieces;
	for (size_t i = 0; i < OPTIM_SLOTS; i++) {
		struct gpu_mirror *mirror = &resident->slot[i];

		if (!slot[i])
			continue;
		*mirror = (struct gpu_mirror){
			.gpu = resident->gpu, .host = slot[i], .count = count, .end = count
		};
		if (gpu_alloc(mirror->gpu, (void **)&mirror->device, count * sizeof(float), err) <
		    0)
			return -1;
	}
	if (gpu_alloc(resident->gpu, (void **)&resident->sums, bytes, err) < 0)
		return -1;
	resident->totals = gpu_host_alloc(resident->gpu, totals);
	gpu_clear(resident->gpu, resident->sums, bytes);
	gpu_wait(resident->gpu, GPU_COMPUTE);
	return gpu_check(resident->gpu, err);
}

/* First of a sum's parts, one for each block. */
static size_t place_of_sum(size_t piece, size_t sum)
{
	return (piece * ALL_SUMS + sum) * SUM_BLOCKS;
}

/* Waits for the sums of all slices. */
static void optim_gpu_wait(struct optim_gpu *resident)
{
	struct totals_call call = { .sums = resident->sums,
				    .totals = resident->sums + place_of_sum(resident->pieces, 0),
				    .count = resident->pieces * ALL_SUMS };

	gpu_launch_each(resident->gpu, GPU_totals, call.count, &call);
	gpu_down(resident->gpu, GPU_COMPUTE, resident->totals, call.totals,
		 call.count * sizeof(double));
	gpu_wait(resident->gpu, GPU_COMPUTE);
}

static double decays_of(const struct optim *optim, const struct tensor *tensor)
{
	return optim->env.params->decayed == OPTIM_DECAY_ALL || tensor->shape.rank >= 2 ? 1 : 0;
}

static bool is_matrix(const struct optimizer *optimizer, const struct tensor *tensor)
{
	return optimizer->update_matrix && tensor->hidden;
}

/* Cuts `count` elements, from the start of `tensor`, into pieces. */
static void optim_cut(struct optim *optim, const struct tensor *tensor, size_t count)
{
	const struct tensor *matrix = is_matrix(optim->optimizer, tensor) ? tensor : NULL;
	size_t first = optim->piece_count, offset = tensor->offset, length;

	for (; count > 0; offset += length, count -= length) {
		length = count < PIECE || optim->resident ? count : PIECE;
		optim->pieces = xgrow(optim->pieces, optim->piece_count, sizeof(*optim->pieces));
		optim->pieces[optim->piece_count++] =
			(struct piece){ .offset = offset,
					.count = length,
					.first = first,
					.decays = decays_of(optim, tensor),
					.matrix = matrix,
					.split = tensor->placement.kind == PLACEMENT_SPLIT };
	}
}

/* Contiguous tensors are merged unless the optimizer distinguishes them. */
static bool belongs(const struct optim *optim, const struct tensor *first, size_t count,
		    const struct tensor *next)
{
	return !optim->optimizer->measure && next->rate == 0 &&
	       !is_matrix(optim->optimizer, first) && !is_matrix(optim->optimizer, next) &&
	       next->offset == first->offset + count &&
	       next->placement.kind == first->placement.kind &&
	       decays_of(optim, next) == decays_of(optim, first);
}

static void cut_all(struct optim *optim)
{
	const struct tensor *tensors = optim->env.tensors;

	for (size_t i = 0, end; i < optim->env.tensor_count; i = end) {
		size_t count = tensors[i].count;

		end = i + 1;
		if (tensors[i].rate != 0)
			continue;
		for (; end < optim->env.tensor_count &&
		       belongs(optim, &tensors[i], count, &tensors[end]);
		     end++)
			count += tensors[end].count;
		optim_cut(optim, &tensors[i], count);
	}
}

size_t optim_scratch(const struct optimizer *optimizer, const struct tensor *tensors, size_t count)
{
	size_t most = 0;

	for (size_t i = 0; i < count; i++) {
		size_t rows = tensors[i].shape.dim[0], floats = 0;

		if (is_matrix(optimizer, &tensors[i]))
			floats = optimizer->scratch(rows, tensors[i].count / rows);
		most = floats > most ? floats : most;
	}
	return most;
}

static size_t scratch_bytes(const struct optim *optim)
{
	return optim_scratch(optim->optimizer, optim->env.tensors, optim->env.tensor_count) *
	       sizeof(float);
}

struct optim *optim_new(const struct optim_env *env)
{
	struct optim *optim = xcalloc(1, sizeof(*optim));
	size_t count = 0;

	optim->env = *env;
	optim->scale = 1;
	optim->lr_factor = 1;
	optim->optimizer = PART_AS(env->optimizer, struct optimizer);
	optim->schedule = PART_AS(env->schedule, struct lr_schedule);
	for (size_t i = 0; i < env->tensor_count; i++)
		count = env->tensors[i].offset + env->tensors[i].count;
	optim->first = slice_start(count, env->shards ? env->shards : 1, env->shard, &optim->count);
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		if (optim->optimizer->slot_names[i])
			optim->slot[i] = xaligned(optim->count * sizeof(float));
	if (scratch_bytes(optim) > 0)
		optim->scratch = xaligned(scratch_bytes(optim));
	cut_all(optim);
	return optim;
}

void optim_set_peers(struct optim *optim, const struct optim_peers *peers)
{
	optim->peers = *peers;
}

int optim_move(struct optim *optim, struct gpu *gpu, struct error *err)
{
	if (!gpu == !optim->resident || optim->env.tensor_count == 0)
		return 0;
	optim_borrow(optim, optim->first, optim->count, false);
	optim_gpu_free(optim->resident);
	optim->resident = gpu ? xcalloc(1, sizeof(*optim->resident)) : NULL;
	free(optim->pieces);
	optim->pieces = NULL;
	optim->piece_count = 0;
	cut_all(optim);
	if (!gpu)
		return 0;
	optim->resident->gpu = gpu;
	if (optim->scratch &&
	    gpu_alloc(gpu, (void **)&optim->resident->scratch, scratch_bytes(optim), err) < 0)
		return -1;
	return optim_gpu_move(optim->resident, optim->slot, optim->count, optim->piece_count, err);
}

/* Returns the start of a range's overlap with the shard, and reduces *count to its length. */
static size_t clip_to_shard(const struct optim *optim, size_t offset, size_t *count)
{
	size_t end = optim->first + optim->count, stop = numbers_min(offset + *count, end);
	size_t start = offset < optim->first ? optim->first : numbers_min(offset, end);

	*count = stop > start ? stop - start : 0;
	return start;
}

void optim_borrow(struct optim *optim, size_t offset, size_t count, bool writes)
{
	offset = clip_to_shard(optim, offset, &count);
	for (size_t i = 0; optim->resident && i < OPTIM_SLOTS; i++)
		if (optim->resident->slot[i].host)
			gpu_mirror_borrow(&optim->resident->slot[i], offset - optim->first, count,
					  writes);
}

void optim_scale(struct optim *optim, float scale)
{
	optim->scale = scale;
}

void optim_scale_lr(struct optim *optim, double factor)
{
	optim->lr_factor = factor;
}

double optim_lr(const struct optim *optim, size_t step)
{
	const struct optim_env *env = &optim->env;
	double base = optim->lr_factor * *(const double *)env->optimizer->params;
	size_t warmup = env->schedule_params->warmup;

	if (step < warmup)
		return base * (double)(step + 1) / (double)warmup;
	return base *
	       optim->schedule->factor(env->schedule->params, step - warmup, env->steps - warmup);
}

/* Returns the update of a piece's part in the shard, without its sums. */
static struct optim_update update_of(const struct pass *pass, const struct piece *piece)
{
	struct optim_update update = pass->update;
	const struct optim *optim = pass->optim;
	const struct optim_gpu *resident = optim->resident;
	size_t offset;

	update.decays = piece->decays;
	update.count = piece->count;
	offset = clip_to_shard(optim, piece->offset, &update.count);
	update.weight += offset;
	update.grad += offset;
	for (size_t i = 0; i < OPTIM_SLOTS; i++) {
		float *slot = resident ? resident->slot[i].device : optim->slot[i];

		update.slot[i] = slot ? slot + (offset - optim->first) : NULL;
	}
	if (resident) {
		update.gpu = resident->gpu;
		update.device_sums =
			resident->sums + place_of_sum((size_t)(piece - optim->pieces), 0);
	}
	return update;
}

static void pass_piece(void *arg, size_t chunk, size_t member)
{
	const struct pass *pass = arg;
	struct optim *optim = pass->optim;
	struct piece *piece = &optim->pieces[chunk];
	struct optim_update update = update_of(pass, piece);
	unsigned before = denormal_flush();

	(void)member;
	update.sums = pass->call == optim->optimizer->measure ? piece->sums
							      : optim->pieces[piece->first].sums;
	if (pass->call && update.count && !piece->matrix)
		pass->call(optim->env.optimizer->params, &update);
	if (pass->squares) /* the update has brought the gradient into the cache */
		piece->squares =
			kernels()->sum_squares(pass->update.grad + piece->offset, piece->count);
	denormal_restore(before);
}

/* Runs all pieces on a GPU, where they are not split for threads. */
static void pass_all_gpu(const struct pass *pass)
{
	struct optim *optim = pass->optim;
	bool measures = pass->call && pass->call == optim->optimizer->measure;

	for (size_t i = 0; i < optim->piece_count; i++) {
		struct piece *piece = &optim->pieces[i];
		struct optim_update update = update_of(pass, piece);

		update.sums = piece->sums;
		if (pass->squares)
			gpu_launch(update.gpu, GPU_squares,
				   (uint32_t[]){ sum_blocks(piece->count), 1, 1 }, SUM_THREADS,
				   &(struct squares_call){ .x = pass->update.grad + piece->offset,
							   .sums = update.device_sums +
								   OPTIM_SUMS * SUM_BLOCKS,
							   .count = piece->count });
		if (pass->call && update.count && !piece->matrix)
			pass->call(optim->env.optimizer->params, &update);
	}
	if (!pass->squares && !measures)
		return;
	optim_gpu_wait(optim->resident);
	for (size_t i = 0; i < optim->piece_count; i++) {
		struct piece *piece = &optim->pieces[i];

		if (pass->squares)
			piece->squares = optim->resident->totals[i * ALL_SUMS + OPTIM_SUMS];
		for (size_t j = 0; j < OPTIM_SUMS && measures; j++)
			piece->sums[j] = optim->resident->totals[i * ALL_SUMS + j];
	}
}

static void pass_all(struct pass *pass, optim_pass *call)
{
	pass->call = call;
	if (pass->optim->resident)
		pass_all_gpu(pass);
	else
		thread_pool_run(pass->optim->env.pool, pass->optim->piece_count, pass_piece, pass);
	pass->squares = false;
}

static bool sum_norm(const struct optim *optim, double *norm)
{
	const struct optim_peers *peers = &optim->peers;
	double sum = 0;

	for (size_t i = 0; i < optim->piece_count; i++)
		if (optim->pieces[i].split || !peers->duplicates)
			sum += optim->pieces[i].squares;
	if (peers->sum && !peers->sum(peers->arg, OPTIM_SPAN_MODEL, &sum, 1))
		return false;
	*norm = sqrt(sum) * (double)optim->scale;
	return true;
}

/* Adds the sums of the other ranks' slices to the first piece of each tensor that a span splits. */
static bool sum_split_tensors(struct optim *optim, enum optim_span span)
{
	bool all = span == OPTIM_SPAN_SHARDS;
	struct piece *pieces = optim->pieces;
	double(*sums)[OPTIM_SUMS] = xcalloc(optim->env.tensor_count, sizeof(*sums));
	size_t count = 0;
	bool summed;

	for (size_t i = 0; i < optim->piece_count; i++)
		if ((all || pieces[i].split) && pieces[i].first == i)
			memcpy(sums[count++], pieces[i].sums, sizeof(*sums));
	summed = count == 0 ||
		 optim->peers.sum(optim->peers.arg, span, (double *)sums, count * OPTIM_SUMS);
	for (size_t i = 0, next = 0; i < optim->piece_count; i++)
		if ((all || pieces[i].split) && pieces[i].first == i)
			memcpy(pieces[i].sums, sums[next++], sizeof(*sums));
	free(sums);
	return summed;
}

/* PyTorch's clip_grad_norm_, with its 1e-6. */
static float clip(double most, double norm)
{
	double factor = most / (norm + 1e-6);

	return factor < 1 ? (float)factor : 1;
}

/* Collects each tensor's sums in its first piece. */
static bool optim_measure(struct pass *pass)
{
	struct piece *pieces = pass->optim->pieces;
	size_t count = pass->optim->piece_count;

	for (size_t i = 0; i < count; i++)
		for (size_t j = 0; j < OPTIM_SUMS; j++)
			pieces[i].sums[j] = 0;
	pass_all(pass, pass->optim->optimizer->measure);
	for (size_t i = 0; i < count; i++)
		for (size_t j = 0; j < OPTIM_SUMS && pieces[i].first != i; j++)
			pieces[pieces[i].first].sums[j] += pieces[i].sums[j];
	return !pass->optim->peers.sum || ((pass->optim->env.shards <= 1 ||
					    sum_split_tensors(pass->optim, OPTIM_SPAN_SHARDS)) &&
					   sum_split_tensors(pass->optim, OPTIM_SPAN_TENSOR));
}

static void update_matrices(const struct pass *pass)
{
	const struct optim *optim = pass->optim;

	for (size_t i = 0; i < optim->piece_count; i++) {
		const struct piece *piece = &optim->pieces[i];
		struct optim_update update;

		if (!piece->matrix || piece->first != i)
			continue;
		update = update_of(pass, piece);
		update.count = piece->matrix->count;
		update.rows = piece->matrix->shape.dim[0];
		update.scratch = optim->resident ? optim->resident->scratch : optim->scratch;
		update.pool = optim->env.pool;
		optim->optimizer->update_matrix(optim->env.optimizer->params, &update);
	}
}

static void follow_statistics(const struct optim *optim, float *weight, const float *grad)
{
	const struct optim_env *env = &optim->env;

	for (size_t i = 0; i < env->tensor_count; i++) {
		const struct tensor *tensor = &env->tensors[i];
		float rate = (float)tensor->rate * optim->scale;

		if (tensor->rate != 0 && optim->resident)
			gpu_launch_each(optim->resident->gpu, GPU_sgd, tensor->count,
					&(struct sgd_call){ .weight = weight + tensor->offset,
							    .grad = grad + tensor->offset,
							    .count = tensor->count,
							    .step = { .scale = 1, .lr = rate } });
		else if (tensor->rate != 0)
			cpu_axpy(weight + tensor->offset, -rate, grad + tensor->offset,
				 tensor->count);
	}
}

double optim_step(struct optim *optim, size_t step, float *weight, const float *grad)
{
	struct pass pass = { .optim = optim,
			     .squares = true,
			     .update = { .step = step,
					 .lr = optim_lr(optim, step),
					 .scale = optim->scale,
					 .weight = weight,
					 .grad = grad } };
	double norm = NAN;

	for (size_t i = 0; optim->resident && i < OPTIM_SLOTS; i++) {
		gpu_mirror_upload(&optim->resident->slot[i]);
		gpu_mirror_changed(&optim->resident->slot[i]);
	}
	if (optim->env.clip > 0) {
		pass_all(&pass, NULL);
		if (!sum_norm(optim, &norm))
			return NAN;
		pass.update.scale *= clip(optim->env.clip, norm);
	}
	if (optim->optimizer->measure && !optim_measure(&pass))
		return NAN;
	pass_all(&pass, optim->optimizer->update);
	update_matrices(&pass);
	follow_statistics(optim, weight, grad);
	return optim->env.clip > 0 || sum_norm(optim, &norm) ? norm : NAN;
}

float *optim_slot(struct optim *optim, size_t i, const char **name)
{
	if (i >= OPTIM_SLOTS || !optim->slot[i])
		return NULL;
	*name = optim->optimizer->slot_names[i];
	return optim->slot[i];
}

void optim_free(struct optim *optim)
{
	if (!optim)
		return;
	optim_gpu_free(optim->resident);
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		free(optim->slot[i]);
	free(optim->scratch);
	free(optim->pieces);
	free(optim);
}
