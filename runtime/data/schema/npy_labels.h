/* NumPy arrays as the labels of a dataset: numbers, text or one-hot rows. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_NPY_LABELS_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_NPY_LABELS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/schema/label.h"
#include "runtime/data/text/vocabulary.h"

struct buf;
struct dataset;
struct error;
struct json;
struct npy_file;

enum { NPY_MOST_CLASSES = 1 << 20 };

/* Labels are class indices, unless some are text or negative: then each distinct label is a class.
 * Zeroed is valid, and has no classes. */
struct npy_labels {
	struct label_classes classes; /* without entries for class indices */
	struct vocabulary seen;	      /* texts, or the bytes of doubles */
	bool text, negative;
	size_t indices; /* number of classes if the labels are indices */
};

/* These two collect classes, from training labels or from a list in a schema or
 * from npy_labels_disclose. Call npy_labels_finish after the last. */
int npy_labels_scan(struct npy_labels *labels, const struct npy_file *y, struct error *err);
void npy_labels_add_list(struct npy_labels *labels, const struct json *list);
/* True if most indices up to the largest label are unused, as with the labels 1001 and 2005. */
bool npy_labels_are_sparse(size_t distinct, double largest);
/* `wanted` is data.classes, or 0. If it is the number of sparse labels, each is a class. */
int npy_labels_finish(struct npy_labels *labels, size_t wanted, struct error *err);

/* Writes the y->dim[0] class indices or, if there are no classes, regression targets. An unseen
 * class gets the index after the last, with a warning in `note`; it is an error if `note` is NULL
 * or no label is known. */
int npy_labels_encode(const struct npy_labels *labels, const struct npy_file *y, float *targets,
		      struct buf *note, struct error *err);
/* Returns the list of classes that have at least `least` samples in `train`; caller frees. */
struct json *npy_labels_disclose(const struct npy_labels *labels, const struct dataset *train,
				 size_t least);
void npy_labels_release(struct npy_labels *labels);

#endif
