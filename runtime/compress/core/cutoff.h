/*
 * Chooses how many coordinates to send, by maximising the ratio of a step's expected improvement
 * to its message cost (Khirirat, Magnusson, Aytekin and Johansson, "A flexible framework for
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
	double packet; /* payload bits per packet; 0: `unit` is per bit */
};

struct cutoff_rule {
	struct cutoff_cost cost;
	bool signs;	     /* sends signs and one magnitude instead of values */
	double header, each; /* bits per message, and per coordinate */
	double dense;	     /* bits of an uncompressed message; 0: not allowed */
};

struct cutoff {
	size_t chosen; /* 0 if x is zero */
	struct select_threshold selection;
	double sum; /* sum of the chosen squares, or of magnitudes with `signs` */
	bool dense; /* send x uncompressed */
};

double cutoff_price(const struct cutoff_cost *cost, double bits);

/* Finds the smallest number of coordinates that exactly maximises sum / price, or sum^2 / number
 * / price with `signs`. `scratch` holds `count` elements. */
struct cutoff cutoff_choose(const struct cutoff_rule *rule, const float *x, size_t count,
			    uint32_t *scratch);

#endif
