/* Rewrites other spellings of a recipe's keys and values into the form that runs store. */
#ifndef DSTRAIN_CMD_RECIPE_SPELLING_H
#define DSTRAIN_CMD_RECIPE_SPELLING_H

struct problems;
struct settings;

/* Renames keys such as train.learning_rate. Call it before flags override them. */
void spelling_rewrite_keys(struct settings *given, struct problems *problems);
/* Returns the KEY=VALUE of --set with its key renamed likewise. Caller frees. */
char *spelling_rewrite_assignment(const char *assignment);
/* Rewrites names such as DS-Sync, a list of hosts, and bandwidths with units. Call it after --set.
 */
void spelling_rewrite_values(struct settings *given, struct problems *problems);

#endif
