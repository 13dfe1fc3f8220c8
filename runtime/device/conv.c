/* Convolutions: copies of the input, packing of the weights, and work of each thread. */
#include "runtime/device/conv.h"

#include <string.h>

#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "runtime/device/conv_view.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"

enum { LANES = CONV_LANES, PARTS = 8, LINE = 64, MOST_PASSES = CONV_MAX_STRIDE * CONV_MAX_STRIDE };

/* Allocates from a buffer; with `at` NULL, only counts bytes. */
struct temp {
	char *at;
	size_t bytes;
};

static void *conv_take(struct temp *temp, size_t bytes)
{
	void *taken = temp->at ? temp->at + temp->bytes : NULL;

	temp->bytes += slice_round_up(bytes, LINE);
	return taken;
}

/* Sums with common taps: the forward pass, or every stride-th pixel of din. */
struct pass {
	struct conv_view view;
	size_t taps, pixels, pixel_groups, copy_floats;
	size_t channels, blocks, block; /* output channels of each group, in blocks */
	size_t *tap_at, *group_at;
	float *weight, *bias; /* [groups][blocks * block ...] */
	size_t first_row, first_column;
};

static void conv_lay_out(struct conv_view *view)
{
	view->by_row = view->out_width % LANES == 0 && view->columns > 1;
	if (view->by_row) {
		view->copies_down = 1;
		view->copies_across = view->step < view->columns ? view->step : view->columns;
		view->row_step = 1;
		view->lines = (view->out_height - 1) * view->step + view->rows;
		view->pitch = view->out_width + (view->columns - 1) / view->step;
	} else {
		view->copies_down = view->step < view->rows ? view->step : view->rows;
		view->copies_across = view->columns;
		view->row_step = view->step;
		view->lines = view->out_height + (view->rows - 1) / view->step;
		view->pitch = view->out_width;
	}
}

static size_t tap_at(const struct conv_view *view, size_t channel, size_t row, size_t column)
{
	size_t down = view->by_row ? 0 : row % view->step;
	size_t across = view->by_row ? column % view->step : column;
	size_t line = view->by_row ? row : row / view->step;
	size_t at = view->by_row ? column / view->step : 0;
	size_t copy = (down * view->copies_across + across) * view->channels + channel;

	return (copy * view->lines + line) * view->pitch + at;
}

static size_t group_at(const struct conv_view *view, size_t group)
{
	size_t y = group * LANES / view->out_width, x = group * LANES % view->out_width;

	return view->by_row ? y * view->step * view->pitch + x : group * LANES;
}

static void plan_pass(struct pass *pass, size_t groups, size_t channels, struct temp *temp)
{
	struct conv_view *view = &pass->view;

	conv_lay_out(view);
	pass->taps = view->channels * view->rows * view->columns;
	pass->pixels = view->out_height * view->out_width;
	pass->pixel_groups = slice_pieces(pass->pixels, LANES);
	pass->copy_floats = view->copies_down * view->copies_across * view->channels * view->lines *
				    view->pitch +
			    LANES;
	pass->channels = channels;
	pass->blocks = slice_pieces(channels, CONV_BLOCK);
	pass->block = slice_pieces(channels, pass->blocks);
	pass->tap_at = conv_take(temp, pass->taps * sizeof(size_t));
	pass->group_at = conv_take(temp, pass->pixel_groups * sizeof(size_t));
	pass->weight =
		conv_take(temp, groups * pass->blocks * pass->block * pass->taps * sizeof(float));
	pass->bias = conv_take(temp, groups * pass->blocks * pass->block * sizeof(float));
	if (!temp->at)
		return;
	for (size_t c = 0, t = 0; c < view->channels; c++)
		for (size_t i = 0; i < view->rows; i++)
			for (size_t j = 0; j < view->columns; j++)
				pass->tap_at[t++] = tap_at(view, c, i, j);
	for (size_t g = 0; g < pass->pixel_groups; g++)
		pass->group_at[g] = group_at(view, g);
}

static void plan_forward(const struct conv *conv, struct pass *pass, struct temp *temp)
{
	pass->view = (struct conv_view){
		.channels = conv->channels / conv->groups,
		.height = conv->height,
		.width = conv->width,
		.top = -(ptrdiff_t)conv->padding,
		.left = -(ptrdiff_t)conv->padding,
		.rows = conv->kernel,
		.columns = conv->kernel,
		.step = conv->stride,
		.out_height = conv->out_height,
		.out_width = conv->out_width,
	};
	plan_pass(pass, conv->groups, conv->outputs / conv->groups, temp);
}

