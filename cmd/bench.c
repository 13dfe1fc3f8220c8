/* dstrain bench: measures a collective between hosts and prints a table like that of nccl-tests. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/train_setup.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/orchestrator/launch.h"
#include "lib/protocol/control.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/coll/coll.h"
#include "runtime/transport/transport.h"
#include "runtime/worker/bench_kind.h"

#define LARGEST_BYTES 8589934592.0 /* 8 GiB */

struct bench_flags {
	struct train_flags train;
	size_t begin_bytes, end_bytes, factor, iters;
};

/* A recipe has to name a model and data; the workers of a benchmark build neither. */
static const char recipe[] = "data: {format: synthetic, samples: 1, features: 1, classes: 2}\n"
			     "model: {preset: softmax}\n"
			     "train: {batch: 10000000}\n"
			     "hosts: local:2\n";

struct bench {
	const struct bench_flags *flags;
	struct train train;
	struct job_load load;
	const struct bench_kind *kind;
	uint32_t world;
	struct control_row *rows; /* [row_count] */
	size_t row_count;
	unsigned long long wrong; /* elements of all rows */
};

static const char *algorithm(const struct bench *bench)
{
	return coll_algorithm_names[bench->load.job.sync_params.allreduce];
}

/* Bytes per second, in units of 1e9. */
static double algbw(const struct control_row *row)
{
	return (double)row->bytes / row->seconds * 1e-9;
}

static void print_head(const struct bench *bench)
{
	printf("# dstrain %s: %s, %u ranks, %zu host%s, transport %s, algorithm %s\n",
	       DSTRAIN_VERSION, bench->kind->name, bench->world, bench->train.hosts.count,
	       bench->train.hosts.count == 1 ? "" : "s", bench->load.job.transport.entry->name,
	       algorithm(bench));
	printf("#%11s %13s %7s %7s %11s %8s %8s %7s\n", "size", "count", "type", "redop", "time",
	       "algbw", "busbw", "#wrong");
	printf("#%11s %13s %7s %7s %11s %8s %8s\n", "(B)", "(elements)", "", "", "(us)", "(GB/s)",
	       "(GB/s)");
	fflush(stdout);
}

static int take_row(void *arg, const struct control_frame *frame, struct error *err)
{
	struct bench *bench = arg;
	struct control_row row;

	if (control_get_row(&row, frame, err) < 0)
		return -1;
	ARRAY_APPEND(bench->rows, bench->row_count, row);
	bench->wrong += row.wrong;
	if (bench->flags->train.common.json)
		return 0;
	if (bench->row_count == 1)
		print_head(bench);
	printf("%12llu %13llu %7s %7s %11.1f %8.3f %8.3f %7llu\n", (unsigned long long)row.bytes,
	       (unsigned long long)row.count, "float", bench->kind->redop, row.seconds * 1e6,
	       algbw(&row), algbw(&row) * bench_kind_bus(bench->kind, bench->world),
	       (unsigned long long)row.wrong);
	fflush(stdout);
	return 0;
}

static struct json *row_json(const struct bench *bench, const struct control_row *row)
{
	struct json *json = json_object_new();

	json_add_count(json, "size", row->bytes);
	json_add_count(json, "count", row->count);
	json_add_text(json, "type", "float");
	json_add_text(json, "redop", bench->kind->redop);
	json_add_real(json, "time_us", row->seconds * 1e6);
	json_add_real(json, "algbw_gb_s", algbw(row));
	json_add_real(json, "busbw_gb_s", algbw(row) * bench_kind_bus(bench->kind, bench->world));
	json_add_count(json, "wrong", row->wrong);
	json_add_count(json, "iterations", row->iterations);
	return json;
}

/* Transport settings, defaults included. */
static struct json *settings_json(const struct settings *resolved)
{
	struct json *json = json_object_new();

	for (size_t i = 0; i < resolved->count; i++) {
		const struct setting *setting = &resolved->entries[i];

		if (strncmp(setting->key, "transport.", 10) == 0 && setting->count == 1)
			json_add_text(json, setting->key, setting->values[0]);
	}
	return json;
}

