/* Checks that the files a process reads match their recorded digests and remain unchanged. */
#ifndef DSTRAIN_LIB_SYSTEM_FILE_WATCH_H
#define DSTRAIN_LIB_SYSTEM_FILE_WATCH_H

#include <stdint.h>

struct error;
struct file_watch;

#define FILE_CHANGED                                                                  \
	"'%s' has changed since the run started; restore it, or use `dstrain resume " \
	"--allow-changes`"

struct file_watch *file_watch_new(void);
void file_watch_free(struct file_watch *watch); /* may be NULL */

/* Checks the digest of a file before it is read. */
int file_watch_add(struct file_watch *watch, const char *path, const char *digest,
		   struct error *err);
/* Checks, after reading, that the file was not written since it was added. NULL checks all files.
 * `watch` may be NULL. */
int file_watch_verify(struct file_watch *watch, const char *path, struct error *err);

/* Marks the files of this size as memory-mapped. */
void file_watch_mark_mapped(struct file_watch *watch, uint64_t bytes);
/* Checks that the mapped bytes are unchanged, at the cost of one stat() per file. Replacing,
 * removing or appending to a file does not affect its mapping. Thread-safe; `watch` may be NULL. */
int file_watch_check_mapped(struct file_watch *watch, struct error *err);

#endif
