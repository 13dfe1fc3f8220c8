/* Chooses the host from which each host receives files. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_TREE_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/links/host_tree.h"

struct host_session;
struct links;

#define UPLOAD_NONE SIZE_MAX	   /* parent of a host that receives nothing */
#define UPLOAD_USER (SIZE_MAX - 1) /* parent of a host that receives from this machine */

enum upload_role { UPLOAD_IDLE, UPLOAD_HAS, UPLOAD_NEEDS };

struct upload_node {
	enum upload_role role;
	uint64_t held;	      /* bytes that it has already */
	bool direct;	      /* it must receive from this machine */
	size_t parent, depth; /* results */
};

/* Zeroed is valid. */
struct upload_tree {
	struct upload_node *nodes; /* [count]; the caller fills them before each build */
	size_t count;
	float *rates; /* [count * count], from * count + to; relative; 0: the edge is unusable */
	struct host_tree network; /* of these hosts; zeroed if the links are unknown */
	bool is_shallow; /* hosts forward only whole files, so equal links give a binary tree */
};

/* Takes the rates from `links` (may be NULL) if they cover all hosts. Otherwise assumes that links
 * within a `group` are much faster than links between groups. */
void upload_tree_init(struct upload_tree *tree, const struct host_session *sessions, size_t count,
		      const struct links *links);
/* Excludes an edge that has failed, in both directions. */
void upload_tree_cut(struct upload_tree *tree, size_t a, size_t b);
/*
 * Sets the parents: a maximum spanning forest, in which the children of a host share its rate, and
 * the edges that leave or enter a branch of the network share its uplink. Equal links give a chain,
 * and a slow link is crossed once. This machine sends only to hosts that no other can reach.
 */
void upload_tree_build(struct upload_tree *tree);
void upload_tree_release(struct upload_tree *tree);

#endif
