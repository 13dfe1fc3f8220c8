/* Private temporary directories for the OpenSSH client's control socket and input files. */
#ifndef DSTRAIN_LIB_SSH_SSH_DIRECTORY_H
#define DSTRAIN_LIB_SSH_SSH_DIRECTORY_H

struct error;

/* Zeroed is valid and means no directory. */
struct ssh_directory {
	char *path; /* short enough for sockets */
	int lock;
};

/* The first call in a process also removes directories left behind by killed processes. */
int ssh_directory_make(struct ssh_directory *out, struct error *err);
void ssh_directory_remove(struct ssh_directory *directory);

#endif
