/* Finds the directories that hosts need even though none of their files is sent. */
#ifndef DSTRAIN_LIB_PROVISION_FOLDERS_H
#define DSTRAIN_LIB_PROVISION_FOLDERS_H

struct buf;
struct program_inputs;

/* Appends the subdirectories of a program's directory and of its inputs to an archive
 * (lib/protocol/snapshot.h). Searches very large trees only near their roots. */
void folders_put(struct buf *archive, const char *path, const struct program_inputs *inputs);

#endif
