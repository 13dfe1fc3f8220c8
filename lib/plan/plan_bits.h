/* Bit widths that let unequal links finish an exchange together, after Wang et al., "Quantized
 * federated learning under transmission delay and outage constraints" (FedTOE), IEEE JSAC 2022.
 * The exchange is one in which every rank sends directly to every other rank. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_BITS_H
#define DSTRAIN_LIB_PLAN_PLAN_BITS_H

struct links;

/*
 * Sets bits[world] to widths from `least` to `most`, such that the exchange takes no longer than
 * with `least` bits on all ranks. Ranks of one host get the same width. A host with an unknown rate
 * to another host gets `least`.
 */
void plan_bits(const struct links *links, const int *host_of, int world, int least, int most,
	       int *bits);

/* Returns the transfer time, without latency, if rank r sends bits[r] bits to every other rank;
 * with NULL, one bit. Unknown links take no time. */
double plan_bits_seconds(const struct links *links, const int *host_of, int world, const int *bits);

#endif
