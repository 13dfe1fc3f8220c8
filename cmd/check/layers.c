/* A model's layers with parameters, FLOPs and memory, as text and JSON. */
#include "cmd/check/layers.h"

#include <stdio.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "runtime/gpu/device.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/model.h"

enum { SHORT_TABLE = 40 }; /* rows; a longer table shows repeated blocks only once */

/* Returns the memory of the rank that needs most. */
static struct job_memory largest_rank(const struct job_load *load, const struct model *model,
				      size_t ranks)
{
	const struct job *job = &load->job;
	struct memory_env env = { .gpu = PART_AS(&job->device, struct device)->needs_gpus };
	struct job_memory most = { 0 }, memory;
	bool placed = job_parallel_check_world(job, ranks, IGNORE_ERROR) == 0;

	for (size_t rank = 0; rank < ranks && placed; rank++) {
		env.position = job_position(job, rank, ranks);
		if (env.position.index[AXIS_REPLICA] == 0 &&
		    job_memory_at(&memory, job, &load->model_env, &env, IGNORE_ERROR) == 0 &&
		    memory.host > most.host)
			most = memory;
	}
	env.position = (struct position){ 0 };
	return most.host > 0 ? most : job_memory(job, model, &env);
}

static void add_costs(struct table *table, size_t parameters, double flops, double bytes)
{
	table_add(table, "%zu", parameters);
	table_add(table, "%s", units_show_count(flops).text);
	table_add(table, "%s", units_show_bytes(bytes).text);
}

/* Returns the length of a prefix such as "h.3", or 0 if the layer is not in a numbered block. */
static size_t block_prefix(const char *name)
{
	for (const char *dot = name; (dot = strchr(dot, '.')); dot++) {
		size_t digits = strspn(dot + 1, "0123456789");

		if (digits && dot[1 + digits] == '.')
			return (size_t)(dot - name) + 1 + digits;
	}
	return 0;
}

/* Counts the rows from `first` to the end of its block; 1 if it is not in a block. */
static size_t block_rows(const struct model *model, size_t first)
{
	struct model_row head, row;
	size_t count = 1, prefix = model_row(model, first, &head) ? block_prefix(head.name) : 0;

	while (prefix && model_row(model, first + count, &row) &&
	       strncmp(row.name, head.name, prefix + 1) == 0)
		count++;
	return count;
}

/* True if the rows differ only in their blocks and their memory. */
static bool rows_match(const struct model *model, size_t i, size_t k)
{
	char shapes[2][SHAPE_TEXT];
	struct model_row a, b;

	return model_row(model, i, &a) && model_row(model, k, &b) && block_prefix(a.name) &&
	       strcmp(a.name + block_prefix(a.name), b.name + block_prefix(b.name)) == 0 &&
	       strcmp(a.layer, b.layer) == 0 && a.relu == b.relu && a.parameters == b.parameters &&
	       a.flops == b.flops &&
	       strcmp(shape_show(shapes[0], &a.output), shape_show(shapes[1], &b.output)) == 0;
}

/* Counts the copies that follow the block of `rows` rows at `first`. */
static size_t count_repeats(const struct model *model, size_t first, size_t rows)
{
	size_t matched = 0;

	while (rows_match(model, first + matched % rows, first + rows + matched))
		matched++;
	return matched / rows;
}

static struct model_row sum_rows(const struct model *model, size_t first, size_t count)
{
	struct model_row sum = { 0 }, row;

	for (size_t i = 0; i < count && model_row(model, first + i, &row); i++) {
		sum.parameters += row.parameters;
		sum.flops += row.flops;
		sum.bytes += row.bytes;
	}
	return sum;
}

/* Adds the block at `first`, and one row for its copies. Returns the index of the next row. */
static size_t add_block(struct table *table, const struct model *model, size_t first)
{
	struct model_row row;
	size_t rows = block_rows(model, first), end = first + rows;
	size_t repeats =
		model_row(model, SHORT_TABLE, &row) ? count_repeats(model, first, rows) : 0;

	for (size_t i = first; i < end && model_row(model, i, &row); i++) {
		char shape[SHAPE_TEXT];

		table_add(table, "%s", row.name);
		table_add(table, "%s%s", row.layer, row.relu ? " + relu" : "");
		table_add(table, "%s", shape_show(shape, &row.output));
		add_costs(table, row.parameters, row.flops, (double)row.bytes);
	}
	if (repeats < 2)
		return end;
	row = sum_rows(model, end, repeats * rows);
	table_add(table, "...");
	table_add(table, "%zu more such blocks", repeats);
	table_add(table, "%s", "");
	add_costs(table, row.parameters, row.flops, (double)row.bytes);
	return end + repeats * rows;
}

