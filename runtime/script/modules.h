/* The Python modules that dstrain provides to users' programs. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_MODULES_H
#define DSTRAIN_RUNTIME_SCRIPT_MODULES_H

struct error;
struct job;
struct opt_texts;

/* Writes the dstrain package and startup/sitecustomize.py to the cache, unless they are already
 * there. Returns their directory, which the caller frees. */
char *modules_install(unsigned rank, struct error *err);

/* Adds the "NAME=value" strings that make Python read job->snapshot, and that tell a command where
 * and when it started. */
void modules_variables(struct opt_texts *out, const char *modules, const struct job *job);

#endif
