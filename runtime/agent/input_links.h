/* Symbolic links that give inputs their usual paths on a host, for code that has no hooks. */
#ifndef DSTRAIN_RUNTIME_AGENT_INPUT_LINKS_H
#define DSTRAIN_RUNTIME_AGENT_INPUT_LINKS_H

struct buf;

/* Links those of the `paths` (SNAPSHOT_PATHS) that are free and writable to the working directory
 * `copy`. The links work for this process and its children, and are removed after its end. Appends
 * a warning if the host has other files at the path of an input. */
void input_links_make(const struct buf *paths, const char *copy, const char *cache,
		      struct buf *warning);

#endif
