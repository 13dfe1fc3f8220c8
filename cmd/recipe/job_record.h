/* Compares a loaded recipe with a run's record of its inputs. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_RECORD_H
#define DSTRAIN_CMD_RECIPE_JOB_RECORD_H

#include <stdbool.h>
#include <stdint.h>

struct error;
struct inputs;
struct job_load;
struct json;

/* Hashes the recipe's input files into `out`, which can be released after a failure. Skips missing
 * files if load->alone is set. */
int job_record_collect(struct inputs *out, struct job_load *load, struct error *err);
/* Appends the files of INPUTS_METADATA, with their digests. */
int job_record_metadata(struct inputs *out, const struct job_load *load, struct error *err);
/* Warns if those files differ from the ones in `before`, which may be NULL. */
void job_record_warn_metadata(const struct inputs *before, const struct job_load *load);
/* True if a flag has set `key` or a key below it. */
bool job_record_is_set(const struct job_load *load, const char *key);
/* True if the files of `key` differ from `before` in a way that the flags did not request. A flag
 * that names other files is a request; a file that was edited in place never is. */
bool job_record_unrequested(const struct job_load *load, const struct inputs *before,
			    const struct inputs *now, const char *key, struct error *change);
/* Returns the key of a data option that a flag has set and that a stored schema overrides, or NULL.
 */
const char *job_record_encoding_option(const struct job_load *load);
/* Reads the schema from a model file. *out is NULL if there is no schema for the recipe's data
 * format. Caller frees. */
int job_record_schema(struct json **out, const struct job_load *load, const char *model,
		      struct error *err);
/* For runs without digests: true if the training files no longer have `samples` samples. */
bool job_record_count_differs(const struct job_load *load, const struct inputs *now,
			      uint64_t samples, struct error *change);

#endif
