/* The census (runtime/job/census.h) on a host that holds some of the columns. */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_CENSUS_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_CENSUS_H

struct error;
struct job;
struct json;
struct pooled;
struct table_join;

/* Makes the job read the rows in `matched`, the host's
 * member of the census. Call it after census_use_files. */
int census_join(struct table_join *join, struct job *job, const struct json *matched,
		struct error *err);
/* Like census_redact, but keeps an error of `join`, which quotes no data. */
int census_redact_join(const struct table_join *join, const struct json *files, const char *known,
		       struct error *err);
/* Like census_pool. Borrows the census and `join`. */
int census_pool_columns(struct pooled **out, const struct json *census, const char *host,
			const struct table_join *join, struct error *err);

#endif
