/*
 * The parsed rows of a table, in blocks in a scratch file. A block has a byte for each field that
 * gives its encoding, then the values field by field, then the words. Most numbers in tables have
 * few digits, so a field is stored as int32 with a common decimal exponent if that is exact.
 */
#include "runtime/data/table/row_store.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/stream/pipeline.h"
#include "lib/system/cache_file.h"
#include "lib/system/limit.h"
#include "lib/system/spool.h"

static const double scales[] = { 1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9 };

enum { AS_DOUBLES = ARRAY_SIZE(scales), AS_ZEROS }; /* other encodings index `scales` */
enum { PACKED_NAN = INT32_MIN, PACKED_MINUS_ZERO };

struct row_extent {
	uint64_t at;
	size_t first, count, word_count;
};

void row_block_reset(struct row_block *block, size_t fields, size_t rows)
{
	block->count = block->word_count = 0;
	block->stride = rows;
	if (block->values && fields * rows <= block->capacity)
		return;
	free(block->values);
	block->capacity = fields * (rows + rows / 8);
	block->values = xcalloc(block->capacity, sizeof(*block->values));
}

void row_block_reserve_words(struct row_block *block, size_t count)
{
	if (block->words && count <= block->word_capacity)
		return;
	block->word_capacity = 2 * count + 1;
	block->words = xrealloc(block->words, block->word_capacity, sizeof(*block->words));
}

void row_block_release(struct row_block *block)
{
	free(block->values);
	free(block->words);
	*block = (struct row_block){ 0 };
}

/* Returns false if a value would not be restored exactly. */
static bool pack_scaled(char *out, const double *x, size_t count, double scale)
{
	for (size_t i = 0; i < count; i++) {
		double scaled = x[i] * scale;
		int32_t packed = PACKED_NAN;

		if (fabs(scaled) < 2e9) {
			packed = (int32_t)(scaled + copysign(0.5, scaled));
			if (packed / scale != x[i])
				return false;
			if (packed == 0 && signbit(x[i]))
				packed = PACKED_MINUS_ZERO;
		} else if (!isnan(scaled)) {
			return false;
		}
		memcpy(out + i * sizeof(packed), &packed, sizeof(packed));
	}
	return true;
}

static bool are_zeros(const double *x, size_t count)
{
	while (count > 0 && x[count - 1] == 0 && !signbit(x[count - 1]))
		count--;
	return count == 0;
}

static size_t packed_bytes(char encoding, size_t count)
{
	if (encoding == AS_ZEROS)
		return 0;
	return count * (encoding == AS_DOUBLES ? sizeof(double) : sizeof(int32_t));
}

void row_block_pack(const struct row_block *block, size_t first, size_t end, struct buf *out)
{
	for (size_t field = first; field < end; field++) {
		const double *x = row_field(block, field);
		char *to = buf_reserve(out, block->count * sizeof(*x));
		size_t encoding = are_zeros(x, block->count) ? AS_ZEROS : 0;

		while (encoding < AS_DOUBLES && !pack_scaled(to, x, block->count, scales[encoding]))
			encoding++;
		if (encoding == AS_DOUBLES)
			memcpy(to, x, block->count * sizeof(*x));
		out->data[field] = (char)encoding;
		out->length += packed_bytes((char)encoding, block->count);
	}
}

static void unpack_field(double *x, const char *from, size_t count, char encoding)
{
	double scale;

	if (encoding == AS_ZEROS) {
		memset(x, 0, count * sizeof(*x));
		return;
	}
	if (encoding == AS_DOUBLES) {
		memcpy(x, from, count * sizeof(*x));
		return;
	}
	scale = scales[(size_t)encoding];
	for (size_t i = 0; i < count; i++) {
		int32_t packed;

		memcpy(&packed, from + i * sizeof(packed), sizeof(packed));
		x[i] = packed > PACKED_MINUS_ZERO ? packed / scale
		       : packed == PACKED_NAN	  ? NAN
						  : -0.0;
	}
}

int row_store_add(struct row_store *store, const struct row_block *block, const struct buf *packed,
		  struct error *err)
{
	ARRAY_APPEND(store->blocks, store->block_count,
		     (struct row_extent){ .at = spool_length(store->spool),
					  .first = store->count,
					  .count = block->count,
					  .word_count = block->word_count });
	store->count += block->count;
	if (spool_append(store->spool, packed->data, packed->length, err) < 0)
		return -1;
	return block->word_count ? spool_append(store->spool, block->words,
						block->word_count * sizeof(*block->words), err)
				 : 0;
}

struct row_pass {
	const struct row_store *store;
	const struct row_scan *scan;
	size_t next;
	struct row_loader loaders[ROW_THREADS];
};

static int take_block(void *arg, size_t thread, struct error *err)
{
	struct row_pass *pass = arg;

	(void)err;
	if (pass->next == pass->store->block_count)
		return 0;
	pass->loaders[thread].extent = &pass->store->blocks[pass->next++];
	return 1;
}

