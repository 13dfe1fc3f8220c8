/* Encodes and decodes the messages between the orchestrator and a worker process. */
#include "lib/protocol/control.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/digest.h"

/* Appends the contents of `payload` as a frame, and empties it. */
static void put_payload(struct buf *out, enum control_type type, unsigned rank, struct buf *payload)
{
	control_put(out, type, rank, payload->data, payload->length);
	buf_release(payload);
}

static const struct field hello_fields[] = {
	FIELD(control_hello, digest),	  FIELD(control_hello, machine),
	FIELD(control_hello, address),	  FIELD(control_hello, kernel),
	FIELD(control_hello, kills_file), FIELD(control_hello, pid),
	FIELD(control_hello, cores),	  FIELD(control_hello, memory_bytes),
	FIELD(control_hello, wall_s),	  { 0 },
};

static const struct field plan_fields[] = {
	FIELD(control_plan, recipe),
	FIELD(control_plan, schema),
	FIELD(control_plan, job),
	FIELD(control_plan, start_step),
	FIELD(control_plan, view),
	FIELD(control_plan, world),
	FIELD(control_plan, first_rank),
	FIELD(control_plan, ranks),
	FIELD(control_plan, host_first),
	FIELD(control_plan, host_ranks),
	FIELD(control_plan, network),
	FIELD(control_plan, data_addr),
	FIELD(control_plan, ports),
	FIELD(control_plan, dialled),
	FIELD(control_plan, towards),
	FIELD(control_plan, relayed),
	FIELD(control_plan, cache_dir),
	FIELD(control_plan, work),
	FIELD(control_plan, store),
	FIELD(control_plan, loopback_allowed),
	FIELD(control_plan, owner),
	FIELD(control_plan, patience_s),
	FIELD(control_plan, bench.collective),
	FIELD(control_plan, bench.first_bytes),
	FIELD(control_plan, bench.last_bytes),
	FIELD(control_plan, bench.factor),
	FIELD(control_plan, bench.iterations),
	FIELD(control_plan, probe),
	FIELD(control_plan, plan),
	FIELD(control_plan, best.by),
	FIELD(control_plan, best.step),
	FIELD(control_plan, best.value),
	FIELD(control_plan, best.since),
	FIELD(control_plan, best.legacy_r2),
	FIELD(control_plan, elastic),
	FIELD(control_plan, run),
	FIELD(control_plan, orphans_s),
	FIELD(control_plan, outlives),
	FIELD(control_plan, umask),
	FIELD(control_plan, restarts),
	FIELD(control_plan, restartable),
	FIELD(control_plan, restores),
	FIELD(control_plan, shares),
	FIELD(control_plan, state_source.donor),
	FIELD(control_plan, state_source.mean),
	FIELD(control_plan, state_source.common),
	FIELD(control_plan, state_source.evaluated),
	FIELD(control_plan, state_source.saved),
	{ 0 },
};

static const struct field address_fields[] = {
	FIELD(control_address, host),	     FIELD(control_address, address),
	FIELD(control_address, port),	     FIELD(control_address, public_address),
	FIELD(control_address, public_port), { 0 },
};

static const struct field ready_fields[] = {
	FIELD(control_ready, parameters),
	FIELD(control_ready, samples),
	FIELD(control_ready, test_samples),
	FIELD(control_ready, steps),
	FIELD(control_ready, steps_per_epoch),
	FIELD(control_ready, loss),
	FIELD(control_ready, accuracy),
	FIELD(control_ready, perplexity),
	FIELD(control_ready, labels),
	FIELD(control_ready, asynchronous),
	FIELD(control_ready, sums_s),
	FIELD(control_ready, mean_loss),
	FIELD(control_ready, majority_accuracy),
	FIELD(control_ready, majority_class),
	FIELD(control_ready, classes),
	FIELD(control_ready, notes),
	FIELD(control_ready, device),
	FIELD(control_ready, software),
	FIELD(control_ready, label_variance),
	FIELD(control_ready, replica),
	FIELD(control_ready, replicas),
	FIELD(control_ready, selection),
	FIELD(control_ready, checkpoint_bytes),
	{ 0 },
};

