/* Naive Bayes classifier, which tells how well the other columns of a table predict one of them. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_NAIVE_BAYES_H
#define DSTRAIN_RUNTIME_DATA_TABLE_NAIVE_BAYES_H

#include <stddef.h>

struct profile;

/* Share of the errors of always guessing the most frequent class that the classifier avoids on
 * samples it has not seen: 1 is perfect, 0 or less is useless. Reads a few thousand samples. */
double naive_bayes_skill(const struct profile *profile, size_t column);

#endif
