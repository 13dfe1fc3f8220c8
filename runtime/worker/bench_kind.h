/* Collectives measured by dstrain bench: how to run each, and its expected result. */
#ifndef DSTRAIN_RUNTIME_WORKER_BENCH_KIND_H
#define DSTRAIN_RUNTIME_WORKER_BENCH_KIND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/coll/coll.h"

struct error;
struct net;

/* Buffers of one rank. Borrowed. */
struct bench_vectors {
	float *x;     /* [count] */
	float *other; /* [count] for kinds with `apart` */
	size_t count;
};

struct bench_kind {
	const char *name, *redop;
	bool sliced;   /* each rank sends or receives its slice of the vector, all of equal size */
	bool apart;    /* out of place: the result goes to `other` */
	double passes; /* number of times that (n-1)/n of the vector crosses a link; 0: the whole
			  vector crosses once */
	int (*run)(struct net *net, const struct group *group, enum coll_algorithm algorithm,
		   const struct bench_vectors *v, struct error *err);
	/* Sets this rank's input, and poisons the output. */
	void (*fill)(const struct bench_vectors *v, const struct group *group);
	/* After fill and run: the number of wrong elements. */
	uint64_t (*wrong)(const struct bench_vectors *v, const struct group *group);
};

extern const char *const bench_kind_names[]; /* NULL-terminated */

const struct bench_kind *bench_kind_find(const char *name); /* NULL: unknown */
/* Number of floats in a vector of `bytes`, rounded down to slices of multiples of 16 bytes. 0: too
 * few bytes. */
size_t bench_kind_count(const struct bench_kind *kind, uint64_t bytes, uint32_t world);
/* busbw / algbw: converts bytes per second of the collective to those of a link in the ring. */
double bench_kind_bus(const struct bench_kind *kind, uint32_t world);

#endif
