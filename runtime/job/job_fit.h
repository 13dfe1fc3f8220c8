/* Compares the memory that a job needs with the limits of hosts. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_FIT_H
#define DSTRAIN_RUNTIME_JOB_JOB_FIT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct job;
struct model_env;
struct position;

struct fit_host {
	size_t first, count, world; /* its ranks are consecutive */
	double bytes;		    /* limit of all its ranks */
	double process_bytes;	    /* limit of each */
	double mapped_bytes;	    /* data that each process maps */
	bool gpu, elastic;
	bool integrated; /* the GPU uses the host's memory */
};

/* Sets host->first and host->world from the position of the host's rank `index_here`, if ranks may
 * need different amounts. Returns false if they may, but the position is zeroed, as in a
 * calibration. */
bool job_locate_host(struct fit_host *host, const struct job *job, const struct position *position,
		     size_t index_here);

/* Returns the address space that a worker reserves for stacks and shared memory. It counts against
 * the limit of a process, but not against that of the host. */
double job_fit_reserved(const struct job *job, size_t ranks_here);

/*
 * Fails if a host's ranks cannot fit, with the settings that would make them fit. Returns 1, with a
 * warning in `err`, if they may not. `whole` is as in job_memory_at. An invalid model passes, as it
 * is reported when it is built.
 */
int job_fit(const struct job *job, const struct model_env *whole, const struct fit_host *host,
	    struct error *err);
/* For pipelines that have not been planned. Fails if no cuts can fit `world` ranks into `bytes`,
 * the memory of all hosts. */
int job_fit_total(const struct job *job, const struct model_env *whole, size_t world, double bytes,
		  struct error *err);

#endif
