/* Parses lines of the form "LABEL [qid:QUERY] INDEX:VALUE INDEX:VALUE ... # comment". */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_LIBSVM_LINE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_LIBSVM_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;

enum { LIBSVM_FEATURES = 1 << 24 }; /* limit */

/* The last sample that was parsed. Zeroed is valid. */
struct libsvm_line {
	size_t first;	 /* input: index of the first feature in the file */
	bool unlabelled; /* input: the label may be absent */
	size_t number;	 /* 1-based line */
	char *label;	 /* points into the text; NULL: absent */
	uint32_t *index; /* [count], ascending and from 0 */
	float *value;	 /* [count] */
	size_t count, capacity;
	size_t columns;	 /* one more than the largest index */
	bool zero_based; /* the line is invalid because it has index 0 */
};

/* Parses the next sample of a text in place, and moves *at past its line even if it is invalid.
 * Returns 1, 0 at the end of the text, or -1. */
int libsvm_line_next(struct libsvm_line *line, char **at, struct error *err);
/* Removes the features that lie outside the first `columns`. Returns true if there were any. */
bool libsvm_line_truncate(struct libsvm_line *line, size_t columns);
void libsvm_line_release(struct libsvm_line *line);

#endif
