/* Builds a run's Python environment on its hosts. */
#ifndef DSTRAIN_LIB_PROVISION_ENVIRONMENT_HOSTS_H
#define DSTRAIN_LIB_PROVISION_ENVIRONMENT_HOSTS_H

struct upload;

/* Builds the environment on the hosts of an upload, and sets their sessions' `environment`. Sends
 * the packages that a host cannot download. Reports failures as upload_data does. */
void environment_build(struct upload *upload);

#endif
