/*
 * Communication-aware adaptive tuning: sends the number of largest coordinates with the best ratio
 * of improvement to cost, see runtime/compress/core/cutoff.h. A model of the network gives the cost
 * of a message.
 */
#include "runtime/compress/core/compress.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/indices.h"
#include "lib/base/numbers.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/cutoff.h"
#include "runtime/compress/core/network.h"
#include "runtime/compress/core/probabilities.h"
#include "runtime/compress/core/sparse.h"

enum variant { SPARSIFY, SPARSIFY_QUANTISE, STOCHASTIC };
enum cost { BITS, AFFINE, PACKETS, MEASURED, ETHERNET, PAPER, IOT, LINKS };

struct cat_params {
	int variant, cost;
	bool joint, unbiased;
	size_t fixed_cost, packet, packet_cost; /* bytes */
	double latency_s, bandwidth;		/* latency and bandwidth (bytes/s) of a link */
};

static const char *const variants[] = { "sparsify", "sparsify_quantise", "stochastic", NULL };
static const char *const costs[] = { "bits",  "affine", "packets", "measured", "ethernet",
				     "paper", "iot",	"links",   NULL };

static const struct opt options[] = {
	{ "variant", OPT_CHOICE, offsetof(struct cat_params, variant), "sparsify",
	  "what to send: top-k values, top-k signs with one magnitude, or a random sample", 0, 0,
	  variants },
	{ "cost", OPT_CHOICE, offsetof(struct cat_params, cost), "ethernet", "message cost model",
	  0, 0, costs },
	{ "fixed_cost", OPT_BYTES, offsetof(struct cat_params, fixed_cost), "64",
	  "fixed cost per message, for cost: affine and cost: packets", 0, 1e15 },
	{ "packet", OPT_BYTES, offsetof(struct cat_params, packet), "512",
	  "payload size of a packet, for cost: packets", 16, 1e9 },
	{ "packet_cost", OPT_BYTES, offsetof(struct cat_params, packet_cost), "576",
	  "cost per packet, for cost: packets", 1, 1e9 },
	{ "latency", OPT_SECONDS, offsetof(struct cat_params, latency_s), "1ms",
	  "latency assumed for unknown links, for cost: measured and links", 0, 1e6 },
	{ "bandwidth", OPT_REAL, offsetof(struct cat_params, bandwidth), "1.25e7",
	  "bytes per second assumed for unknown links, for cost: measured and links", 1, 1e15 },
	{ "joint", OPT_BOOL, offsetof(struct cat_params, joint), "yes",
	  "count tensors that are sent together as one message in the cost model", .was = "no" },
	{ "unbiased", OPT_BOOL, offsetof(struct cat_params, unbiased), "yes",
	  "for variant: stochastic, send unbiased values; no: scale them to minimise each rank's "
	  "error",
	  .was = "no" },
	{ 0 },
};

static const uint32_t dense = UINT32_MAX; /* replaces the number of coordinates */

/* Costs are in bytes; with `measured` and `links`, the bytes that the link carries in the same
 * time. */
static struct cutoff_cost cost_of(const struct cat_params *cat, const struct compress_link *link)
{
	const double bit = 1.0 / 8;
	double rate = link ? link->bytes_per_s : cat->bandwidth;
	double latency_s = link && !isnan(link->latency_s) ? link->latency_s : cat->latency_s;

	switch ((enum cost)cat->cost) {
	case BITS: break;
	case AFFINE: return (struct cutoff_cost){ (double)cat->fixed_cost, bit, 0 };
	case PACKETS:
		return (struct cutoff_cost){ (double)cat->fixed_cost, (double)cat->packet_cost,
					     8 * (double)cat->packet };
	case MEASURED:
	case LINKS: return (struct cutoff_cost){ latency_s * rate, bit, 0 };
	case ETHERNET: return (struct cutoff_cost){ 0, 1518, 8 * 1460 };
	case PAPER: return (struct cutoff_cost){ 64, 576, 8 * 512 };
	case IOT: /* waking the radio costs ten packets */
		return (struct cutoff_cost){ 1270, 127, 8 * 100 };
	}
	return (struct cutoff_cost){ 0, bit, 0 };
}

static bool cat_wants_links(const void *params)
{
	const struct cat_params *cat = params;

	return cat->cost == LINKS;
}

/* Only describes the costs: encode gets each rank's link with its input. */
static void cat_derive(void *params, const struct compress_network *network, int rank,
		       struct buf *note)
{
	(void)rank;
	if (!cat_wants_links(params))
		return;
	buf_addf(note, "fixed cost of a message on each rank, from %s",
		 compress_network_is_known(network)
			 ? "the links"
			 : "latency and bandwidth, because the links are unknown");
	for (int i = 0; i < network->world; i++) {
		struct compress_link link = compress_network_link(network, i);
		struct cutoff_cost cost = cost_of(params, link.bytes_per_s > 0 ? &link : NULL);

		buf_addf(note, "%s %s", i ? "," : ":", units_show_bytes(cost.fixed).text);
	}
}