/* Kernel rows that contribute to rows a, a + stride, ... of din, the last one first, and the rows
 * of dout that they are multiplied by; the same for columns. */
struct reach {
	size_t taps, last;
	ptrdiff_t from;
	size_t length;
};

static struct reach reach_of(const struct conv *conv, size_t a, size_t length)
{
	size_t first = (a + conv->padding) % conv->stride;
	struct reach reach = { .length = a < length ? slice_pieces(length - a, conv->stride) : 0 };

	if (first >= conv->kernel)
		return reach;
	reach.taps = (conv->kernel - 1 - first) / conv->stride + 1;
	reach.last = first + (reach.taps - 1) * conv->stride;
	reach.from =
		((ptrdiff_t)(a + conv->padding) - (ptrdiff_t)reach.last) / (ptrdiff_t)conv->stride;
	return reach;
}

/* The pass for the pixels (a + i * stride, b + j * stride) of din; pixels without taps are 0. */
static void plan_backward(const struct conv *conv, size_t a, size_t b, struct pass *pass,
			  struct temp *temp)
{
	struct reach down = reach_of(conv, a, conv->height);
	struct reach across = reach_of(conv, b, conv->width);

	*pass = (struct pass){ .first_row = down.last, .first_column = across.last };
	pass->view = (struct conv_view){
		.channels = conv->outputs / conv->groups,
		.height = conv->out_height,
		.width = conv->out_width,
		.top = down.from,
		.left = across.from,
		.rows = down.taps,
		.columns = across.taps,
		.step = 1,
		.out_height = down.length,
		.out_width = across.length,
	};
	if (down.taps * across.taps * down.length * across.length > 0)
		plan_pass(pass, conv->groups, conv->channels / conv->groups, temp);
}

/* Plans Winograd's method for a pass with stride 1, or leaves `tiles` zeroed if it would not pay:
 * the transforms need enough channels, and the groups of tiles must be nearly full. */
static void plan_tiles(const struct conv *conv, const struct pass *pass, struct pass *tiles,
		       struct temp *temp)
{
	struct conv_view view = pass->view;

	view.rows = view.columns = 4;
	view.step = 2;
	view.out_height = slice_pieces(view.out_height, 2);
	view.out_width = slice_pieces(view.out_width, 2);
	if (conv->kernel != 3 || conv->stride != 1 || view.channels < 2 * CONV_BLOCK ||
	    pass->channels < 2 * CONV_BLOCK || pass->channels % CONV_BLOCK != 0 ||
	    3 * slice_pieces(view.out_height * view.out_width, LANES) > pass->pixel_groups)
		return;
	tiles->view = view;
	plan_pass(tiles, conv->groups, pass->channels, temp);
}

struct work {
	const struct conv_call *call;
	const struct conv *conv;
	struct pass forward;
	struct pass backward[MOST_PASSES];
	size_t passes;
	struct pass forward_tiles,
		backward_tiles;		  /* replace forward and backward[0] if they have taps */
	float *parts;			  /* [PARTS][part_floats] */
	size_t slabs, lanes, part_floats; /* outputs of a group: `slabs` times `lanes` */
	size_t copy_floats, turned_floats;
	const float *in, *out;
	float *to, *dout, *din, *weight_gradient, *bias_gradient;
};

static size_t conv_larger(size_t a, size_t b)
{
	return a > b ? a : b;
}

/* The copy of the planes, followed by the temporary memory of conv_winograd. */
static size_t tiles_floats(const struct pass *tiles)
{
	return slice_round_up(tiles->copy_floats, LANES) + (tiles->taps + CONV_POINTS) * LANES;
}

/* One layout for all uses: computing the size, the forward pass, the backward pass. */
static struct temp conv_plan(const struct conv *conv, struct work *work, char *memory)
{
	struct temp temp = { .at = memory };

