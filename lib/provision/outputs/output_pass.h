/* One pass over the hosts of a start, which begins with a listing of their files. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_PASS_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_PASS_H

#include "lib/provision/outputs/output_host.h"

/* The caller sets the first block. */
struct output_pass {
	struct output_round *round;
	enum output_moment moment;

	struct output_files copies; /* the newest generation */
	struct output_files beside; /* its files that are never restored */
	int (*action)(const struct output_pass *pass, struct output_host *host);
};

void output_pass_begin(struct output_pass *pass);
/* True if the host lists the user's whole directory, with files that are not the program's. */
bool output_pass_is_mixed(const struct output_pass *pass, const struct output_host *host);
bool output_host_takes_part(const struct output_host *host);
/* Acts on the hosts that take part, in parallel, and sets `failed`. */
void output_pass_run(struct output_pass *pass,
		     int (*action)(const struct output_pass *, struct output_host *));
void output_pass_end(struct output_pass *pass); /* agents stay only while the program runs */

#endif
