/* Files that the orchestrator has sent to this host's cache directory. */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_H

struct control_plan;
struct error;
struct job;

/* Points the job's files at their cached copies, which are named by digest. */
int cache_map_files(const struct control_plan *plan, struct job *job, struct error *err);
/* Returns a message with the user's paths in place of the cached files. Caller frees. */
char *cache_name_sources(const struct control_plan *plan, const char *text);

/* Verifies a cached file against its digest, and locks it against removal. */
int cache_check(const char *path, const char *digest, struct error *err);

#endif