static struct cutoff_rule rule_of(const struct cat_params *cat, const struct compress_input *input)
{
	size_t count = input->count;
	struct cutoff_rule rule = { .cost = cost_of(cat, input->link),
				    .dense = 32 * (double)count };
	double index = count > 1 ? ceil(log2((double)count)) : 0;

	rule.signs = cat->variant == SPARSIFY_QUANTISE;
	rule.header = rule.signs ? 32 : 0;
	rule.each = index + (rule.signs ? 1 : 32);
	return rule;
}

/* Includes scratch memory for the search of the cutoff, which uses the payload's buffer. */
static size_t cat_bound(const void *params, size_t count)
{
	(void)params;
	return sizeof(float) + sparse_bound_upto(count, count);
}

/* One magnitude, the mean, which gives the step its proper length; signs; indices. */
static size_t encode_signs(const struct compress_input *input, const struct cutoff *cutoff,
			   unsigned char *out)
{
	size_t chosen = cutoff->chosen, at = 0;
	unsigned char *signs = out + sizeof(float);
	struct index_writer writer =
		indices_write(signs + bits_size(chosen, 1), chosen, input->count);
	struct select_threshold selection = cutoff->selection;
	float size = (float)(cutoff->sum / (double)chosen);

	memcpy(out, &size, sizeof(size));
	memset(signs, 0, bits_size(chosen, 1));
	for (size_t k = 0; k < chosen; k++, at++) {
		at = select_next(&selection, input->x, input->count, at);
		signs[k / 8] |= (unsigned char)((input->x[at] < 0) << k % 8);
		indices_put(&writer, at);
	}
	return (size_t)(indices_end(&writer) - out);
}

static size_t put_dense(const struct compress_input *input, unsigned char *out)
{
	sparse_put_header(out, dense);
	memcpy(out + SPARSE_HEADER, input->x, input->count * sizeof(float));
	return SPARSE_HEADER + input->count * sizeof(float);
}

/* Draws twice with the same random numbers: first the count, then the coordinates. */
static size_t encode_drawn(const struct cat_params *cat, const struct compress_input *input,
			   unsigned char *out)
{
	struct cutoff_rule rule = rule_of(cat, input);
	struct probabilities probabilities = probabilities_choose(&rule, input->x, input->count);
	unsigned char *values = out + SPARSE_HEADER;
	size_t chosen = 0, at, drawn, count = input->count;
	uint16_t positions[PROBABILITIES_BLOCK];
	struct index_writer writer;

	/* Factors that differ between ranks would move the optimum of their sum. */
	if (cat->unbiased)
		probabilities.omega = 1;
	if (probabilities.dense)
		return put_dense(input, out);
	for (at = 0; at < count && probabilities.number > 0; at += PROBABILITIES_BLOCK)
		chosen +=
			probabilities_draw(&probabilities, &input->rng, input->first, input->x, at,
					   numbers_min(count - at, PROBABILITIES_BLOCK), positions);
	sparse_put_header(out, chosen);
	if (chosen == 0)
		return SPARSE_HEADER;
	writer = indices_write(values + chosen * sizeof(float), chosen, count);
	for (at = 0; at < count; at += PROBABILITIES_BLOCK) {
		drawn = probabilities_draw(&probabilities, &input->rng, input->first, input->x, at,
					   numbers_min(count - at, PROBABILITIES_BLOCK), positions);
		for (size_t k = 0; k < drawn; k++, values += sizeof(float)) {
			float value =
				probabilities_value(&probabilities, input->x[at + positions[k]]);

			memcpy(values, &value, sizeof(value));
			indices_put(&writer, at + positions[k]);
		}
	}
	return (size_t)(indices_end(&writer) - out);
}

static size_t encode_largest(const struct cat_params *cat, const struct compress_input *input,
			     unsigned char *out)
{
	struct cutoff_rule rule = rule_of(cat, input);
	uint32_t *scratch = (void *)(out + -(uintptr_t)out % sizeof(*scratch));
	struct cutoff cutoff = cutoff_choose(&rule, input->x, input->count, scratch);
	unsigned char *body = out + SPARSE_HEADER;

	if (cutoff.dense)
		return put_dense(input, out);
	sparse_put_header(out, cutoff.chosen);
	if (cutoff.chosen == 0)
		return SPARSE_HEADER;
	if (cat->variant == SPARSIFY_QUANTISE)
		return SPARSE_HEADER + encode_signs(input, &cutoff, body);
	return SPARSE_HEADER +
	       sparse_encode(input->x, input->count, cutoff.selection, cutoff.chosen, body);
}

