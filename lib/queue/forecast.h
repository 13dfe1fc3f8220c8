/* Predicts when jobs will finish, assuming that no jobs are added. */
#ifndef DSTRAIN_LIB_QUEUE_FORECAST_H
#define DSTRAIN_LIB_QUEUE_FORECAST_H

struct schedule_env;

/* Writes the remaining seconds to ends_s[job_count]; NAN: unknown or too far ahead. */
void forecast(double *ends_s, const struct schedule_env *env);

#endif
