/* Explains why a worker died. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_POSTMORTEM_H
#define DSTRAIN_LIB_ORCHESTRATOR_POSTMORTEM_H

struct buf;
struct channel;

/* Appends a description such as "rank 2 on 'node3' was killed by SIGKILL (9); probably out of
 * memory". */
void postmortem_cause(const struct channel *channel, struct buf *out);
/* Appends the log's path and its last lines, indented. Appends nothing if the log is empty. */
void postmortem_log(const struct channel *channel, struct buf *out);

#endif
