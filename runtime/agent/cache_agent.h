/*
 * The service `cache`: receives data files into this host's cache and passes them on. The
 * orchestrator sends requests on stdin, as messages of block.h with a member `do`:
 *   open      directory, files (cache_store.h), and the members of cache_peer.h
 *   update    versions: [{file, digest, extend, remove}], see cache_store.h
 *   transfer  round, children, and the files to receive: from `parent`, or else as blocks on stdin,
 *             starting at `offsets`
 *   close     frees the listening port
 * The reply has `files`: for each one "complete", the number of bytes held if it is
 * claimed, else "busy". After an error it has `problem` and `kind`: "host" (this host cannot be
 * used), "connect", "stream", "digest" or "claim". Heartbeats {round, received} precede it.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_AGENT_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_AGENT_H

int cache_agent_main(void); /* does not return: it ends the process at the end of stdin */

#endif
