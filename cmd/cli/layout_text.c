/* Describes a layout of replicas and stages to the user. */
#include "cmd/cli/layout_text.h"

#include <math.h>

#include "cmd/cli/output.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"

enum { HOSTS_SHOWN = 8, STAGES_SHOWN = 12 };

static void add_cuts(const struct json *layout, struct buf *out)
{
	const struct json *blocks = json_get(layout, "blocks");

	for (size_t i = 0; i < json_size(blocks); i++) {
		if (i == STAGES_SHOWN) {
			buf_addf(out, "+...");
			return;
		}
		buf_addf(out, "%s%.0f", i ? "+" : "", json_number(json_at(blocks, i), 0));
	}
}

static void add_spare(const struct json *spare, struct buf *out)
{
	for (size_t i = 0; i < json_size(spare) && i < HOSTS_SHOWN; i++) {
		const char *host = json_text(json_at(spare, i));

		buf_addf(out, "%s%s", i ? ", " : "; spare ranks on ", host ? host : "");
	}
	if (json_size(spare) > HOSTS_SHOWN)
		buf_addf(out, " and %zu more", json_size(spare) - HOSTS_SHOWN);
}

void layout_describe(const struct json *layout, struct buf *out)
{
	unsigned long long stages = json_get_count(layout, "stages", 1);
	unsigned long long replicas = json_get_count(layout, "replicas", 1);
	double step_s = json_get_real(layout, "step_s", NAN);

	buf_addf(out, "%llu replica%s of %llu stage%s", replicas, replicas == 1 ? "" : "s", stages,
		 stages == 1 ? "" : "s");
	if (stages > 1) {
		buf_addf(out, " with ");
		add_cuts(layout, out);
		buf_addf(out, " blocks");
	}
	if (json_get_count(layout, "tensor", 1) > 1)
		buf_addf(out, ", %llu ranks per stage", json_get_count(layout, "tensor", 1));
	if (!isnan(step_s))
		buf_addf(out, ", predicted %.3g s per step", step_s);
	add_spare(json_get(layout, "spare"), out);
}

static void add_size(struct table *table, const struct json *from, const char *key)
{
	double bytes = json_get_real(from, key, NAN);

	table_add(table, "%s", isnan(bytes) ? "-" : units_show_bytes(bytes).text);
}

static void add_time(struct table *table, const struct json *from, const char *key)
{
	output_add_real(table, json_get_real(from, key, NAN) * 1e3, 1, "");
}

static void add_blocks(struct table *table, const struct json *rank)
{
	unsigned long long first = json_get_count(rank, "first_block", 0);
	unsigned long long count = json_get_count(rank, "blocks", 0);
	SCOPED_BUF struct buf text = { 0 };

	if (count > 0)
		buf_addf(&text, "%llu", first);
	if (count > 1)
		buf_addf(&text, "-%llu", first + count - 1);
	if (json_get_count(rank, "stage", 0) == 0)
		buf_addf(&text, "%sembedding, head", count ? ", " : "");
	table_add(table, "%s", buf_text(&text));
}

void layout_table(const struct json *layout, struct table *table)
{
	const struct json *ranks = json_get(layout, "ranks");
	bool has_gpus = json_get(json_at(ranks, 0), "gpu_memory_bytes");

	table->align = has_gpus ? "lrrrlrrrrr" : "lrrrlrrrr";
	table_head(table, (const char *const[]){ "host", "rank", "replica", "stage", "blocks",
						 "memory", "host has", NULL });
	if (has_gpus)
		table_add(table, "GPU memory");
	table_head(table, (const char *const[]){ "compute ms", "transfer ms", NULL });
	for (size_t i = 0; i < json_size(ranks); i++) {
		const struct json *rank = json_at(ranks, i);

		table_add(table, "%s", json_get_text_or(rank, "host", ""));
		table_add(table, "%llu", json_get_count(rank, "rank", 0));
		table_add(table, "%llu", json_get_count(rank, "replica", 0));
		table_add(table, "%llu", json_get_count(rank, "stage", 0));
		add_blocks(table, rank);
		add_size(table, rank, "memory_bytes");
		add_size(table, rank, "host_memory_bytes");
		if (has_gpus)
			add_size(table, rank, "gpu_memory_bytes");
		add_time(table, rank, "compute_s");
		add_time(table, rank, "transfer_s");
	}
}

void layout_candidates(const struct json *layout, struct table *table)
{
	static const char *const head[] = { "stages",	   "replicas",	     "step ms", "bubble ms",
					    "exchange ms", "memory lacking", "blocks",	NULL };
	const struct json *candidates = json_get(layout, "candidates");

	table->align = "rrrrrrl";
	table_head(table, head);
	for (size_t i = 0; i < json_size(candidates); i++) {
		const struct json *candidate = json_at(candidates, i);
		SCOPED_BUF struct buf cuts = { 0 };

		table_add(table, "%llu", json_get_count(candidate, "stages", 0));
		table_add(table, "%llu", json_get_count(candidate, "replicas", 0));
		add_time(table, candidate, "step_s");
		add_time(table, candidate, "bubble_s");
		add_time(table, candidate, "exchange_s");
		add_size(table, json_get_real(candidate, "missing_bytes", 0) > 0 ? candidate : NULL,
			 "missing_bytes");
		add_cuts(candidate, &cuts);
		table_add(table, "%s", buf_text(&cuts));
	}
}
