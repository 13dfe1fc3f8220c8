/* Weights of classes in the training loss: the weighted mean over the global batch, as of PyTorch's
 * CrossEntropyLoss(weight=...). */
#ifndef DSTRAIN_RUNTIME_JOB_CLASS_WEIGHTS_H
#define DSTRAIN_RUNTIME_JOB_CLASS_WEIGHTS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/model/batch.h"

struct class_weights;
struct dataset;
struct error;
struct group;
struct job;
struct net;
struct opt_texts;
struct problems;
struct settings;

/* "class_weights: {no: 1, yes: 20}" becomes the list "no=1", "yes=20". */
void class_weights_expand(struct settings *given);
/* Checks what can be known without data. */
void class_weights_check(const struct opt_texts *texts, const struct settings *resolved,
			 struct problems *problems);

/* *out NULL: all classes count alike. `names`: this rank knows the names of the classes; others get
 * the weights from rank 0 in class_weights_share. Borrows `train`. */
int class_weights_new(struct class_weights **out, const struct job *job,
		      const struct dataset *train, bool names, struct error *err);
int class_weights_share(struct class_weights *weights, struct net *net, const struct group *world,
			struct error *err);
/* Adds the weights to a copy of a step's batch. */
struct batch class_weights_add(struct class_weights *weights, const struct batch *batch);
void class_weights_free(struct class_weights *weights); /* may be NULL */

#endif
