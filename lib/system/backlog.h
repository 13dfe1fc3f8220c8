/*
 * Writes the metrics, logs and records of a run. Whatever the disk does not take is kept in memory
 * and written later, in order. Files are named by their paths. Any thread may call these functions,
 * and only backlog_retry and backlog_end log.
 */
#ifndef DSTRAIN_LIB_SYSTEM_BACKLOG_H
#define DSTRAIN_LIB_SYSTEM_BACKLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;

/* In the order in which they are dropped when the backlog grows too large. */
enum backlog_kind { BACKLOG_LOG, BACKLOG_STEP, BACKLOG_RECORD };

/* Drops BACKLOG_LOG and BACKLOG_STEP data that would make a file larger than `bytes`, with one
 * warning per file. 0, the default, is no limit. */
void backlog_limit(uint64_t bytes);
/* From now until backlog_end, backlog_open and backlog_replace retry instead of failing. */
void backlog_begin(void);

int backlog_open(const char *path, struct error *err); /* creates the file if it is missing */
/* The file receives all of the bytes at once, or none of them. */
void backlog_append(const char *path, enum backlog_kind kind, const void *bytes, size_t length);
/* Closes the descriptor. Moves the data that is still unwritten to `unwritten`, unless NULL. */
void backlog_close(const char *path, struct buf *unwritten);
int backlog_replace(const char *path, const void *bytes, size_t length,
		    struct error *err); /* see file_write */
void backlog_cancel(const char *path);	/* discards the unwritten data */

/* Writes the backlog, at most once a second. Returns true, with the reason, if some of it is left.
 */
bool backlog_retry(struct error *why);
/* Tries once more, and discards the rest with a warning. */
void backlog_end(void);

#endif
