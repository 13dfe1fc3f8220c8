/* The scheduling policy of Aryl, and its parts as policies of their own. */
#ifndef DSTRAIN_LIB_SCHEDULE_ARYL_H
#define DSTRAIN_LIB_SCHEDULE_ARYL_H

#include "lib/schedule/policy.h"

extern const struct schedule_policy policy_aryl;
extern const struct schedule_policy policy_sjf, policy_loan, policy_elastic, policy_aryl_fifo;

#endif
