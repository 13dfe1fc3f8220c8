/* Counts the files of a folder that were left out or altered, to report them. */
#ifndef DSTRAIN_RUNTIME_DATA_IMAGE_TALLY_H
#define DSTRAIN_RUNTIME_DATA_IMAGE_TALLY_H

#include "runtime/data/text/vocabulary.h"

struct buf;
struct picture;

/* Zeroed is valid and empty. */
struct tally {
	struct vocabulary reasons;
	char **examples; /* [reasons.count] */
};

/* Counts a file for which `reason` holds; `example` is reported for the first such file. */
void tally_add(struct tally *tally, const char *reason, const char *example);
/* Counts a picture if it was not read, and otherwise its traits. `name` is for the report. */
void tally_add_picture(struct tally *tally, const struct picture *picture, const char *name);
void tally_print(const struct tally *tally, struct buf *out); /* one line per reason */
void tally_release(struct tally *tally);

#endif
