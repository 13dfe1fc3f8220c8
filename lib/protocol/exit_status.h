/* Exit statuses of dstrain, which the queue also records for its jobs. */
#ifndef DSTRAIN_LIB_PROTOCOL_EXIT_STATUS_H
#define DSTRAIN_LIB_PROTOCOL_EXIT_STATUS_H

enum exit_status {
	EXIT_DONE = 0,
	EXIT_FAILED = 1,
	EXIT_USAGE = 2, /* invalid command line, recipe or hosts */
	EXIT_LOST = 3,	/* a host or a rank was lost */
};

#endif
