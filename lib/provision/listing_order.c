/* Records the order of directories breadth first, because classes are near the top of a data set.
 */
#define _GNU_SOURCE /* DT_DIR */
#include "lib/provision/listing_order.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/directory.h"
#include "lib/system/file.h"

enum { MOST_BYTES = 1 << 20 }; /* beyond this, only subdirectories are recorded */

struct search {
	const char *root;
	const struct directory *files, *inputs;
	struct directory queue;
};

/* Omits the names of files that are not sent. */
static void put_directory(struct buf *out, struct search *search, const char *name)
{
	const char *outside = path_below(SNAPSHOT_OUTSIDE, name);
	SCOPED_FREE char *path =
		outside ? xasprintf("/%s", outside) : path_join(search->root, name);
	SCOPED_FREE char *real = realpath(path, NULL);
	SCOPED_DIR DIR *dir = real ? opendir(real) : NULL;

	if (!dir)
		return;
	buf_add(out, real, strlen(real) + 1);
	buf_add(out, name, strlen(name) + 1);
	for (const struct dirent *entry; (entry = readdir(dir));) {
		SCOPED_FREE char *child =
			xasprintf("%s%s%s", name, *name ? "/" : "", entry->d_name);
		bool is_file =
			directory_has(search->files, child) || directory_has(search->inputs, child);
		bool is_parent = !directory_has(search->inputs, child) &&
				 (directory_covers(search->inputs, child) ||
				  (!is_file && directory_covers(search->files, child)));

		if (is_parent)
			directory_add(&search->queue, xstrdup(child));
		if (is_parent || (is_file && out->length < MOST_BYTES) ||
		    (entry->d_type == DT_DIR && !outside))
			buf_addf(out, "%s/", entry->d_name);
	}
	buf_add(out, "", 1);
}

void listing_order_take(struct buf *out, const char *root, const struct directory *files,
			const struct directory *inputs)
{
	struct search search = { .root = root, .files = files, .inputs = inputs };

	directory_add(&search.queue, xstrdup(""));
	if (directory_covers(inputs, SNAPSHOT_OUTSIDE))
		directory_add(&search.queue, xstrdup(SNAPSHOT_OUTSIDE));
	for (size_t i = 0; i < search.queue.count; i++)
		put_directory(out, &search, search.queue.names[i]);
	directory_release(&search.queue);
}
