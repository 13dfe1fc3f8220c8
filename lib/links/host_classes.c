/* Groups a list of hosts by class. */
#include "lib/links/host_classes.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/links/links.h"

struct host_classes host_classes_new(const struct links *links)
{
	return (struct host_classes){ .links = links,
				      .entries = xcalloc(links->classes, sizeof(struct host_class)),
				      .entry_of = xcalloc(links->classes, sizeof(size_t)) };
}

void host_classes_add(struct host_classes *classes, size_t host)
{
	size_t *number = &classes->entry_of[links_class(classes->links, host)];
	struct host_class *entry;

	if (*number == 0) {
		classes->entries[classes->count] = (struct host_class){ 0, host, host };
		*number = ++classes->count;
	}
	entry = &classes->entries[*number - 1];
	entry->count++;
	if (entry->second == entry->first)
		entry->second = host;
}

void host_classes_clear(struct host_classes *classes)
{
	for (size_t i = 0; i < classes->count; i++)
		classes->entry_of[links_class(classes->links, classes->entries[i].first)] = 0;
	classes->count = 0;
}

void host_classes_release(struct host_classes *classes)
{
	free(classes->entries);
	free(classes->entry_of);
}
