/* Warnings about likely mistakes in the data. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NOTES_H
#define DSTRAIN_RUNTIME_DATA_CORE_NOTES_H

struct buf;
struct dataset;
struct part;

/* Appends a line for each uncertain guess of the format, and for likely mistakes in labels or
 * columns. */
void notes_add(struct buf *out, const struct dataset *train, const struct dataset *test,
	       const struct part *format);

/* Appends a warning to `notes` if feature scales differ by a factor of a thousand and `format` has
 * not standardised them. Examines a subset of the samples. */
void scale_note(const struct dataset *train, const struct part *format, struct buf *notes);
/* Appends a warning to data->notes if standardised floats from `path` are on another scale than the
 * training data. Examines a subset of the samples. */
void scale_note_inputs(struct dataset *data, const char *path);

#endif