static void bench_print_json(const struct bench *bench, int status, const struct error *err)
{
	struct json *json = json_object_new(), *rows = json_array_new();

	json_add_text(json, "version", DSTRAIN_VERSION);
	json_add_count(json, "exit_status", (uint64_t)status);
	if (err->text[0])
		json_add_text(json, "error", err->text);
	json_add_text(json, "collective", bench->kind->name);
	json_add_count(json, "world", bench->world);
	json_add_count(json, "hosts", bench->train.hosts.count);
	json_add_text(json, "transport", bench->load.job.transport.entry->name);
	json_add_text(json, "algorithm", algorithm(bench));
	json_add(json, "settings", settings_json(&bench->load.resolved));
	for (size_t i = 0; i < bench->row_count; i++)
		json_add(rows, NULL, row_json(bench, &bench->rows[i]));
	json_add(json, "rows", rows);
	output_json(json);
	json_free(json);
}

/* Checks flags beyond the range of each. */
static int check_flags(const struct bench *bench, struct error *err)
{
	const struct bench_flags *flags = bench->flags;

	if (flags->begin_bytes > flags->end_bytes)
		return error_set(err,
				 "--begin (%zu bytes) must not be larger than --end (%zu bytes)",
				 flags->begin_bytes, flags->end_bytes);
	for (size_t i = 0; i < flags->train.job.set.count; i++) {
		const char *key = flags->train.job.set.values[i];

		if (strncmp(key, "transport.", 10) != 0 && strncmp(key, "transport=", 10) != 0 &&
		    strncmp(key, "sync.allreduce=", 15) != 0)
			return error_set(err,
					 "--set: '%s' has no effect on a benchmark; only "
					 "transport.* and sync.allreduce can be set",
					 key);
	}
	return 0;
}

/* Checks the sizes against the number of ranks. */
static int check_world(struct bench *bench, struct error *err)
{
	size_t ranks = hosts_slots(&bench->train.hosts), bytes = bench->flags->begin_bytes;

	if (ranks < 2)
		return error_set(err, "a collective needs at least 2 ranks; use --hosts local:2");
	bench->world = (uint32_t)ranks;
	if (bench_kind_count(bench->kind, bytes, bench->world) > 0)
		return 0;
	return error_set(err,
			 "--begin: %zu bytes is too small for %s on %zu ranks; the minimum is %zu",
			 bytes, bench->kind->name, ranks, ranks * 16);
}

/* Starts the ranks and waits for their end. */
static int bench_measure(struct bench *bench, struct error *err)
{
	const struct bench_flags *flags = bench->flags;
	SCOPED_FREE char *collective = xstrdup(bench->kind->name);
	struct control_bench sizes = { .collective = collective,
				       .first_bytes = flags->begin_bytes,
				       .last_bytes = flags->end_bytes,
				       .factor = flags->factor,
				       .iterations = flags->iters };
	SCOPED_BUF struct buf text = { 0 };
	struct launch launched = {
		.hosts = &bench->train.hosts,
		.files = &bench->train.files,
		.threads = PART_AS(&bench->load.job.transport, struct transport)->threads,
		.fanout = flags->train.fanout,
		.bench = &sizes,
		.supervise = { .measured = take_row, .measured_arg = bench },
	};
	enum supervise_end end;

	settings_print(&bench->load.resolved, &text);
	launched.recipe = buf_text(&text);
	end = launch(&launched, err);
	if (end != SUPERVISE_DONE) {
		log_error("%s", err->text);
		fputs(buf_text(&launched.supervise.report), stderr);
	}
	buf_release(&launched.supervise.report);
	return train_exit_status(end);
}

static int refuse_unknown(const char *name, struct error *err)
{
	size_t count = 0;

	while (bench_kind_names[count])
		count++;
	return output_unknown("collective", name, bench_kind_names, count, "dstrain bench --help",
			      err);
}

