/*
 * The structure of a network, as a tree of any depth. Its leaves are the hosts. A branch is a set
 * of hosts that share an uplink, or that reach each other much faster than the rest. A rack is a
 * branch that contains only hosts; a host behind its own slow link belongs to no rack. Ties go by
 * host name, so the tree does not depend on the order of the hosts. Pure.
 */
#ifndef DSTRAIN_LIB_LINKS_HOST_TREE_H
#define DSTRAIN_LIB_LINKS_HOST_TREE_H

#include <stdbool.h>

struct links;
struct segment_index;

#define HOST_TREE_EQUAL 1.5 /* rates within this factor count as equal */

struct host_node {
	int parent;	    /* -1 for the root */
	int child, sibling; /* the first child, and the parent's next child; -1: none */
	int first, count;   /* its hosts, as a range of `order` */
	int height;	    /* 0: a host; 1: a rack */
	/* The link to the parent: the fastest pair across it, in that pair's slower direction. NAN:
	 * unknown. */
	double bytes_per_s;
};

/* Zeroed is valid. */
struct host_tree {
	struct host_node *nodes; /* [count] the hosts by their numbers, the root, the branches */
	int count, root;
	int *order; /* [hosts] depth first */
};

struct host_tree host_tree_new(const struct links *links);
/* The same, for a caller that has the index and its segment_index_rates. */
struct host_tree host_tree_build(const struct segment_index *index, const double *rates);
void host_tree_release(struct host_tree *tree);

static inline bool host_tree_contains(const struct host_tree *tree, int node, int host)
{
	int offset = tree->nodes[host].first - tree->nodes[node].first;

	return offset >= 0 && offset < tree->nodes[node].count;
}

/* Returns the highest node of at most `height` that contains the host. */
int host_tree_ancestor(const struct host_tree *tree, int host, int height);
/* Returns the highest node that the host reaches without a link slower than `bytes_per_s`. */
int host_tree_reach(const struct host_tree *tree, int host, double bytes_per_s);
/* Copies the links with their hosts in the order of their tree. */
void host_tree_sort_links(struct links *out, const struct links *links);

#endif
