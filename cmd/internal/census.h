/* A host's side of the census; see runtime/job/census.h. */
#ifndef DSTRAIN_CMD_INTERNAL_CENSUS_H
#define DSTRAIN_CMD_INTERNAL_CENSUS_H

struct error;
struct job;

int census_agent_main(void); /* the service `census` */

/* For hosts that hold different columns: reads the table in the current directory as a run would if
 * all its rows matched, and logs its warnings. Messages may quote rows. Adapts `job` to the table.
 */
int census_check_table(struct job *job, struct error *err);

#endif