static const struct field step_fields[] = {
	FIELD(control_step, step),
	FIELD(control_step, loss_sum),
	FIELD(control_step, lr),
	FIELD(control_step, gradient_norm),
	FIELD(control_step, correct),
	FIELD(control_step, count),
	FIELD(control_step, data_s),
	FIELD(control_step, compute_s),
	FIELD(control_step, comm_s),
	FIELD(control_step, exposed_comm_s),
	FIELD(control_step, step_s),
	FIELD(control_step, level),
	FIELD(control_step, epsilon),
	FIELD(control_step, best.by),
	FIELD(control_step, best.step),
	FIELD(control_step, best.value),
	FIELD(control_step, best.since),
	FIELD(control_step, queued_s),
	FIELD(control_step, queued_from),
	FIELD(control_step, ignored),
	FIELD(control_step, padding),
	FIELD(control_step, traffic.payload),
	FIELD(control_step, traffic.header),
	FIELD(control_step, traffic.control),
	FIELD(control_step, traffic.payload_fp32),
	FIELD(control_step, traffic.coded),
	FIELD(control_step, traffic.coordinates),
	{ 0 },
};

static const struct field chunk_fields[] = {
	FIELD(control_chunk, step),	 FIELD(control_chunk, size),
	FIELD(control_chunk, offset),	 FIELD(control_chunk, run),
	FIELD(control_chunk, stride),	 FIELD(control_chunk, name),
	FIELD(control_chunk, is_stored), { 0 },
};

static const struct field failure_fields[] = {
	FIELD(control_failure, lost_peer), FIELD(control_failure, killed),
	FIELD(control_failure, diverged),  FIELD(control_failure, unsendable),
	FIELD(control_failure, lost_gpu),  FIELD(control_failure, explains),
	FIELD(control_failure, text),	   { 0 },
};

static const struct field beat_fields[] = {
	FIELD(control_beat, resident_bytes), FIELD(control_beat, available_bytes),
	FIELD(control_beat, kills),	     FIELD(control_beat, idle_s),
	FIELD(control_beat, sent_bytes),     FIELD(control_beat, written_bytes),
	FIELD(control_beat, writes),	     { 0 },
};

static const struct field row_fields[] = {
	FIELD(control_row, bytes), FIELD(control_row, count),	FIELD(control_row, iterations),
	FIELD(control_row, wrong), FIELD(control_row, seconds), { 0 },
};

static void control_put_fields(struct buf *out, enum control_type type, unsigned rank,
			       const struct field *fields, const void *from)
{
	struct buf p = { 0 };

	fields_put(&p, fields, from);
	put_payload(out, type, rank, &p);
}

/* Checks that a payload was neither too short nor too long. */
static int check_end(const struct wire *wire, const struct control_frame *frame, struct error *err)
{
	if (wire->failed || wire->left)
		return error_set(err, "malformed control message of type %d (protocol error)",
				 (int)frame->type);
	return 0;
}

/* On failure the struct owns nothing. */
static int control_get_fields(void *out, const struct field *fields,
			      const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);

	fields_get(out, fields, &wire);
	if (check_end(&wire, frame, err) == 0)
		return 0;
	fields_release(out, fields);
	return -1;
}

void control_put_hello(struct buf *out, const struct control_hello *hello)
{
	struct buf p = { 0 };

	wire_put_u32(&p, CONTROL_VERSION);
	wire_put_text(&p, hello->release);
	fields_put(&p, hello_fields, hello);
	put_payload(out, CONTROL_HELLO, 0, &p);
}

int control_get_hello(struct control_hello *out, const struct control_frame *frame,
		      struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	struct control_hello hello = { .version = wire_get_u32(&wire) };

	hello.release = wire_get_text(&wire);
	if (hello.version != CONTROL_VERSION) {
		error_set(err,
			  "dstrain version mismatch: the host runs release %s (control protocol "
			  "%u), but this machine runs release %s (protocol %u)",
			  hello.release, hello.version, DSTRAIN_VERSION, (unsigned)CONTROL_VERSION);
		free(hello.release);
		return -1;
	}
	fields_get(&hello, hello_fields, &wire);
	if (check_end(&wire, frame, err) < 0) {
		control_hello_release(&hello);
		return -1;
	}
	*out = hello;
	return 0;
}

void control_ready_release(struct control_ready *ready)
{
	fields_release(ready, ready_fields);
	*ready = (struct control_ready){ 0 };
}

void control_hello_release(struct control_hello *hello)
{
	free(hello->release);
	fields_release(hello, hello_fields);
	*hello = (struct control_hello){ 0 };
}