	*work = (struct work){ .conv = conv, .passes = conv->stride * conv->stride };
	plan_forward(conv, &work->forward, &temp);
	work->copy_floats = work->forward.copy_floats;
	for (size_t i = 0; i < work->passes; i++) {
		plan_backward(conv, i / conv->stride, i % conv->stride, &work->backward[i], &temp);
		work->copy_floats = conv_larger(work->copy_floats, work->backward[i].copy_floats);
	}
	work->copy_floats = slice_round_up(work->copy_floats, LANES);
	plan_tiles(conv, &work->forward, &work->forward_tiles, &temp);
	plan_tiles(conv, &work->backward[0], &work->backward_tiles, &temp);
	work->lanes = conv->outputs / conv->groups > LANES ? 2 * LANES : LANES;
	work->slabs = slice_pieces(conv->outputs / conv->groups, work->lanes);
	work->part_floats = conv->groups * work->slabs * (work->forward.taps + 1) * work->lanes;
	work->parts = conv_take(&temp, PARTS * work->part_floats * sizeof(float));
	work->turned_floats = work->forward.pixel_groups * LANES * work->lanes;
	return temp;
}

size_t conv_temp_bytes(const struct conv *conv)
{
	struct work work;

	return conv_plan(conv, &work, NULL).bytes;
}

static size_t workspace_floats(const struct work *work)
{
	size_t phase = work->conv->stride > 1 ? work->conv->height * work->conv->width : 0;
	size_t tiles = conv_larger(tiles_floats(&work->forward_tiles),
				   tiles_floats(&work->backward_tiles));

	return conv_larger(work->copy_floats + work->turned_floats + phase * work->conv->channels,
			   tiles);
}

size_t conv_workspace_bytes(const struct conv *conv)
{
	struct work work;

	conv_plan(conv, &work, NULL);
	return workspace_floats(&work) * sizeof(float);
}

/* u = G g of Winograd's method, for each output of a block. */
static void transform_line(float *restrict u, size_t u_step, const float *restrict g, size_t g_step)
{
	for (size_t k = 0; k < CONV_BLOCK; k++) {
		float ends = g[k] + g[2 * g_step + k];

		u[k] = g[k];
		u[u_step + k] = (ends + g[g_step + k]) / 2;
		u[2 * u_step + k] = (ends - g[g_step + k]) / 2;
		u[3 * u_step + k] = g[2 * g_step + k];
	}
}

/* Computes one block of the weights of `tiles`, G g G^T, from the packed weights of its pass. */
static void transform_weights(const struct pass *pass, const struct pass *tiles, size_t number)
{
	enum { BLOCK = CONV_BLOCK };
	size_t channels = tiles->view.channels, point = channels * BLOCK;

	for (size_t c = 0; c < channels; c++) {
		const float *g = pass->weight + (number * pass->taps + c * 9) * BLOCK;
		float *u = tiles->weight + (number * tiles->taps + c) * BLOCK;
		float half[4 * 3 * BLOCK];

		for (size_t j = 0; j < 3; j++)
			transform_line(half + j * BLOCK, 3 * BLOCK, g + j * BLOCK, 3 * BLOCK);
		for (size_t i = 0; i < 4; i++)
			transform_line(u + 4 * i * point, point, half + 3 * i * BLOCK, BLOCK);
	}
}

/* Packs one block of one group. weight: [groups][blocks][taps][block] */
static void pack_forward(void *arg, size_t number, size_t member)
{
	const struct work *work = arg;
	const struct pass *pass = &work->forward;
	size_t group = number / pass->blocks, first = number % pass->blocks * pass->block;
	float *to = pass->weight + number * pass->block * pass->taps;
	float *bias = pass->bias + number * pass->block;

	(void)member;
	for (size_t k = 0; k < pass->block; k++) {
		size_t output = group * pass->channels + first + k;
		bool real = first + k < pass->channels;
		const float *from = work->call->weight + output * pass->taps;

		for (size_t t = 0; t < pass->taps; t++)
			to[t * pass->block + k] = real ? from[t] : 0;
		bias[k] = real && work->call->bias ? work->call->bias[output] : 0;
	}
	transform_weights(pass, &work->forward_tiles, number);
}

