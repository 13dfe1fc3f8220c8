/* The GPU part of `dstrain hosts check`, on the host that is checked. */
#ifndef DSTRAIN_CMD_INTERNAL_REACH_GPUS_H
#define DSTRAIN_CMD_INTERNAL_REACH_GPUS_H

struct json;

/* Tests every GPU. `request` has "slots". The reply has the count in "gpus", and "findings", each
 * with "level" (enum finding_level), "text" and "fix". */
struct json *reach_gpus(const struct json *request);

#endif
