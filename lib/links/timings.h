/*
 * A short measurement of links: a few rounds in which all hosts send to each other, then one in
 * which each sends to a single host. Chooses the bytes of each round, and infers the links from the
 * timings. Pure and deterministic, so hosts with equal timings choose the same rounds.
 */
#ifndef DSTRAIN_LIB_LINKS_TIMINGS_H
#define DSTRAIN_LIB_LINKS_TIMINGS_H

#include <stdbool.h>
#include <stddef.h>

struct links;

enum { TIMINGS_ROUNDS = 6 }; /* maximum */

/* Matrices are [hosts * hosts], from * hosts + to. Each host has its own clock. */
struct timings_round {
	size_t *bytes;	 /* matrix; 0: no flow */
	double *start;	 /* [hosts] by the sender's clock */
	double *arrival; /* matrix: time of the last byte, by the receiver's clock */
	bool sparse;	 /* each host sends to a single host */
};

struct timings {
	size_t hosts;
	double *delay;	 /* matrix: lowest one-way delay, plus the difference between the clocks */
	double jitter_s; /* mean excess of a short message's delay over the lowest */
	struct timings_round rounds[TIMINGS_ROUNDS];
	size_t count;
};

void timings_init(struct timings *timings, size_t hosts); /* at least two */
void timings_release(struct timings *timings);

/* Adds a round and sets its bytes; the caller fills in its times and updates the delays. Returns
 * NULL when the measurement is complete. All rounds together aim to take `budget_s`, or up to three
 * times as long if the jitter is high. */
struct timings_round *timings_next(struct timings *timings, double budget_s);

/*
 * Sets the pairs of `links` and adds segments: "HOST.up" and "HOST.down", and "rackN.up" and
 * "rackN.down" for each island of hosts with fast links. Host i of the timings is host_of[i] of the
 * links. The rate of a link that no round saturated is a lower bound.
 */
void timings_infer(const struct timings *timings, const int *host_of, struct links *links);

#endif
