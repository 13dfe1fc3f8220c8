/*
 * The census of a run whose data stays on its hosts (data.where: hosts): the schema that the hosts
 * agreed on, and each host's files and sample counts. Its JSON form is described in
 * dstrain-rundir(5). Everything that a host discloses about its rows passes through this file.
 */
#ifndef DSTRAIN_RUNTIME_JOB_CENSUS_H
#define DSTRAIN_RUNTIME_JOB_CENSUS_H

#include <stdbool.h>
#include <stddef.h>

struct dataset;
struct error;
struct job;
struct json;
struct pooled;
struct table_join;

bool job_data_on_hosts(const struct job *job);
/* For job_read. Selects the sharding of data.where: hosts. */
void census_read_job(struct job *job);

/* Replaces the job's data files with `files`, a list of objects with "key" and "path". */
void census_use_files(struct job *job, const struct json *files);
/* Replaces an error of a data format, which may quote a row, with its file and line. Column names
 * are kept only if they occur in `known`, a text that came from the orchestrator. */
int census_redact(const struct json *files, const char *known, struct error *err);
/* For hosts that hold different columns: makes the job read the rows in `matched`, the host's
 * member of the census. Call it after census_use_files. */
int census_join(struct table_join *join, struct job *job, const struct json *matched,
		struct error *err);
/* Like census_redact, but keeps an error of `join`, which quotes no data. */
int census_redact_join(const struct table_join *join, const struct json *files, const char *known,
		       struct error *err);
/* Loads both splits with the job's stored schema, and adds their aggregates to `host`. */
int census_count(struct json *host, const struct job *job, struct error *err);

/* Returns the entry of a host, or NULL. */
const struct json *census_host(const struct json *census, const char *name);
/* Describes all hosts of the census to a rank of `host`, which has loaded `train`. */
struct pooled *census_pool(const struct json *census, const struct json *host,
			   const struct dataset *train, size_t least);
/* Like census_pool, for hosts that hold different columns. Borrows the census and `join`. */
int census_pool_columns(struct pooled **out, const struct json *census, const char *host,
			const struct table_join *join, struct error *err);
void census_pool_free(struct pooled *pooled); /* may be NULL */

#endif
