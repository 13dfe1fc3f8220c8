/* Hosts that a run may use only while their owners do not need them (lib/config/owner.h). */
#ifndef DSTRAIN_LIB_ELASTIC_OWNERS_H
#define DSTRAIN_LIB_ELASTIC_OWNERS_H

#include <stdbool.h>

struct error;
struct hosts;
struct members;

/* Excludes all hosts that have an owner until they are found idle. Returns false if there are none.
 */
bool owners_ask(struct members *members);
/* Logs the hosts that are in use by their owners. */
void owners_log(const struct members *members);
/* Excludes a host that its owner needs. */
void owners_yield(struct members *members, const char *name, const char *why);
/* Returns the reason why a training host must be vacated, or NULL. */
const char *owners_reason(const struct members *members, const struct hosts *training);
/* True if only the owners keep the run from having enough ranks. Appends their hosts to `why`. */
bool owners_hold(const struct members *members, struct error *why);
/* Warns that a fixed run will not vacate owned hosts. `movable`: --ranks would allow it. */
void owners_warn(const struct hosts *hosts, bool movable);

#endif
