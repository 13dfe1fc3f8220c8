/* Units of rates and round-trip times, as people write them in tables. */
#ifndef DSTRAIN_LIB_LINKS_LINK_UNIT_H
#define DSTRAIN_LIB_LINKS_LINK_UNIT_H

struct error;

enum link_quantity { LINK_RATE, LINK_TIME };

/* A factor converts to bytes per second or to seconds; 0: no unit. */

/* Parses a text that is a unit and nothing else, such as "Mbit/s", "_mbps" or "(ms)". Returns 1
 * for a unit, 0 for other text, and -1 for a unit that is ambiguous or of the other quantity. */
int link_unit_parse(double *factor, const char *text, enum link_quantity quantity,
		    struct error *err);

/* Searches free text, such as "rates in MB/s", and updates *factor. Fails if a unit is ambiguous
 * or differs from *factor. Ignores measurements such as "10 Gbit/s NICs". */
int link_unit_find(double *factor, const char *text, enum link_quantity quantity,
		   struct error *err);

#endif
