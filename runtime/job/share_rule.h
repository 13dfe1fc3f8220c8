/* Rules for the split of a batch over the ranks, and the maximum part of one rank. */
#ifndef DSTRAIN_RUNTIME_JOB_SHARE_RULE_H
#define DSTRAIN_RUNTIME_JOB_SHARE_RULE_H

#include <stddef.h>

enum share_rule { SHARE_EQUAL, SHARE_MEASURED };
extern const char *const share_rules[]; /* NULL-terminated, for option tables */

/* Maximum samples of a batch for one rank, for which memory is allocated. */
size_t share_most(enum share_rule rule, size_t batch, size_t world);

#endif