static int bench_prepare(struct bench *bench, struct error *err)
{
	const struct bench_flags *flags = bench->flags;
	const char *name = flags->train.common.operands[0];

	bench->kind = bench_kind_find(name);
	if (!bench->kind)
		return refuse_unknown(name, err);
	if (check_flags(bench, err) < 0)
		return -1;
	if (job_load_text(&bench->load, recipe, "bench", &flags->train.job) < 0) {
		job_load_report(&bench->load);
		return error_set(err, "the benchmark was not started");
	}
	if (train_hosts(&bench->train, bench->load.job.params.hosts, err) < 0)
		return -1;
	return check_world(bench, err);
}

static int measure_and_report(struct bench *bench)
{
	struct error err = { "" };
	int status = EXIT_FAILED;

	if (train_files(&bench->train, &err) < 0)
		log_error("%s", err.text);
	else
		status = bench_measure(bench, &err);
	if (status == EXIT_DONE && bench->wrong > 0) {
		error_set(&err, "verification failed: %llu elements have incorrect values",
			  bench->wrong);
		status = output_failure(EXIT_FAILED, &err);
	}
	if (bench->flags->train.common.json)
		bench_print_json(bench, status, &err);
	return status;
}

static int bench_main(const struct flags *common)
{
	const struct bench_flags *flags = FLAGS_AS(common, struct bench_flags);
	struct bench bench = { .flags = flags, .train = { .flags = &flags->train } };
	struct error err;
	int status = EXIT_USAGE;

	bench.train.load = &bench.load;
	stop_install(false);
	if (bench_prepare(&bench, &err) == 0)
		status = measure_and_report(&bench);
	else
		log_error("%s", err.text);
	free(bench.rows);
	train_release(&bench.train);
	job_load_release(&bench.load);
	return status;
}

#define TO(field) offsetof(struct bench_flags, field)

static const struct flag bench_flag_table[] = {
	{ FLAG_HOSTS(TO(train.job.hosts)) },
	{ FLAG_SET(TO(train.job.set)) },
	{ FLAG_EMULATE(TO(train.job.emulate)) },
	{ FLAG_FANOUT(TO(train.fanout)) },
	{ { "begin", OPT_BYTES, TO(begin_bytes), "4K", "smallest message size", .min = 4,
	    .max = LARGEST_BYTES },
	  "SIZE",
	  'b' },
	{ { "end", OPT_BYTES, TO(end_bytes), "256M", "largest message size", .min = 4,
	    .max = LARGEST_BYTES },
	  "SIZE",
	  'e' },
	{ { "factor", OPT_COUNT, TO(factor), "2", "multiplier between sizes", .min = 2,
	    .max = 1024 },
	  "COUNT",
	  'f' },
	{ { "iters", OPT_COUNT, TO(iters), "0",
	    "iterations per size (default: enough to fill 0.2 s)", .min = 0, .max = 100000 },
	  "COUNT",
	  'n' },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item bench_examples[] = {
	{ "bench allreduce -H node1:4,node2:4", "Benchmark allreduce on two hosts" },
	{ "bench allgather -H local:4 -b 1M -e 64M", "Test sizes from 1 MiB to 64 MiB only" },
	{ 0 },
};

const struct command bench_command = {
	.name = "bench",
	.operands = "COLLECTIVE",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_WORD,
	.words = bench_kind_names,
	.flags = bench_flag_table,
	.flags_size = sizeof(struct bench_flags),
	.summary = "Benchmark a collective operation between hosts",
	.details = "COLLECTIVE is allreduce, reduce_scatter, allgather, broadcast or sendrecv. "
		   "Starts one worker per slot, then times and verifies the collective on floats "
		   "for each size from --begin to --end.\n"
		   "The columns are the same as in nccl-tests: algbw is size divided by time, "
		   "busbw scales algbw to be comparable with the link bandwidth, and #wrong counts "
		   "incorrect elements.",
	.examples = bench_examples,
	.manual = "dstrain-network",
	.run = bench_main,
};