static size_t cat_encode(const void *params, const struct compress_input *input, unsigned char *out)
{
	const struct cat_params *cat = params;

	return cat->variant == STOCHASTIC ? encode_drawn(cat, input, out)
					  : encode_largest(cat, input, out);
}

/* Destination of decoded signs: added to y, or stored as pairs. */
struct target {
	float scale, *y; /* y NULL: pairs */
	size_t first;
	struct compress_pairs *pairs;
};

static void cat_put(const struct target *target, size_t k, size_t at, float value)
{
	if (target->y) {
		target->y[at] += target->scale * value;
		return;
	}
	target->pairs->indices[k] = (uint32_t)(target->first + at);
	target->pairs->values[k] = value;
	target->pairs->count = k + 1;
}

static int decode_signs(const unsigned char *bytes, size_t length, size_t chosen, size_t count,
			const struct target *target, struct error *err)
{
	const unsigned char *signs = bytes + sizeof(float);
	size_t start = sizeof(float) + bits_size(chosen, 1), at;
	struct index_reader reader;
	float size;

	if (chosen > count || length < start)
		return error_set(
			err, "invalid compressed payload: %zu bytes cannot hold %zu of %zu signs",
			length, chosen, count);
	memcpy(&size, bytes, sizeof(size));
	reader = indices_read(bytes + start, length - start, chosen, count);
	for (size_t k = 0; k < chosen; k++) {
		if (!indices_next(&reader, &at))
			return error_set(err,
					 "invalid compressed payload of %zu bytes: corrupt indices",
					 length);
		cat_put(target, k, at, signs[k / 8] >> k % 8 & 1 ? -size : size);
	}
	if (!indices_ended(&reader))
		return error_set(
			err, "invalid compressed payload of %zu bytes: extra data after %zu signs",
			length, chosen);
	return 0;
}

static int cat_decode(const void *params, const unsigned char *bytes, size_t length, size_t count,
		      const struct target *target, struct error *err)
{
	const struct cat_params *cat = params;
	const unsigned char *body = bytes + SPARSE_HEADER;
	size_t chosen;

	if (sparse_get_header(bytes, length, SIZE_MAX, &chosen, err) < 0)
		return -1;
	length -= SPARSE_HEADER;
	if (cat->variant == SPARSIFY_QUANTISE && chosen != dense && chosen > 0)
		return decode_signs(body, length, chosen, count, target, err);
	if (chosen == dense)
		chosen = count;
	if (target->y)
		return sparse_decode_add(body, length, chosen, target->scale, target->y, count,
					 err);
	return sparse_unpack(body, length, chosen, target->first, count, target->pairs, err);
}

static int cat_decode_add(const void *params, const unsigned char *bytes, size_t length,
			  float scale, float *y, size_t count, struct error *err)
{
	struct target target = { .scale = scale, .y = y };

	return cat_decode(params, bytes, length, count, &target, err);
}

static int cat_pairs(const void *params, const unsigned char *bytes, size_t length, size_t first,
		     size_t count, struct compress_pairs *pairs, struct error *err)
{
	struct target target = { .first = first, .pairs = pairs };

	return cat_decode(params, bytes, length, count, &target, err);
}

static bool joint(const void *params)
{
	return ((const struct cat_params *)params)->joint;
}

static bool diverges(const void *params)
{
	return ((const struct cat_params *)params)->variant == STOCHASTIC;
}

static void cat_advise(const void *params, const struct compress_conditions *conditions,
		       struct buf *out)
{
	const struct cat_params *cat = params;
	const double enough = 500; /* 354 steps: 2.2 points behind float32 */

	if (!sparse_advise(conditions, out) && cat->variant != STOCHASTIC &&
	    conditions->steps > 0 && conditions->steps < enough)
		buf_addf(out,
			 "the run is too short (%.0f steps) to reach full accuracy with sparsified "
			 "gradients; set compress.scheme=powersgd",
			 conditions->steps);
}

static const struct compress_sparse sparse = { .chosen = sparse_all, .pairs = cat_pairs };

const struct compressor compress_cat = {
	.entry = { .name = "cat",
		   .summary = "communication-aware top-k: chooses k to balance training progress "
			      "against communication cost",
		   .options = options,
		   .params_size = sizeof(struct cat_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC,
		      .corrected = true,
		      .updates = true,
		      .diverges = diverges },
	.linking = { .wants_links = cat_wants_links, .derive = cat_derive },
	.planning = { .advise = cat_advise, .joint = joint },
	.sparse = &sparse,
	.bound = cat_bound,
	.encode = cat_encode,
	.decode_add = cat_decode_add,
};
