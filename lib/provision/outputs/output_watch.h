/* Waits for a pause between a program's saves, in successive lists of its files. It does no I/O. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_WATCH_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_WATCH_H

#include "lib/protocol/output_files.h"

struct json;

enum output_pause {
	OUTPUT_CHANGING,
	OUTPUT_PAUSED, /* a save that resembles the earlier ones is complete */
	OUTPUT_OVER    /* any save is complete */
};

/* Zeroed is valid. */
struct output_watch {
	struct output_files last;
	struct json *restless; /* its keys are kinds of files that change all the time */
	double changed;	       /* time of the last change */
	uint64_t step;	       /* reported by the time that the pause counted */
	double quiet_s;	       /* the pause that counts */

	/* Since output_watch_reset. */
	struct json *changes; /* their number for each kind of file */
	double began, longest_s;
	uint64_t saves;
};

/* The files were listed from `began` to `ended`. `step` is the last that the program has reported,
 * or 0. Flags the files that do not delay a save as LOOSE. */
struct output_listing {
	struct output_files *state;
	double began, ended;
	uint64_t step;
	bool is_first; /* there is no earlier save to compare with */
};

enum output_pause output_watch_update(struct output_watch *watch,
				      const struct output_listing *listing);
void output_watch_reset(struct output_watch *watch); /* before a gap between the lists */
void output_watch_release(struct output_watch *watch);

#endif
