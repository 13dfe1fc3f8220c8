/* Finds the racks of a network: sets of hosts behind a shared link or, if the links have no such
 * segment, sets with much faster links inside than to any other host. Ties go by host name, so the
 * result does not depend on the order of the hosts. Pure. */
#ifndef DSTRAIN_LIB_LINKS_RACKS_H
#define DSTRAIN_LIB_LINKS_RACKS_H

#include <stdbool.h>

struct links;
struct segment_index;

/* A division of members, which are hosts or ranks. Zeroed is valid. */
struct racks {
	int count;    /* 1 if the network has no racks */
	int *order;   /* [members] rack after rack, with the racks of a site together */
	int *sizes;   /* [count] */
	int *rack_of; /* [members] racks are numbered as they appear in `order` */
};

struct racks racks_of_hosts(const struct links *links);
/* If the hosts form no racks, the ranks of each host form one. */
struct racks racks_of_ranks(const struct segment_index *index, const int *host_of, int world);
/* True if the `count` members of `rack_of` are not numbered rack after rack. */
bool racks_are_split(const int *rack_of, int count, int racks);
/* Copies the links with their hosts in rack order. */
void racks_sort_links(struct links *out, const struct links *links);
void racks_release(struct racks *racks);

#endif
