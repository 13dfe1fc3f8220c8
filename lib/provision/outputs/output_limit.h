/* The limit on outputs that no pattern selects: which files stay on the hosts, and the effects. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_LIMIT_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_LIMIT_H

struct error;
struct output_files;
struct output_round;

/* Marks the listed files that do not fit as LEFT instead of WANTED. Those that have `copies`
 * compete with the new ones. Models come first, and among equals the newest. The newest checkpoint
 * and model of `state`, the files of all hosts, do not count towards the default limit. */
void output_limit_apply(const struct output_round *round, const struct output_files *copies,
			const struct output_files *state);
/* Warns about the files that are left, and lists them in the run directory. Needs the sessions. */
void output_limit_report(const struct output_round *round);
/* Fails if the hosts of `next` would lack files that `before` has left, or differ in them. Only
 * warns if a later checkpoint has been copied. */
int output_limit_check(const struct output_round *before, const struct output_round *next,
		       struct error *err);

#endif
