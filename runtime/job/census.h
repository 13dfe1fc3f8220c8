/*
 * The census of a run whose data stays on its hosts (data.where: hosts): the schema that the hosts
 * agreed on, and each host's files and sample counts. Its JSON form is described in
 * dstrain-rundir(5). Everything that a host discloses about its rows passes through this file.
 */
#ifndef DSTRAIN_RUNTIME_JOB_CENSUS_H
#define DSTRAIN_RUNTIME_JOB_CENSUS_H

#include <stdbool.h>
#include <stddef.h>

struct cache_file;
struct dataset;
struct error;
struct job;
struct json;
struct pooled;

/* For job_read. Selects the sharding of data.where: hosts. */
void census_read_job(struct job *job);

/* A host's files as they were at its census. A zeroed struct is valid. */
struct census_inputs {
	struct json *files; /* with the path of a copy in place of each file that has grown */
	struct cache_file **copies;
	size_t count;
};

/* Returns true if the file of this entry is longer than it was. */
bool census_has_grown(const struct json *file);
/* Replaces the job's data files with `files`, a list of objects with "key", "path", "bytes" and
 * "sha256". Appended bytes are left out. Release *inputs even after a failure. */
int census_use_files(struct census_inputs *inputs, struct job *job, const struct json *files,
		     struct error *err);
void census_inputs_release(struct census_inputs *inputs);
/* Replaces an error of a data format, which may quote a row, with a message written only from its
 * kind and location. Names a missing column only if it occurs in `known`, a text that came from the
 * orchestrator, and the column of an invalid cell only with `names_columns`. */
int census_redact(const struct json *files, const char *known, bool names_columns,
		  struct error *err);
/* Loads both splits with the job's stored schema, and adds their aggregates to `host`. */
int census_count(struct json *host, const struct job *job, struct error *err);

/* Returns the entry of a host, or NULL. */
const struct json *census_host(const struct json *census, const char *name);
/* Describes all hosts of the census to a rank of `host`, which has loaded `train`. */
struct pooled *census_pool(const struct json *census, const struct json *host,
			   const struct dataset *train, size_t least);
void census_pool_free(struct pooled *pooled); /* may be NULL */

#endif
