/* Prepares hosts for a run: connects, queries what each host has, and uploads the rest. */
#ifndef DSTRAIN_LIB_PROVISION_PROVISION_H
#define DSTRAIN_LIB_PROVISION_PROVISION_H

#include <stddef.h>

#include "lib/provision/upload/provision_files.h"

struct code_snapshot;
struct hosts;

/*
 * Adds a program's directory, for work_copy_update on the hosts: the files from directory_list, and
 * symbolic links to directories. Other links are followed. They form one archive, which no other
 * run shares, so that hosts can delete it. It leaves out files->inputs. Fails if the directory is
 * so large that it probably holds a dataset or an environment. `needed` is as in directory_list.
 * Files in the snapshot `code` are sent from that snapshot. Set files->environment and
 * files->secrets first, so that index credentials and the files that give access to hosts are left
 * out.
 */
int provision_add_directory(struct provision_files *files, const char *path, const char *needed,
			    const struct code_snapshot *code, struct error *err);

/*
 * Connects to all hosts, finds their routes, uploads missing `files` and builds their environment,
 * `width` hosts in parallel, and logs progress. Completes entries that the caller has prefilled
 * with a session or just a host. Returns the number of failed hosts, for which status is -1 and the
 * error is set.
 */
size_t provision_hosts(struct host_sessions *out, const struct hosts *hosts,
		       const struct provision_files *files, size_t width, int *status,
		       struct error *errors);
/* Counts the hosts that lack a data file of at least the mean size. Uploads nothing, and returns 0
 * if a host fails. */
size_t provision_count_lacking(const struct hosts *hosts, const struct provision_files *files,
			       size_t width);
uint64_t provision_data_bytes(const struct provision_files *files); /* without the binary */
/* Returns the digest of the archive of the program's directory; NULL if there is none. */
const char *provision_archive(const struct provision_files *files);
/* Deletes that archive from the reachable hosts. `digest` may be NULL. */
void provision_remove_archive(const struct host_sessions *sessions, const char *digest,
			      size_t width);

#endif
