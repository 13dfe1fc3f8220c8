/* A hash table of the keys of settings and of all sections above them. */
#ifndef DSTRAIN_LIB_CONFIG_SETTING_INDEX_H
#define DSTRAIN_LIB_CONFIG_SETTING_INDEX_H

#include <stddef.h>

struct setting;

/* The entries of a key and of all keys below it. */
struct setting_extent {
	size_t first, count; /* count 0: an empty slot */
	size_t own;	     /* the entry of the key itself, plus one; 0: none */
	size_t length;	     /* length of the key, which is a prefix of that of `first` */
};

/* Zeroed is valid, and empty. */
struct setting_index {
	struct setting_extent *slots; /* [capacity] */
	size_t capacity, used;
};

/* Indexes entry `i`. The first `known` bytes of its key are already indexed. */
void setting_index_add(struct setting_index *index, const struct setting *entries, size_t i,
		       size_t known);
/* Returns NULL if there is neither such a key nor one below it. */
const struct setting_extent *setting_index_find(const struct setting_index *index,
						const struct setting *entries, const char *key);
void setting_index_release(struct setting_index *index);

#endif
