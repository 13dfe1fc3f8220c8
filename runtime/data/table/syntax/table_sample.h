/* Chooses the files from which a sample of a table is read. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_SAMPLE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_SAMPLE_H

#include <stddef.h>

#include "lib/config/opt.h"

struct error;

struct table_sample {
	struct opt_texts files; /* the strings are borrowed from `paths` */
	size_t bytes;		/* to read from each file, with table_reader_open_sample */
	double scale;		/* size of all files relative to the chosen ones */
};

/* Chooses all files if they have at most `bytes` in total, and otherwise a few evenly spaced ones,
 * starting with the first. */
int table_sample_choose(struct table_sample *out, const struct opt_texts *paths, size_t bytes,
			struct error *err);
void table_sample_release(struct table_sample *sample); /* also after failure */

/* Returns the size of the files together. An unreadable file counts as empty. */
double table_sample_total_bytes(const struct opt_texts *paths);

#endif
