/* Dampening of stale updates. */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_DAMPENING_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_DAMPENING_H

enum dampening_kind { DAMPENING_CONSTANT, DAMPENING_EXPONENTIAL, DAMPENING_INVERSE };

struct dampening {
	int kind;     /* enum dampening_kind */
	double alpha; /* decay rate of DAMPENING_EXPONENTIAL */
};

extern const char *const dampening_names[]; /* NULL-terminated, for option tables */

/* clang-format off */
#define DAMPENING_OPTIONS(type, member, kind_default) \
	{ "dampening", OPT_CHOICE, offsetof(type, member.kind), kind_default, \
	  "how stale updates are scaled down", .choices = dampening_names }, \
	{ "alpha", OPT_REAL, offsetof(type, member.alpha), "0.2", \
	  "decay rate of exponential dampening", .min = 0, .max = 1000 }
/* clang-format on */

/* Returns 1, e^(-alpha staleness) or 1 / (staleness + 1), depending on the kind. The factor is 1
 * for a staleness of 0, never increases, and is positive unless it underflows. */
double dampening_factor(const struct dampening *dampening, double staleness);

#endif
