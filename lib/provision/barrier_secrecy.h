/* Applies the upload's rules for secrets to the files that scripts share at barriers. */
#ifndef DSTRAIN_LIB_PROVISION_BARRIER_SECRECY_H
#define DSTRAIN_LIB_PROVISION_BARRIER_SECRECY_H

/* Returns the kind of secret for which the file `name` of `directory` must stay on this host, such
 * as "private key", or NULL. Any thread may call it. */
const char *barrier_secrecy(const char *directory, const char *name);

#endif