static void layers_print_table(const struct model *model)
{
	static const char *const heads[] = { "layer", "kind",	"output", "parameters",
					     "FLOPs", "memory", NULL };
	struct table table = { .align = "lllrrr" };
	struct model_row all = sum_rows(model, 0, SIZE_MAX), row;

	table_head(&table, heads);
	for (size_t i = 0; model_row(model, i, &row);)
		i = add_block(&table, model, i);
	table_add(&table, "all");
	table_add(&table, "loss %s", model_loss_name(model));
	table_add(&table, "%s", "");
	add_costs(&table, model_count(model), all.flops, (double)all.bytes);
	output_table(&table);
}

static void print_part(const char *name, double bytes)
{
	if (bytes > 0)
		printf("  %-16s %10s\n", name, units_show_bytes(bytes).text);
}

static void print_memory(const struct job *job, const struct job_memory *memory)
{
	printf(": %s\n", units_show_bytes(memory->host).text);
	print_part("weights", memory->weights);
	print_part("gradient", memory->gradient);
	print_part(job->optimizer.entry->name, memory->slots);
	print_part("activations", memory->gpu > 0 ? 0 : memory->arena);
	print_part("synchronisation", memory->sync + memory->messages);
	print_part("process", memory->process);
}

void layers_print(const struct job_load *load, const struct model *model, size_t ranks)
{
	const struct job *job = &load->job;
	struct job_memory memory = largest_rank(load, model, ranks);
	size_t samples = job_rank_batch(job, job_sync_world(job, ranks)),
	       part = job_part_batch(job, samples);

	layers_print_table(model);
	printf("compute per step (batch size %zu): %sFLOP\n", job->params.batch,
	       units_show_count(model_flops(model) * (double)job->params.batch).text);
	printf("memory per rank with %zu sample%s", samples, samples == 1 ? "" : "s");
	if (part < samples)
		printf(", %zu at a time", part);
	print_memory(job, &memory);
	printf("training samples: %s, mapped once per host\n",
	       units_show_bytes(load->sample_bytes).text);
	if (memory.gpu > 0)
		printf("GPU memory per rank: %s\n", units_show_bytes(memory.gpu).text);
	if (job->model_params.lora_rank)
		printf("frozen weights: %s, mapped once per host\n",
		       units_show_bytes(job_base_bytes(job, model)).text);
	printf("checkpoints: up to %s more per rank, only if that much is free\n",
	       units_show_bytes(memory.checkpoint).text);
}

static void add_memory(struct json *json, const struct job_memory *memory)
{
	json_add_count(json, "weights", (uint64_t)memory->weights);
	json_add_count(json, "gradient", (uint64_t)memory->gradient);
	json_add_count(json, "optimizer", (uint64_t)memory->slots);
	json_add_count(json, "arena", (uint64_t)memory->arena);
	json_add_count(json, "sync", (uint64_t)(memory->sync + memory->messages));
	json_add_count(json, "process", (uint64_t)memory->process);
	json_add_count(json, "all", (uint64_t)memory->host);
	json_add_count(json, "gpu", (uint64_t)memory->gpu);
	json_add_count(json, "checkpoint", (uint64_t)memory->checkpoint);
}

struct json *layers_json(const struct job_load *load, const struct model *model, size_t ranks)
{
	const struct job *job = &load->job;
	struct json *json = json_object_new(), *rows = json_add_array(json, "layers");
	size_t samples = job_rank_batch(job, job_sync_world(job, ranks));
	struct job_memory memory = largest_rank(load, model, ranks);
	struct model_row row;

	for (size_t i = 0; model_row(model, i, &row); i++) {
		struct json *layer = json_add_object(rows, NULL);

		json_add_text(layer, "name", row.name);
		json_add_text(layer, "layer", row.layer);
		json_add_bool(layer, "relu", row.relu);
		json_add_counts(layer, "output", row.output.dim, row.output.rank);
		json_add_count(layer, "parameters", row.parameters);
		json_add_count(layer, "flops", (uint64_t)row.flops);
		json_add_count(layer, "bytes", row.bytes);
	}
	json_add_text(json, "loss", model_loss_name(model));
	json_add_count(json, "parameters", model_count(model));
	json_add_count(json, "step_flops",
		       (uint64_t)(model_flops(model) * (double)job->params.batch));
	json_add_count(json, "rank_batch", samples);
	json_add_count(json, "micro_batch", job_part_batch(job, samples));
	add_memory(json_add_object(json, "memory"), &memory);
	json_add_count(json, "sample_bytes", (uint64_t)load->sample_bytes);
	if (job->model_params.lora_rank)
		json_add_count(json, "frozen_bytes", (uint64_t)job_base_bytes(job, model));
	return json;
}
