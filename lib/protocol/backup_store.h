/*
 * The frozen files of one run on one machine. It has the layout of the upload cache, so that the
 * service `cache` can pass them between hosts:
 *   data/DIGEST        a verified file, called an object
 *   data/DIGEST.part   its beginning, during a transfer
 *   links/DIGEST.TIME  marks an object that is a hard link to a live file of that time
 *   collected          exists while the run has these files elsewhere, so `clean` may remove them
 */
#ifndef DSTRAIN_LIB_PROTOCOL_BACKUP_STORE_H
#define DSTRAIN_LIB_PROTOCOL_BACKUP_STORE_H

#include <stdbool.h>

struct error;
struct output_file;
struct output_files;

#define BACKUP_STORE_KIND      "saved" /* its mark, and its parent in a host's cache */
#define BACKUP_STORE_COLLECTED "collected"

enum backup_kind { BACKUP_OUTPUTS, BACKUP_CHECKPOINTS, BACKUP_KINDS };

/* CACHE/saved/ID.KIND on a host, and RUN/work/saved.KIND on the starting machine. Caller frees. */
char *backup_store_path(const char *cache_dir, const char *id, enum backup_kind kind);
char *backup_store_object(const char *store, const char *digest); /* caller frees */
int backup_store_create(const char *store, struct error *err);	  /* also clears `collected` */

/* Adds the first file->size bytes of `fd`, and sets file->digest. */
int backup_store_copy(const char *store, int fd, struct output_file *file, struct error *err);
/* Adds a hard link to `fd` instead, which counts only until the file changes. Computes the digest
 * unless it is set. */
int backup_store_link(const char *store, int fd, struct output_file *file, struct error *err);
int backup_store_clone(const char *object, const char *path, struct error *err); /* or any file */
/* Creates `path` from an object, with the file's time and mode. With `links`, it may share the
 * object's disk space. */
int backup_store_extract(const char *store, const struct output_file *file, const char *path,
			 bool links, struct error *err);

/* Lists the objects and their beginnings by name, after removing the links that have changed. */
void backup_store_list(struct output_files *out, const char *store);
void backup_store_drop(const char *store, const char *digest);

#endif
