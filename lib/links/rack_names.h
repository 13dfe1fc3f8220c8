/* A measurement calls its racks "rack1", "rack2" and so on. This restores the user's names. */
#ifndef DSTRAIN_LIB_LINKS_RACK_NAMES_H
#define DSTRAIN_LIB_LINKS_RACK_NAMES_H

struct host_tree;
struct links;

/* Gives each rack of `links` the name of the rack in `named` with the same hosts, ignoring those
 * that `links` lacks. Other racks get new numbers if `named` uses theirs. */
void rack_names_restore(struct links *links, const struct links *named);
/* Returns the name of the uplink that has exactly the hosts of a node, without its direction; NULL
 * if there is none. Caller frees. */
char *rack_names_find(const struct links *links, const struct host_tree *tree, int node);

#endif
