/* A hash table of the keys of settings and of all sections above them. */
#include "lib/config/setting_index.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/hash.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"

enum { FIRST_CAPACITY = 16 };

/* Slot of a key, or the empty one that it would take. */
static struct setting_extent *seek(const struct setting_index *index, const struct setting *entries,
				   const char *key, size_t length, uint64_t hash)
{
	size_t at = hash & (index->capacity - 1);
	struct setting_extent *slot = &index->slots[at];

	while (slot->count &&
	       (slot->length != length || memcmp(entries[slot->first].key, key, length) != 0)) {
		at = (at + 1) & (index->capacity - 1);
		slot = &index->slots[at];
	}
	return slot;
}

static void setting_index_grow(struct setting_index *index, const struct setting *entries)
{
	struct setting_index larger = { .capacity = index->capacity ? 2 * index->capacity
								    : FIRST_CAPACITY,
					.used = index->used };

	if (index->used < index->capacity / 2)
		return;
	larger.slots = xcalloc(larger.capacity, sizeof(*larger.slots));
	for (size_t i = 0; i < index->capacity; i++) {
		const struct setting_extent *slot = &index->slots[i];
		const char *key = slot->count ? entries[slot->first].key : "";

		if (slot->count)
			*seek(&larger, entries, key, slot->length,
			      hash_add(HASH_EMPTY, key, slot->length)) = *slot;
	}
	free(index->slots);
	*index = larger;
}

void setting_index_add(struct setting_index *index, const struct setting *entries, size_t i,
		       size_t known)
{
	const char *key = entries[i].key;
	size_t from = 0, length = strcspn(key, ".");
	uint64_t hash = HASH_EMPTY;

	for (;; length = from + 1 + strcspn(key + from + 1, ".")) {
		struct setting_extent *slot;

		hash = hash_add(hash, key + from, length - from);
		from = length;
		setting_index_grow(index, entries);
		slot = seek(index, entries, key, length, hash);
		if (length > known) {
			if (slot->count++ == 0) {
				*slot = (struct setting_extent){ i, 1, 0, length };
				index->used++;
			}
		} else if (slot->own == i + 1) {
			slot->own = 0;
		}
		if (key[length] == '\0') {
			slot->own = slot->own ? slot->own : i + 1;
			return;
		}
	}
}

const struct setting_extent *setting_index_find(const struct setting_index *index,
						const struct setting *entries, const char *key)
{
	size_t length = strlen(key);
	const struct setting_extent *slot =
		index->capacity
			? seek(index, entries, key, length, hash_add(HASH_EMPTY, key, length))
			: NULL;

	return slot && slot->count ? slot : NULL;
}

void setting_index_release(struct setting_index *index)
{
	free(index->slots);
	*index = (struct setting_index){ 0 };
}
