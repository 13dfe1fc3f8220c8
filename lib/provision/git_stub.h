/* A repository for hosts that names the user's commit, but has no files, history or settings. */
#ifndef DSTRAIN_LIB_PROVISION_GIT_STUB_H
#define DSTRAIN_LIB_PROVISION_GIT_STUB_H

struct buf;

/* Appends .git to an archive (lib/protocol/snapshot.h), if git finds a commit in the directory. */
void git_stub_put(struct buf *archive, const char *path);

#endif