void control_put_plan(struct buf *out, const struct control_plan *plan)
{
	struct buf p = { .secret = true };

	buf_add(&p, plan->key, sizeof(plan->key));
	fields_put(&p, plan_fields, plan);
	wire_put_u32(&p, plan->files);
	for (uint32_t i = 0; i < plan->files; i++) {
		wire_put_text(&p, plan->paths[i]);
		wire_put_text(&p, plan->digests[i]);
	}
	wire_put_u32(&p, plan->state_source.count);
	for (uint32_t i = 0; i < plan->state_source.count; i++)
		wire_put_u32(&p, plan->state_source.ranks[i]);
	put_payload(out, CONTROL_PLAN, plan->first_rank, &p);
}

static void get_files(struct control_plan *plan, struct wire *wire)
{
	uint32_t files = wire_get_u32(wire);

	for (uint32_t i = 0; i < files && !wire->failed; i++) {
		plan->paths = xrealloc(plan->paths, i + 1, sizeof(*plan->paths));
		plan->digests = xrealloc(plan->digests, i + 1, sizeof(*plan->digests));
		plan->paths[i] = wire_get_text(wire);
		plan->digests[i] = wire_get_text(wire);
		plan->files = i + 1;
	}
}

int control_get_plan(struct control_plan *out, const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	struct control_plan plan = { 0 };

	for (size_t i = 0; i < sizeof(plan.key); i++)
		plan.key[i] = wire_get_u8(&wire);
	fields_get(&plan, plan_fields, &wire);
	get_files(&plan, &wire);
	for (uint32_t left = wire_get_u32(&wire); left > 0 && !wire.failed; left--)
		ARRAY_APPEND(plan.state_source.ranks, plan.state_source.count, wire_get_u32(&wire));
	if (check_end(&wire, frame, err) < 0) {
		control_plan_release(&plan);
		return -1;
	}
	*out = plan;
	memory_wipe(plan.key, sizeof(plan.key));
	return 0;
}

void control_plan_release(struct control_plan *plan)
{
	memory_wipe(plan->key, sizeof(plan->key));
	texts_free(plan->paths, plan->files);
	texts_free(plan->digests, plan->files);
	view_state_source_release(&plan->state_source);
	fields_release(plan, plan_fields);
	*plan = (struct control_plan){ 0 };
}

void control_put_address(struct buf *out, unsigned rank, const struct control_address *address)
{
	control_put_fields(out, CONTROL_LISTENING, rank, address_fields, address);
}

int control_get_address(struct control_address *out, const struct control_frame *frame,
			struct error *err)
{
	*out = (struct control_address){ 0 };
	return control_get_fields(out, address_fields, frame, err);
}

void control_address_release(struct control_address *address)
{
	fields_release(address, address_fields);
	*address = (struct control_address){ 0 };
}

void control_put_peers(struct buf *out, const struct control_address *peers, uint32_t count)
{
	struct buf p = { 0 };

	wire_put_u32(&p, count);
	for (uint32_t i = 0; i < count; i++)
		fields_put(&p, address_fields, &peers[i]);
	put_payload(out, CONTROL_PEERS, 0, &p);
}

int control_get_peers(struct control_address **out, uint32_t *count,
		      const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	uint32_t wanted = wire_get_u32(&wire), got = 0;
	struct control_address *peers = NULL;

	for (; got < wanted && !wire.failed; got++) {
		peers = xrealloc(peers, got + 1, sizeof(*peers));
		fields_get(&peers[got], address_fields, &wire);
	}
	if (check_end(&wire, frame, err) < 0) {
		while (got > 0)
			control_address_release(&peers[--got]);
		free(peers);
		return -1;
	}
	*out = peers;
	*count = got;
	return 0;
}

void control_put_ready(struct buf *out, unsigned rank, const struct control_ready *ready)
{
	control_put_fields(out, CONTROL_READY, rank, ready_fields, ready);
}

int control_get_ready(struct control_ready *out, const struct control_frame *frame,
		      struct error *err)
{
	return control_get_fields(out, ready_fields, frame, err);
}

void control_put_step(struct buf *out, enum control_type type, unsigned rank,
		      const struct control_step *step)
{
	struct buf p = { 0 };

	fields_put(&p, step_fields, step);
	drift_put(&p, &step->drift);
	sketch_put(&p, &step->sketch);
	put_payload(out, type, rank, &p);
}

