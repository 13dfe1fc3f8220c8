/*
 * Each child i of a node has a distinct point x_i. If the children H hold a sample, child i gives
 * it the coefficient 1 / prod_{j in H, j != i} (x_i - x_j). The parent multiplies the sum of child
 * i by p(x_i), where p is the monic polynomial whose roots are the points of the s absent children.
 * The sample's total weight is then the divided difference of p over s + 1 points, which is 1.
 *
 * Unlike a cyclic code, this allows children of different sizes, and so trees that are not full.
 * The points of a sample's holders are at least 1/2 apart, so that the amplification of rounding
 * errors is bounded for any number of children.
 */
#include "runtime/sync/coded_tree.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"

enum { UNIT = 1 << 12 }; /* the work of one node */

struct sample {
	size_t position;
	double coefficient;
};

/* Returns the work that a subtree can take from one copy, if that has the given length. */
static uint64_t capacity(const struct coded_node *node, uint64_t copy)
{
	return numbers_min(node->kept + node->delegated, copy);
}

/* Delegates as much as the subtrees can compute s + 1 times, if none gets a sample twice. */
static void divide(struct coded_node *tree, struct coded_node *node)
{
	struct coded_node *children = tree + node->first;
	uint64_t copies = node->late + 1, copy = UINT64_MAX, end = 0;

	do {
		uint64_t sum = 0;

		node->delegated = copy;
		for (size_t i = 0; i < node->children; i++)
			sum += capacity(&children[i], copy);
		copy = sum / copies;
	} while (copy < node->delegated);
	for (size_t i = 0; i < node->children; i++) {
		children[i].begin = end;
		end = numbers_min(end + capacity(&children[i], copy), copies * copy);
		children[i].end = end;
		children[i].point = (double)(children[i].begin + end) / (double)(2 * copy);
	}
}

struct coded_node *coded_tree(size_t nodes, size_t fanout, size_t late)
{
	struct coded_node *tree = xcalloc(nodes, sizeof(*tree));
	/* The last parent adopts any remaining nodes that are too few for a parent of their own. */
	size_t parents = (nodes - 1) / fanout + ((nodes - 1) % fanout > late);

	for (size_t i = nodes; i-- > 0;) {
		struct coded_node *node = &tree[i];

		if (node->children) {
			node->late = numbers_min(late, node->children - 1);
			divide(tree, node);
		}
		/* Nobody can replace the root, so it computes only if it waits for all anyway. */
		node->kept = i == 0 && node->late ? 0 : UNIT;
		if (i == 0)
			break;
		node->parent = parents ? numbers_min((i - 1) / fanout, parents - 1) : 0;
		tree[node->parent].first = i;
		tree[node->parent].children++;
	}
	return tree;
}

static size_t kept_of(const struct coded_node *node, size_t samples)
{
	uint64_t all = node->kept + node->delegated;

	return (samples * node->kept + all / 2) / all;
}

/* Returns the coefficient of `node` for index `at` in the copies of `count` delegated samples. */
static double coefficient_at(const struct coded_node *tree, const struct coded_node *node,
			     size_t at, size_t count)
{
	const struct coded_node *parent = &tree[node->parent], *holder = &tree[parent->first];
	double product = 1;

	for (size_t copy = 0; copy <= parent->late; copy++) {
		while (holder->end * count / parent->delegated <= copy * count + at % count)
			holder++;
		if (holder != node)
			product *= node->point - holder->point;
	}
	return 1 / product;
}

/* Returns the *count samples of a subtree. Its top node keeps the first ones. */
static struct sample *samples_of(const struct coded_node *tree, size_t index, size_t batch,
				 size_t *count)
{
	const struct coded_node *node = &tree[index], *parent = &tree[node->parent];
	struct sample *samples = xcalloc(batch, sizeof(*samples)), *above;
	size_t all, kept, delegated, begin;

	if (index == 0) {
		for (*count = 0; *count < batch; ++*count)
			samples[*count] = (struct sample){ *count, 1 };
		return samples;
	}
	above = samples_of(tree, node->parent, batch, &all);
	kept = kept_of(parent, all);
	delegated = all - kept;
	begin = node->begin * delegated / parent->delegated;
	*count = node->end * delegated / parent->delegated - begin;
	for (size_t i = 0; i < *count; i++) {
		samples[i] = above[kept + (begin + i) % delegated];
		samples[i].coefficient *= coefficient_at(tree, node, begin + i, delegated);
	}
	free(above);
	return samples;
}

struct coded_range *coded_ranges(const struct coded_node *tree, size_t node, size_t batch,
				 size_t most, size_t *count)
{
	size_t all;
	SCOPED_FREE struct sample *samples = samples_of(tree, node, batch, &all);
	struct coded_range *ranges = NULL, *last = NULL;

	*count = 0;
	for (size_t i = 0; i < kept_of(&tree[node], all); i++) {
		if (!last || last->count == most || last->coefficient != samples[i].coefficient ||
		    last->first + last->count != samples[i].position) {
			ranges = xgrow(ranges, *count, sizeof(*ranges));
			last = &ranges[(*count)++];
			*last = (struct coded_range){ samples[i].position, 0,
						      samples[i].coefficient };
		}
		last->count++;
	}
	return ranges;
}

double coded_factor(const struct coded_node *tree, const struct coded_node *parent,
		    const bool *absent, size_t child)
{
	const struct coded_node *children = tree + parent->first;
	double product = 1;

	for (size_t i = 0; i < parent->children; i++)
		if (absent[i])
			product *= children[child].point - children[i].point;
	return product;
}
