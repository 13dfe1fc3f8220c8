/* Loads datasets, through the cache for the formats that are parsed. */
#include "runtime/data/core/dataset_load.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/program.h"
#include "lib/system/stop.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_image.h"
#include "runtime/data/text/tokenizer.h"

struct conversion {
	const struct data_format *format;
	void *params;
	struct stored_schema stored; /* zeroed if the format has none */
	uint64_t seed;
	bool parts[2];		/* splits to convert */
	struct buf key;		/* without `parts` */
	struct opt_texts paths; /* files that exist; the strings are borrowed */
	uint64_t bytes;		/* their total size */
	bool missing;		/* a file does not exist, which matters only if it is read */
	bool uncached;		/* on request, or because a file has no stamp */
	const char *tokenizer;
};

static void add_paths(struct conversion *c, const struct opt *row)
{
	size_t count;
	char **paths = opt_files(row, c->params, &count);

	for (size_t i = 0; paths && i < count; i++) {
		struct file_stamp stamp;
		bool found = file_stamp_read(&stamp, paths[i], IGNORE_ERROR) == 0;

		buf_addf(&c->key, " %s", found ? "file" : "missing");
		c->missing |= !found;
		c->uncached |= !found && file_exists(paths[i]);
		if (!found)
			continue;
		ARRAY_APPEND(c->paths.values, c->paths.count, paths[i]);
		c->bytes += stamp.bytes;
		if (strcmp(row->key, "tokenizer") == 0)
			c->tokenizer = paths[i];
	}
}

static void add_key_text(struct buf *key, const char *text)
{
	buf_addf(key, " %zu:%s", text ? strlen(text) : 0, text ? text : "");
}

static void add_option(struct conversion *c, const struct opt *row)
{
	const void *field = (const char *)c->params + row->offset;
	const struct opt_interval *interval = field;
	const struct opt_counts *counts = field;
	const struct opt_texts *texts = field;
	struct buf *key = &c->key;

	buf_addf(key, "\n%s", row->key);
	switch (row->type) {
	case OPT_BOOL: buf_addf(key, " %d", *(const bool *)field); break;
	case OPT_CHOICE: buf_addf(key, " %d", *(const int *)field); break;
	case OPT_COUNT:
	case OPT_BYTES: buf_addf(key, " %zu", *(const size_t *)field); break;
	case OPT_REAL:
	case OPT_SECONDS: buf_addf(key, " %a", *(const double *)field); break;
	case OPT_INTERVAL: buf_addf(key, " %zu %a", interval->count, interval->seconds); break;
	case OPT_TEXT: add_key_text(key, *(char *const *)field); break;
	case OPT_PATH:
	case OPT_PATHS: add_paths(c, row); break;
	case OPT_TEXTS:
		for (size_t i = 0; i < texts->count; i++)
			add_key_text(key, texts->values[i]);
		break;
	case OPT_COUNTS:
		for (size_t i = 0; i < counts->count; i++)
			buf_addf(key, " %zu", counts->values[i]);
		break;
	case OPT_PART: break;
	}
}

static void describe_conversion(struct conversion *c)
{
	const struct stored_schema *stored = &c->stored;
	char build[DIGEST_HEX];

	program_build_id(build);
	buf_addf(&c->key, "dataset %s %s %llu %d", build, c->format->entry.name,
		 (unsigned long long)c->seed, stored->without_train + 2 * stored->agreed);
	for (const struct opt *row = c->format->entry.options; row && row->key; row++)
		add_option(c, row);
	buf_addf(&c->key, "\n");
	if (stored->schema)
		json_print(stored->schema, 0, &c->key);
}

static int load_each(const struct conversion *c, struct dataset *const splits[2], struct error *err)
{
	for (enum data_part part = DATA_TRAIN; part <= DATA_TEST; part++)
		if (splits[part] &&
		    c->format->load(c->params, part, c->seed, splits[part], err) < 0)
			return -1;
	return 0;
}

/* Returns NULL for an array that belongs to a spool. */
static void *allocated(const struct cache_writer *writer, void *array)
{
	uint64_t at;

	return cache_spool_of(writer, array, &at) ? NULL : array;
}

static void release_converted(struct dataset *data, const struct cache_writer *writer)
{
	data->floats = allocated(writer, data->floats);
	data->targets = allocated(writer, data->targets);
	data->rows = allocated(writer, data->rows);
	data->sparse.start = allocated(writer, data->sparse.start);
	data->sparse.index = allocated(writer, data->sparse.index);
	data->sparse.value = allocated(writer, data->sparse.value);
	dataset_release(data);
}

