/* Takes the census of a run whose data stays on its hosts; see runtime/job/census.h. For other
 * runs, these functions do nothing. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_CENSUS_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_CENSUS_H

struct best;
struct error;
struct json;
struct supervise_elastic;
struct inputs_env;

/* Asks all hosts, after train_files. A new run agrees on a schema; a resumed run keeps its schema
 * and checks that the files are unchanged. */
int train_census_open(const struct inputs_env *env, struct error *err);
/* Writes census.json to the run directory. */
int train_census_record(const struct inputs_env *env, struct error *err);
/* Replaces *out by the census of the hosts that train, and asks new hosts. Resets `best` if the
 * test data has changed. Returns an exit status: EXIT_LOST, which `hooks` learn, if a host cannot
 * join an elastic run. */
int train_census_renew(struct json **out, struct best *best, const struct inputs_env *env,
		       const struct supervise_elastic *hooks, struct error *err);

#endif