/* Computes a pass for the planes of one group. */
static void multiply(const struct work *work, const struct pass *pass, size_t group,
		     const float *planes, float *out, float *copy)
{
	bool forward = pass == &work->forward;
	const struct pass *tiles = forward ? &work->forward_tiles : &work->backward_tiles;
	const struct pass *used = tiles->taps ? tiles : pass;
	size_t padded = pass->blocks * pass->block;
	struct conv_product product = {
		.copy = copy,
		.tap_at = used->tap_at,
		.group_at = used->group_at,
		.taps = used->taps,
		.groups = used->pixel_groups,
		.pixels = pass->pixels,
		.weight = used->weight + group * padded * used->taps,
		.bias = forward && work->call->bias ? pass->bias + group * padded : NULL,
		.channels = pass->channels,
		.block = pass->block,
		.relu = forward && work->call->relu,
		.out = out,
		.plane = pass->pixels,
		.width = pass->view.out_width,
	};

	kernels()->conv_copy(&used->view, planes, copy);
	if (used == tiles)
		kernels()->conv_winograd(&product,
					 copy + slice_round_up(tiles->copy_floats, LANES));
	else
		kernels()->conv_product(&product);
}

static void forward_sample(void *arg, size_t sample, size_t member)
{
	const struct work *work = arg;
	const struct conv *conv = work->conv;
	const struct pass *pass = &work->forward;
	float *copy = thread_pool_workspace(work->call->pool, member);

	for (size_t g = 0; g < conv->groups; g++) {
		size_t planes = (sample * conv->groups + g) * pass->view.channels;
		size_t outputs = (sample * conv->groups + g) * pass->channels;

		multiply(work, pass, g, work->in + planes * conv->height * conv->width,
			 work->to + outputs * pass->pixels, copy);
	}
}

void conv_forward(const struct conv_call *call, const float *in, float *out)
{
	struct work work;

	conv_plan(call->conv, &work, call->temp);
	work.call = call;
	work.in = in;
	work.to = out;
	thread_pool_run(call->pool, call->conv->groups * work.forward.blocks, pack_forward, &work);
	thread_pool_run(call->pool, call->batch, forward_sample, &work);
}

/* Rotates the kernel by 180 degrees, from the outputs of a group to one of its channels; `to` has
 * an element at every block-th place. */
static void turn_kernel(const struct work *work, const struct pass *pass, const float *weight,
			float *to)
{
	const struct conv *conv = work->conv;
	const struct conv_view *view = &pass->view;
	size_t area = conv->kernel * conv->kernel;

	for (size_t output = 0; output < view->channels; output++) {
		const float *from = weight + output * pass->channels * area;

		for (size_t i = 0; i < view->rows; i++)
			for (size_t j = 0; j < view->columns; j++, to += pass->block)
				*to = from[(pass->first_row - i * conv->stride) * conv->kernel +
					   pass->first_column - j * conv->stride];
	}
}

/* Packs one block of one group, for all passes; they have the same blocks. */
static void pack_backward(void *arg, size_t number, size_t member)
{
	const struct work *work = arg;
	const struct conv *conv = work->conv;
	size_t channels = conv->channels / conv->groups, area = conv->kernel * conv->kernel;

	(void)member;
	for (size_t i = 0; i < work->passes; i++) {
		const struct pass *pass = &work->backward[i];
		size_t floats = pass->block * pass->taps, group, first;

		if (pass->taps == 0)
			continue;
		group = number / pass->blocks;
		first = number % pass->blocks * pass->block;
		memset(pass->weight + number * floats, 0, floats * sizeof(float));
		for (size_t k = 0; k < pass->block && first + k < channels; k++)
			turn_kernel(work, pass,
				    work->call->weight +
					    (group * pass->view.channels * channels + first + k) *
						    area,
				    pass->weight + number * floats + k);
	}
	transform_weights(&work->backward[0], &work->backward_tiles, number);
}

/* Scatters the pixels of one pass to din. */
static void spread(const struct conv *conv, const struct pass *pass, size_t a, size_t b,
		   const float *from, float *din)
{
	for (size_t c = 0; c < conv->channels / conv->groups;
	     c++, din += conv->height * conv->width)
		for (size_t y = 0; y < pass->view.out_height; y++) {
			float *to = din + (a + y * conv->stride) * conv->width + b;

			for (size_t x = 0; x < pass->view.out_width; x++)
				to[x * conv->stride] = pass->taps ? *from++ : 0;
		}
}

static void group_din(const struct work *work, size_t group, const float *dout, float *din,
		      float *copy)
{
	const struct conv *conv = work->conv;
	float *phase = copy + work->copy_floats + work->turned_floats;

	for (size_t i = 0; i < work->passes; i++) {
		const struct pass *pass = &work->backward[i];

		if (pass->taps > 0)
			multiply(work, pass, group, dout, work->passes > 1 ? phase : din, copy);
		if (work->passes > 1)
			spread(conv, pass, i / conv->stride, i % conv->stride, phase, din);
	}
}

