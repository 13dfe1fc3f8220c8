/* Naive Bayes classifier that estimates how well the other columns of a table predict one column.
 */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_NAIVE_BAYES_H
#define DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_NAIVE_BAYES_H

#include <stddef.h>

struct profile;

/* Returns the relative error reduction over the majority-class baseline on held-out samples: 1 is
 * perfect, 0 or less is useless. Reads a few thousand samples. */
double naive_bayes_skill(const struct profile *profile, size_t column);

#endif
