/* Loaned hosts: which jobs use their slots, and which host is returned first. */
#ifndef DSTRAIN_LIB_SCHEDULE_LOANS_H
#define DSTRAIN_LIB_SCHEDULE_LOANS_H

#include <stddef.h>
#include <stdint.h>

#define LOANS_HOME SIZE_MAX /* the value of `free` for a host that is not on loan */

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
		double cost;		     /* the caller resets it */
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
/* Adds a job to the server preemption cost (Li et al., "Aryl", 2022) of each host whose return
 * would stop it, as one over the number of its hosts. `spare`: its slots above its minimum. */
void loans_charge(struct loans *loans, const struct loans_share *share, size_t spare,
		  size_t own_hosts);
/* Returns the host with the lowest `cost`, or `most` if none; ties go to the most free slots. */
size_t loans_cheapest(const struct loans *loans);

#endif