static int write_image(void *arg, struct cache_writer *writer, struct error *err)
{
	const struct conversion *c = arg;
	struct dataset splits[2] = { 0 };
	struct dataset *const wanted[2] = { c->parts[0] ? &splits[0] : NULL,
					    c->parts[1] ? &splits[1] : NULL };
	int status = c->format->convert ? c->format->convert(c->params, c->seed, writer, wanted[0],
							     wanted[1], err)
					: load_each(c, wanted, err);

	if (status == 0)
		status = dataset_image_write(writer, splits, &c->paths, err);
	release_converted(&splits[0], writer);
	release_converted(&splits[1], writer);
	return status;
}

static int load_image(struct conversion *c, struct dataset *const splits[2], struct error *err)
{
	SCOPED_FREE char *key = xasprintf("%d%d %s", c->parts[0], c->parts[1], buf_text(&c->key));
	struct cache_request request = { .key = c->uncached ? NULL : key,
					 .sources = (const char *const *)c->paths.values,
					 .source_count = c->paths.count,
					 .write = write_image,
					 .arg = c };
	struct cache_file *file = NULL;
	bool tokenized = false;
	int status = cache_file_open(&file, &request, err);

	if (status == 0)
		status = dataset_image_map(splits, file->fd, &c->paths, &tokenized, err);
	for (size_t i = 0; i < 2 && status == 0 && tokenized && c->tokenizer; i++)
		if (splits[i] && splits[i]->count &&
		    !(splits[i]->tokenizer = tokenizer_read(c->tokenizer, err)))
			status = -1;
	cache_file_close(file);
	return status;
}

/* True if the error is in a file of the options that start with `prefix`. */
static bool blames(const struct conversion *c, const char *prefix, const struct error *err)
{
	for (const struct opt *row = c->format->entry.options; row->key; row++) {
		size_t count;
		char **paths = opt_files(row, c->params, &count);

		for (size_t i = 0; paths && i < count; i++)
			if (strncmp(row->key, prefix, strlen(prefix)) == 0 &&
			    strcmp(err->at.file, paths[i]) == 0)
				return true;
	}
	return false;
}

/* A large input is converted whole even if only one split is needed, so that all commands share one
 * file. An error in the other split must not fail the call, though. */
static int load_parsed(struct conversion *c, struct dataset *const splits[2], struct error *err)
{
	bool large;

	describe_conversion(c);
	large = c->bytes >= CACHE_SMALL_BYTES;
	if (!large && !c->format->convert)
		return load_each(c, splits, err);
	if (large && !c->missing && !c->uncached && !c->stored.without_train &&
	    !(splits[0] && splits[1])) {
		c->parts[0] = c->parts[1] = true;
		if (load_image(c, splits, err) == 0)
			return 0;
		if (stop_signal() || blames(c, splits[DATA_TRAIN] ? "train" : "test", err))
			return -1;
	}
	c->parts[0] = splits[0];
	c->parts[1] = splits[1];
	return load_image(c, splits, err);
}

static int load_splits(const struct part *format, uint64_t seed, bool uncached,
		       struct dataset *train, struct dataset *test, struct error *err)
{
	struct dataset *const splits[2] = { train, test };
	struct conversion c = { .format = PART_AS(format, struct data_format),
				.params = format->params,
				.seed = seed,
				.uncached = uncached };
	int status;

	if (stored_of(format))
		c.stored = *stored_of(format);
	for (size_t i = 0; i < 2; i++)
		if (splits[i])
			*splits[i] = (struct dataset){ 0 };
	status = c.format->parsed ? load_parsed(&c, splits, err) : load_each(&c, splits, err);
	for (size_t i = 0; i < 2 && status < 0; i++)
		if (splits[i])
			dataset_release(splits[i]);
	buf_release(&c.key);
	free(c.paths.values);
	return status;
}

int dataset_load(const struct part *format, uint64_t seed, struct dataset *train,
		 struct dataset *test, struct error *err)
{
	return load_splits(format, seed, false, train, test, err);
}

int dataset_load_uncached(const struct part *format, uint64_t seed, struct dataset *train,
			  struct dataset *test, struct error *err)
{
	return load_splits(format, seed, true, train, test, err);
}

int dataset_describe(const struct part *format, uint64_t seed, struct dataset *out,
		     struct error *err)
{
	const struct data_format *chosen = PART_AS(format, struct data_format);

	*out = (struct dataset){ 0 };
	if (!chosen->describe)
		return dataset_load(format, seed, out, NULL, err);
	if (chosen->describe(format->params, out, err) == 0)
		return 0;
	dataset_release(out);
	return -1;
}
