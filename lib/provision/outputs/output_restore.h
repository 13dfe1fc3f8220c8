/* Gives the hosts of a start the files of the newest generation. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_RESTORE_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_RESTORE_H

struct host_sessions;
struct output_round;

/* `before` has the hosts of the previous start. Sets `known` and `failed` for each host. */
void output_restore(struct output_round *round, const struct output_round *before,
		    const struct host_sessions *sessions);

#endif