static void select_words(struct row_block *block, const double *counts, const uint64_t *members)
{
	const uint32_t *from = block->words;

	block->word_count = 0;
	for (size_t i = 0; i < block->count; from += (size_t)counts[i++]) {
		if (!row_is_member(members, block->first + i))
			continue;
		memmove(block->words + block->word_count, from, (size_t)counts[i] * sizeof(*from));
		block->word_count += (size_t)counts[i];
	}
}

static void select_rows(struct row_block *block, const struct row_scan *scan)
{
	size_t count = block->count, first = block->first, kept = 0;
	const uint64_t *members = scan->members;

	if (block->word_count)
		select_words(block, row_field(block, scan->fields - 1), members);
	for (size_t field = 0; field < scan->fields; field++) {
		double *x = row_field(block, field);

		kept = 0;
		for (size_t i = 0; i < count; i++) {
			x[kept] = x[i];
			kept += row_is_member(members, first + i);
		}
	}
	block->count = kept;
}

static int read_block(const struct row_store *store, const struct row_scan *scan,
		      struct row_loader *loader, struct error *err)
{
	struct row_block *block = &loader->block;
	size_t count = loader->extent->count, end = scan->first + scan->fields, bytes = 0;
	char *encodings = buf_reserve(&loader->encodings, store->fields), *packed;
	uint64_t at = loader->extent->at + store->fields;

	if (spool_read(store->spool, loader->extent->at, encodings, end, err) < 0)
		return -1;
	for (size_t field = 0; field < scan->first; field++)
		at += packed_bytes(encodings[field], count);
	for (size_t field = scan->first; field < end; field++)
		bytes += packed_bytes(encodings[field], count);
	packed = buf_reserve(&loader->packed, bytes);
	row_block_reset(block, scan->fields, count);
	block->first = loader->extent->first;
	block->count = count;
	block->word_count = scan->words ? loader->extent->word_count : 0;
	row_block_reserve_words(block, block->word_count);
	if (spool_read(store->spool, at, packed, bytes, err) < 0 ||
	    spool_read(store->spool, at + bytes, block->words,
		       block->word_count * sizeof(*block->words), err) < 0)
		return -1;
	for (size_t field = scan->first; field < end; field++) {
		unpack_field(row_field(block, field - scan->first), packed, count,
			     encodings[field]);
		packed += packed_bytes(encodings[field], count);
	}
	if (scan->members)
		select_rows(block, scan);
	return 0;
}

static void loader_release(struct row_loader *loader)
{
	row_block_release(&loader->block);
	buf_release(&loader->encodings);
	buf_release(&loader->packed);
}

static int load_block(void *arg, size_t thread, struct error *err)
{
	struct row_pass *pass = arg;

	if (read_block(pass->store, pass->scan, &pass->loaders[thread], err) < 0)
		return -1;
	if (pass->scan->prepare)
		pass->scan->prepare(pass->scan->arg, &pass->loaders[thread].block, thread);
	return 0;
}

static int visit_block(void *arg, size_t thread, struct error *err)
{
	struct row_pass *pass = arg;
	const struct table_conversion *conversion = pass->store->conversion;

	if (cache_progress(conversion->writer, (uint64_t)conversion->done, err) < 0)
		return -1;
	return pass->scan->visit(pass->scan->arg, &pass->loaders[thread].block, thread, err);
}

int row_store_scan(const struct row_store *store, const struct row_scan *scan, struct error *err)
{
	struct row_pass pass = { .store = store, .scan = scan };
	struct pipeline pipeline = { take_block, load_block, visit_block, &pass };
	size_t threads = store->block_count > 1 ? limit_cpus() : 1;
	int status;

	if (scan->fields == 0)
		return 0;
	if (spool_flush(store->spool, err) < 0)
		return -1;
	status = pipeline_run(&pipeline, threads < ROW_THREADS ? threads : ROW_THREADS, err);
	for (size_t i = 0; i < ROW_THREADS; i++)
		loader_release(&pass.loaders[i]);
	return status;
}

bool row_next(struct row_cursor *cursor, double *value)
{
	const struct row_store *store = cursor->store;
	const struct table_conversion *conversion = store->conversion;

	while (cursor->next_row == cursor->loader.block.count) {
		if (cursor->next_block == store->block_count)
			return false;
		cursor->loader.extent = &store->blocks[cursor->next_block++];
		cursor->next_row = 0;
		if (spool_flush(store->spool, cursor->err) < 0 ||
		    read_block(store, &cursor->scan, &cursor->loader, cursor->err) < 0 ||
		    cache_progress(conversion->writer, (uint64_t)conversion->done, cursor->err) <
			    0) {
			cursor->status = -1;
			return false;
		}
	}
	*value = cursor->loader.block.values[cursor->next_row++];
	return true;
}

void row_cursor_release(struct row_cursor *cursor)
{
	loader_release(&cursor->loader);
}
