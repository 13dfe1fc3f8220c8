/* The time that a step spends on communication. */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_SYNC_TIMES_H
#define DSTRAIN_RUNTIME_SYNC_CORE_SYNC_TIMES_H

/* Seconds since the last sync_step. */
struct sync_times {
	double comm_s;	  /* the communication thread was busy, or weights() ran */
	double exposed_s; /* the training thread waited for communication */
	double waited_s;  /* part of exposed_s spent in sync_await_step */
	double sums_s;	  /* part of exposed_s spent in sync_sum */
};

#endif