int control_get_step(struct control_step *out, const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);

	*out = (struct control_step){ 0 };
	fields_get(out, step_fields, &wire);
	out->drift = drift_get(&wire);
	out->sketch = sketch_get(&wire);
	return check_end(&wire, frame, err);
}

void control_put_number(struct buf *out, enum control_type type, unsigned rank, uint64_t number)
{
	struct buf p = { 0 };

	wire_put_u64(&p, number);
	put_payload(out, type, rank, &p);
}

int control_get_number(uint64_t *out, const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	uint64_t number = wire_get_u64(&wire);

	if (check_end(&wire, frame, err) < 0)
		return -1;
	*out = number;
	return 0;
}

void control_put_chunk(struct buf *out, unsigned rank, const struct control_chunk *chunk)
{
	struct buf p = { 0 };

	fields_put(&p, chunk_fields, chunk);
	wire_put_bytes(&p, chunk->bytes, chunk->length);
	put_payload(out, CONTROL_FILE, rank, &p);
}

/* True for a file name without directories, blanks and control characters. */
static bool is_plain_name(const char *name)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				    "._-";

	return name[0] && name[0] != '.' && strlen(name) < 128 &&
	       strspn(name, plain) == strlen(name);
}

static bool is_within_file(const struct control_chunk *chunk)
{
	uint64_t left = chunk->size - chunk->offset, run = chunk->run;

	if (chunk->offset > chunk->size || chunk->length > left)
		return false;
	return !run || (chunk->length >= run && chunk->length % run == 0 && chunk->stride >= run &&
			chunk->length / run - 1 <= (left - run) / chunk->stride);
}

static bool has_digest(const struct control_chunk *chunk)
{
	const char *text = chunk->bytes;

	return chunk->length == DIGEST_HEX && !text[DIGEST_HEX - 1] &&
	       strspn(text, "0123456789abcdef") == DIGEST_HEX - 1;
}

int control_get_chunk(struct control_chunk *out, const struct control_frame *frame,
		      struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);

	fields_get(out, chunk_fields, &wire);
	out->bytes = wire_get_bytes(&wire, &out->length);
	if (!is_plain_name(out->name) || !(out->is_stored ? has_digest(out) : is_within_file(out)))
		wire.failed = true;
	if (check_end(&wire, frame, err) == 0)
		return 0;
	free(out->name);
	return -1;
}

void control_put_failure(struct buf *out, unsigned rank, const struct control_failure *failure)
{
	control_put_fields(out, CONTROL_FAILED, rank, failure_fields, failure);
}

int control_get_failure(struct control_failure *out, const struct control_frame *frame,
			struct error *err)
{
	return control_get_fields(out, failure_fields, frame, err);
}

void control_put_beat(struct buf *out, const struct control_beat *beat)
{
	control_put_fields(out, CONTROL_BEAT, 0, beat_fields, beat);
}

int control_get_beat(struct control_beat *out, const struct control_frame *frame, struct error *err)
{
	return control_get_fields(out, beat_fields, frame, err);
}

void control_put_row(struct buf *out, unsigned rank, const struct control_row *row)
{
	control_put_fields(out, CONTROL_ROW, rank, row_fields, row);
}

int control_get_row(struct control_row *out, const struct control_frame *frame, struct error *err)
{
	return control_get_fields(out, row_fields, frame, err);
}

void control_put_out(struct buf *frames, const struct view_kept *kept, uint32_t count)
{
	SCOPED_BUF struct buf payload = { 0 };

	wire_put_u32(&payload, count);
	for (uint32_t i = 0; i < count; i++)
		view_put_kept(&payload, &kept[i]);
	control_put(frames, CONTROL_OUT, 0, payload.data, payload.length);
}

int control_get_out(struct view_kept **out, uint32_t *count, const struct control_frame *frame,
		    struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	uint32_t wanted = wire_get_u32(&wire);

	*count = 0;
	*out = NULL;
	while (*count < wanted && !wire.failed)
		ARRAY_APPEND(*out, *count, view_get_kept(&wire));
	if (!wire.failed && !wire.left)
		return 0;
	free(TAKE(*out));
	*count = 0;
	return error_set(err, "malformed report of the ranks' in-memory state (protocol error)");
}
