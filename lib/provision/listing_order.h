/* The order in which this machine lists the directories that hosts receive. A program may number
 * its classes in that order, so dstrain/_listing.py reproduces it on all ranks. */
#ifndef DSTRAIN_LIB_PROVISION_LISTING_ORDER_H
#define DSTRAIN_LIB_PROVISION_LISTING_ORDER_H

struct buf;
struct directory;

#define LISTING_ORDER_SENT   ".dstrain-order" /* in a host's working directory */
#define LISTING_ORDER_STORED "order"	      /* in a run's directory of snapshots */

/* Appends three strings with NULs for each directory that has `files` or `inputs`: its real path
 * here, its name in the working directory, and its entries, each followed by a slash. */
void listing_order_take(struct buf *out, const char *root, const struct directory *files,
			const struct directory *inputs);

#endif
