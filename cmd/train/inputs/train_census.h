/* Takes the census of a run whose data stays on its hosts; see runtime/job/census.h. For other
 * runs, these functions do nothing. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_CENSUS_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_CENSUS_H

struct error;
struct train;

/* Asks all hosts, after train_files. A new run agrees on a schema; a resumed run keeps its schema
 * and checks that the files are unchanged. */
int train_census_open(struct train *train, struct error *err);
/* Writes census.json to the run directory. */
int train_census_record(const struct train *train, struct error *err);
/* Prepares the census for the hosts of the next attempt, and asks those that are new. Returns an
 * exit status: EXIT_LOST if a host cannot join an elastic run. */
int train_census_renew(struct train *train);

#endif
