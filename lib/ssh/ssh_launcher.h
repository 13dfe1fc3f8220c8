/* Starts local programs that connect to a host, such as ssh and srun. */
#ifndef DSTRAIN_LIB_SSH_SSH_LAUNCHER_H
#define DSTRAIN_LIB_SSH_SSH_LAUNCHER_H

struct error;
struct process;
struct ssh_launcher;

/* Starts the launcher thread, which lives until ssh_launcher_close. It is needed because the kernel
 * kills a child process when the thread that started it exits. */
int ssh_launcher_open(struct ssh_launcher **out, struct error *err);
/* As process_start_on, from any thread. */
int ssh_launcher_start(struct ssh_launcher *launcher, char *const argv[], const int streams[3],
		       struct process *out, struct error *err);
void ssh_launcher_close(struct ssh_launcher *launcher); /* kills its programs; may be NULL */

/* Creates a socket pair. Our end is non-blocking. */
int ssh_launcher_pair(int *ours, int *theirs, struct error *err);

#endif
