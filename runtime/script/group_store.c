/* The keys and values behind a script's torch.distributed.Store. */
#include "runtime/script/group_store.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"

/* Keep in sync with dstrain/_group/store.py. */
enum operation { SET, GET, ADD, APPEND, COMPARE_SET, DELETE, KEYS };

struct group_store_entry {
	struct buf key, value;
};

struct query {
	enum operation operation;
	struct buf key, value, expected;
};

static struct buf take_field(struct wire *wire)
{
	struct buf field = { 0 };
	size_t length;
	const void *bytes = wire_get_bytes(wire, &length);

	buf_add(&field, length ? bytes : "", length);
	return field;
}

static bool same_bytes(const struct buf *a, const struct buf *b)
{
	return a->length == b->length && memcmp(buf_text(a), buf_text(b), a->length) == 0;
}

/* Searches from the end, because recent keys are the most likely. */
static struct group_store_entry *find_entry(const struct group_store *store, const struct buf *key)
{
	for (size_t i = store->count; i-- > 0;)
		if (same_bytes(&store->entries[i].key, key))
			return &store->entries[i];
	return NULL;
}

static struct group_store_entry *add_entry(struct group_store *store, const struct buf *key)
{
	struct group_store_entry entry = { 0 };

	buf_add(&entry.key, key->data, key->length);
	ARRAY_APPEND(store->entries, store->count, entry);
	return &store->entries[store->count - 1];
}

static void remove_entry(struct group_store *store, struct group_store_entry *entry)
{
	buf_release(&entry->key);
	buf_release(&entry->value);
	*entry = store->entries[--store->count];
}

/* Counters are decimal text, as in PyTorch's stores. A new one is empty. */
static bool parse_number(long long *out, const struct buf *number)
{
	const char *text = number->length ? number->data : "0";
	bool negative = *text == '-';
	uint64_t size;

	return units_count(&size, text + negative, IGNORE_ERROR) == 0 &&
	       !__builtin_mul_overflow(size, negative ? -1 : 1, out);
}

static bool add_number(struct buf *value, const struct buf *amount)
{
	long long sum, addend;

	if (!parse_number(&sum, value) || !parse_number(&addend, amount) ||
	    __builtin_add_overflow(sum, addend, &sum))
		return false;
	buf_release(value);
	buf_addf(value, "%lld", sum);
	return true;
}

static bool run_query(struct group_store *store, const struct query *query, struct buf *result)
{
	struct group_store_entry *entry = find_entry(store, &query->key);
	enum operation operation = query->operation;
	bool matches = operation == COMPARE_SET &&
		       same_bytes(entry ? &entry->value : &(struct buf){ 0 }, &query->expected);

	if (operation == KEYS) {
		for (size_t i = 0; i < store->count; i++)
			wire_put_bytes(result, store->entries[i].key.data,
				       store->entries[i].key.length);
		return true;
	}
	if (!entry && (operation == SET || operation == ADD || operation == APPEND || matches))
		entry = add_entry(store, &query->key);
	if (!entry || (operation == ADD && !add_number(&entry->value, &query->value)))
		return false;
	if (operation == SET || matches)
		buf_release(&entry->value);
	if (operation == SET || operation == APPEND || matches)
		buf_add(&entry->value, query->value.data, query->value.length);
	if (operation == GET || operation == ADD || operation == COMPARE_SET)
		buf_add(result, buf_text(&entry->value), entry->value.length);
	if (operation == DELETE)
		remove_entry(store, entry);
	return true;
}

void group_store_query(struct group_store *store, const void *query, size_t length,
		       struct buf *answer)
{
	struct wire wire = wire_reader(query, length);
	struct query parsed = { .operation = (enum operation)wire_get_u8(&wire) };
	SCOPED_BUF struct buf result = { 0 };

	parsed.key = take_field(&wire);
	parsed.value = take_field(&wire);
	parsed.expected = take_field(&wire);
	wire_put_u8(answer, !wire.failed && run_query(store, &parsed, &result));
	buf_add(answer, buf_text(&result), result.length);
	buf_release(&parsed.key);
	buf_release(&parsed.value);
	buf_release(&parsed.expected);
}

void group_store_release(struct group_store *store)
{
	while (store->count > 0)
		remove_entry(store, store->entries);
	free(store->entries);
	store->entries = NULL;
}
