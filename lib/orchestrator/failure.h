/* Detects lost workers and hosts, and determines the cause of a failure. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_FAILURE_H
#define DSTRAIN_LIB_ORCHESTRATOR_FAILURE_H

#include <stdbool.h>

#include "lib/orchestrator/supervise_env.h"

#define FAILURE_BLAME_S 2.0 /* time to wait for the root cause of a failure */
#define FAILURE_REAP_S	1.0 /* time to wait for a worker's exit status */

struct channel;
struct error;
struct watch;

/* True if a worker that has not ended exceeds its heartbeat timeout. */
bool failure_is_silent(const struct watch *w, const struct channel *channel);
/* Checks all workers after a poll. Blocks while checking the host of a silent worker. */
void failure_detect(struct watch *w);
/* True once a failure has occurred and its root cause has had time to be reported. */
bool failure_is_certain(struct watch *w);
/* Returns FAILED or LOST, with the cause in `err`. Reports lost hosts to an elastic run. */
enum supervise_end failure_blame(struct watch *w, struct error *err);
void failure_lose(const struct watch *w, struct channel *channel); /* reports one lost host */
/* Appends a description such as "rank 2 on 'node3' was killed by SIGKILL (9); probably out of
 * memory". */
void failure_describe(const struct channel *channel, struct buf *out);
/* Appends the log's path and its last lines, indented. Appends nothing if the log is empty. */
void failure_quote_log(const struct channel *channel, struct buf *out);

#endif
