/* Lists of host names: "a,node[01-04,07]". */
#ifndef DSTRAIN_LIB_HOSTS_HOST_NAMES_H
#define DSTRAIN_LIB_HOSTS_HOST_NAMES_H

#include "lib/config/opt.h"

struct error;

enum { HOST_NAMES_MOST = 65535 };

/* Expands a Slurm-style host list such as "node[01-04,07]", which may have several bracket groups.
 * A plain name or a bracketed address such as "[2001:db8::5]" adds a single name. Only this
 * function may add to `out`. */
int host_names_expand(struct opt_texts *out, const char *text, struct error *err);
int host_names_refuse(struct error *err); /* sets a "too many hosts" error; returns -1 */
/* Returns the next comma-separated item, trimmed; commas in brackets do not separate items. Sets
 * *next to NULL after the last item. */
char *host_names_cut(char **next);

#endif
