/*
 * Number of coordinates to send: the one with the best ratio of a step's expected improvement to
 * the cost of its message (Khirirat, Magnusson, Aytekin and Johansson, "A flexible framework for
 * communication-efficient machine learning", AAAI 2021).
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_CUTOFF_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_CUTOFF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/compress/core/select.h"

/* Cost of a message, in any unit: only ratios matter. */
struct cutoff_cost {
	double fixed;  /* per message */
	double unit;   /* per bit, or per packet */
	double packet; /* bits of a packet's payload; 0: `unit` is per bit */
};

struct cutoff_rule {
	struct cutoff_cost cost;
	bool signs;	     /* sends signs and one magnitude instead of values */
	double header, each; /* bits of a message, and of each coordinate in it */
	double dense;	     /* bits of a message with x itself; 0: not allowed */
};

struct cutoff {
	size_t chosen; /* 0 if x is zero */
	struct selection selection;
	double sum; /* sum of the chosen squares; with signs: of magnitudes */
	bool dense; /* send x itself */
};

double cutoff_price(const struct cutoff_cost *cost, double bits);

/* The first number that maximises sum / price, or with signs sum^2 / number / price; exact.
 * `scratch` has room for `count` numbers. */
struct cutoff cutoff_choose(const struct cutoff_rule *rule, const float *x, size_t count,
			    uint32_t *scratch);

#endif