static void group_gradient(const struct work *work, size_t group, const float *in,
			   const float *dout, float *part, float *copy)
{
	const struct pass *pass = &work->forward;
	float *turned = copy + work->copy_floats;

	kernels()->conv_copy(&pass->view, in, copy);
	for (size_t i = 0; i < work->slabs; i++) {
		size_t first = i * work->lanes;
		size_t channels = numbers_min(pass->channels - first, work->lanes);
		float *sum = part + (group * work->slabs + i) * (pass->taps + 1) * work->lanes;

		kernels()->conv_turn(dout + first * pass->pixels, pass->pixels, channels,
				     pass->pixels, turned, work->lanes);
		kernels()->conv_gradient(&(struct conv_gradient){
			.copy = copy,
			.tap_at = pass->tap_at,
			.group_at = pass->group_at,
			.taps = pass->taps,
			.groups = pass->pixel_groups,
			.lanes = work->lanes,
			.channels = channels,
			.turned = turned,
			.sum = sum,
			.bias = work->bias_gradient ? sum + pass->taps * work->lanes : NULL,
		});
	}
}

static void backward_sample(const struct work *work, size_t sample, float *part, float *workspace)
{
	const struct conv *conv = work->conv;
	const struct pass *pass = &work->forward;
	size_t in_group = pass->view.channels * conv->height * conv->width;
	size_t out_group = pass->channels * pass->pixels;

	for (size_t g = 0; g < conv->groups; g++) {
		size_t at = sample * conv->groups + g;
		float *dout = work->dout + at * out_group;

		if (work->call->relu)
			kernels()->relu_backward(dout, work->out + at * out_group, dout, out_group);
		group_gradient(work, g, work->in + at * in_group, dout, part, workspace);
		if (work->din)
			group_din(work, g, dout, work->din + at * in_group, workspace);
	}
}

/* Each eighth of the samples has its own sums. */
static void backward_part(void *arg, size_t number, size_t member)
{
	const struct work *work = arg;
	size_t batch = work->call->batch;
	float *part = work->parts + number * work->part_floats;
	float *workspace = thread_pool_workspace(work->call->pool, member);

	memset(part, 0, work->part_floats * sizeof(*part));
	for (size_t i = number * batch / PARTS; i < (number + 1) * batch / PARTS; i++)
		backward_sample(work, i, part, workspace);
}

/* Adds the sums of the parts, for one slab of outputs. */
static void add_parts(void *arg, size_t number, size_t member)
{
	const struct work *work = arg;
	const struct pass *pass = &work->forward;
	size_t group = number / work->slabs, lane = number % work->slabs * work->lanes;
	size_t first = group * pass->channels + lane, left = pass->channels - lane;
	size_t lanes = left < work->lanes ? left : work->lanes;

	(void)member;
	for (size_t t = 0; t <= pass->taps; t++) {
		const float *from = work->parts + (number * (pass->taps + 1) + t) * work->lanes;
		float sum[2 * LANES] = { 0 };

		for (size_t i = 0; i < PARTS; i++, from += work->part_floats)
			for (size_t k = 0; k < work->lanes; k++)
				sum[k] += from[k];
		for (size_t k = 0; k < lanes; k++) {
			if (t < pass->taps)
				work->weight_gradient[(first + k) * pass->taps + t] = sum[k];
			else if (work->bias_gradient)
				work->bias_gradient[first + k] = sum[k];
		}
	}
}

void conv_backward(const struct conv_call *call, const float *in, const float *out, float *dout,
		   float *weight_gradient, float *bias_gradient, float *din)
{
	struct work work;

	conv_plan(call->conv, &work, call->temp);
	work.call = call;
	work.in = in;
	work.out = out;
	work.dout = dout;
	work.din = din;
	work.weight_gradient = weight_gradient;
	work.bias_gradient = bias_gradient;
	if (din)
		thread_pool_run(
			call->pool,
			call->conv->groups *
				slice_pieces(call->conv->channels / call->conv->groups, CONV_BLOCK),
			pack_backward, &work);
	thread_pool_run(call->pool, PARTS, backward_part, &work);
	thread_pool_run(call->pool, call->conv->groups * work.slabs, add_parts, &work);
}
