/* The state that an exchange carries between steps, for checkpoints and for rolling back a step. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_STATE_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_STATE_H

#include "runtime/exchange/state_array.h"

struct exchange;

/* Fills arrays[] (at most STATE_ARRAYS) and returns their number. */
size_t exchange_state(struct exchange *exchange, struct state_array *arrays);
/* Copies the state of an exchange with the same scheme. */
void exchange_copy_state(struct exchange *to, struct exchange *from);

#endif
