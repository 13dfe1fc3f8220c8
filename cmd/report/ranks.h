/* Per-rank step times and the history of restarts, from ranks.jsonl. */
#ifndef DSTRAIN_CMD_REPORT_RANKS_H
#define DSTRAIN_CMD_REPORT_RANKS_H

struct json;

/*
 * Returns an object with one array element per rank in hosts, bytes_sent and the mean times per
 * step. own_s holds each rank's data and compute time per step for consecutive periods, which end
 * at until_s. These cover the latest attempt; starts lists the first step and the number of ranks
 * and hosts of every attempt. Returns NULL if the file is missing, as in early releases. Caller
 * frees.
 */
struct json *ranks_json(const char *dir);

#endif
