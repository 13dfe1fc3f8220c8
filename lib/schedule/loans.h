/* Loaned hosts in a simulation: which jobs use their slots, and which host is returned first. */
#ifndef DSTRAIN_LIB_SCHEDULE_LOANS_H
#define DSTRAIN_LIB_SCHEDULE_LOANS_H

#include <stddef.h>

/* A job's slots on loaned hosts. Zeroed is valid. */
struct loans_share {
	struct loans_part {
		size_t host, slots;
	} * parts;
	size_t count, slots; /* slots: total over all parts */
};

struct loans {
	struct loans_host {
		size_t free, next, previous; /* in the list of hosts with as many free slots */
		double cost;		     /* for the caller */
	} * hosts;
	size_t most, each;  /* maximum number of hosts, and slots per host */
	size_t *lists;	    /* [each + 1] first host by free slots; `most`: none */
	size_t count, free; /* hosts that are on loan now, and their free slots */
};

void loans_init(struct loans *loans, size_t most, size_t each);
void loans_release(struct loans *loans);

/* Allocates slots on the fullest hosts where they fit. Enough slots must be free. */
void loans_take(struct loans *loans, struct loans_share *share, size_t slots);
void loans_return(struct loans *loans, struct loans_share *share, size_t slots);

/* Adds a host. There must be fewer than `most`. */
void loans_grow(struct loans *loans);
/* Returns a host to its lender. All its slots must be free. */
void loans_shrink(struct loans *loans, size_t host);
/* Frees a job's slots on a host, and returns their number. */
size_t loans_leave(struct loans *loans, struct loans_share *share, size_t host);
/* Returns the host with the lowest `cost`; ties go to the most free slots. At least one host must
 * be on loan. */
size_t loans_cheapest(const struct loans *loans);

#endif
