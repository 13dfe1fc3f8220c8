/* Rules for splitting the global batch across the ranks. */
#ifndef DSTRAIN_RUNTIME_JOB_SHARE_RULE_H
#define DSTRAIN_RUNTIME_JOB_SHARE_RULE_H

#include <stddef.h>

enum share_rule { SHARE_EQUAL, SHARE_MEASURED, SHARE_AUTO /* only for commands */ };
extern const char *const share_rules[], *const command_share_rules[]; /* for option tables */

/* Returns the largest share that one rank can get, which sizes its buffers. */
size_t share_most(enum share_rule rule, size_t batch, size_t world);

#endif
