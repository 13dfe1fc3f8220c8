/* Class weights for the training loss. The loss is the weighted mean over the global batch, as
 * in PyTorch's CrossEntropyLoss(weight=...). In masked data, targets have the weight 1 and ignored
 * positions 0, as with its ignore_index. */
#ifndef DSTRAIN_RUNTIME_JOB_CLASS_WEIGHTS_H
#define DSTRAIN_RUNTIME_JOB_CLASS_WEIGHTS_H

#include <stdbool.h>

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

/* Rewrites "class_weights: {no: 1, yes: 20}" as the list "no=1", "yes=20". */
void class_weights_expand(struct settings *given);
bool class_weights_none(const struct opt_texts *texts); /* the key sets no weights */
/* Checks the syntax, which needs no data. */
void class_weights_check(const struct opt_texts *texts, const struct settings *resolved,
			 struct problems *problems);

/* Sets *out to NULL if all samples have equal weight. `names` is true if this rank has the class
 * names; other ranks receive the weights from rank 0 in class_weights_share. Borrows `train`. */
int class_weights_new(struct class_weights **out, const struct job *job,
		      const struct dataset *train, bool names, struct error *err);
int class_weights_share(struct class_weights *weights, struct net *net, const struct group *world,
			struct error *err);
/* Returns a copy of the batch with the weights attached. */
struct batch class_weights_add(struct class_weights *weights, const struct batch *batch);
void class_weights_free(struct class_weights *weights); /* may be NULL */

#endif
