/* Reads and writes whole files; creates directories. */
#ifndef DSTRAIN_LIB_SYSTEM_FILE_H
#define DSTRAIN_LIB_SYSTEM_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct json;

/* Suffix of a file while it is being written. Users have files of their own that end in ".tmp". */
#define FILE_TEMPORARY ".dstrain.tmp"

/* Remembers the user's umask, after this process has replaced it with a private one. */
void file_keep_user_umask(unsigned mask);
int file_user_umask(void); /* -1: this process has not replaced it */
/* Returns the mode that a new file of the user's would get instead of `mode`. */
unsigned file_user_mode(unsigned mode);

int file_read(struct buf *out, const char *path, size_t limit, struct error *err); /* appends */
/* Appends at most `most` bytes with one read(2), and returns its result. Retries after a signal. */
long file_read_more(struct buf *out, int fd, size_t most);
/* NULL if the file cannot be read, exceeds `limit` or is not JSON. Caller frees. */
struct json *file_read_json(const char *path, size_t limit);
/* Replaces a file atomically: temporary name, fsync, rename, fsync of the directory. The file is
 * readable only by its owner. */
int file_write(const char *path, const void *bytes, size_t length, struct error *err);
/* Like file_write, for an output that the user requested: its mode follows the umask. */
int file_save(const char *path, const void *bytes, size_t length, struct error *err);
/* Like file_save, for contents that `fill` writes. It returns -1 with errno set on failure. */
int file_save_stream(const char *path, int (*fill)(const void *arg, int fd), const void *arg,
		     struct error *err);
/* Like file_write, without fsync: a power failure soon afterwards may leave an empty file. */
int file_write_unsynced(const char *path, const void *bytes, size_t length, struct error *err);
int file_write_all(int fd, const void *bytes, size_t length); /* retries; -1 with errno set */
int file_copy(int to, int from); /* into an empty file, as a clone if possible; -1 with errno set */
int file_rename(const char *from, const char *to, struct error *err);
/* The number after `key` in a small file, such as one in /proc; UINT64_MAX if there is none. */
uint64_t file_number(const char *path, const char *key);
void file_close(int *fd); /* sets *fd to -1; does nothing if it is -1 */
int file_size(uint64_t *out, const char *path, struct error *err); /* regular files only */
bool file_exists(const char *path);
int dir_make(const char *path, struct error *err);  /* with parents, mode 0700; existing is fine */
int file_sync(const char *path, struct error *err); /* a file or a directory */
char *path_join(const char *dir, const char *name); /* caller frees, also below */
char *path_absolute(const char *path);		    /* relative to the working directory */

char *path_expand(const char *path); /* "~/x" */
/* Finds a program in `dirs`, which are separated as in $PATH; NULL if none has it. */
char *path_find_program(const char *name, const char *dirs);

#endif
