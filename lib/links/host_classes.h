/* Groups a list of hosts by class, so that a loop over all pairs visits each pair of classes only
 * once. In links without classes, every host is a class of its own. */
#ifndef DSTRAIN_LIB_LINKS_HOST_CLASSES_H
#define DSTRAIN_LIB_LINKS_HOST_CLASSES_H

#include <stddef.h>

struct links;

struct host_class {
	size_t count;  /* members in the list */
	size_t first;  /* the first of them */
	size_t second; /* a different member if there is one, otherwise `first` */
};

struct host_classes {
	const struct links *links;
	struct host_class *entries; /* [count], in order of first appearance */
	size_t count;
	size_t *entry_of; /* [links->classes] index in `entries` plus 1; 0: absent */
};

/* Returns an empty list. Borrows `links`. */
struct host_classes host_classes_new(const struct links *links);
void host_classes_add(struct host_classes *classes, size_t host); /* a host may be repeated */
void host_classes_clear(struct host_classes *classes);
void host_classes_release(struct host_classes *classes);

/* Returns the number of ordered pairs from members of entry `a` to other members of entry `b`.
 * Unless that is 0, the pair from entries[a].first to *to represents them. */
static inline size_t host_classes_pairs(const struct host_classes *classes, size_t a, size_t b,
					size_t *to)
{
	*to = a == b ? classes->entries[b].second : classes->entries[b].first;
	return classes->entries[a].count * (classes->entries[b].count - (a == b));
}

#endif
