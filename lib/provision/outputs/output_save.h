/*
 * Finds the unfinished parts of a save, by comparison with earlier ones. `state` lists the files of
 * all hosts, and flags the changed ones as WANTED. `base` is the last generation, which flags the
 * files of its save as WRITTEN. Nothing here does I/O.
 */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_SAVE_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_SAVE_H

#include <stdbool.h>

struct output_file;
struct output_files;

struct output_save {
	struct output_files *state;
	const struct output_files *base;
	bool runs;	/* the program may still be writing */
	bool is_over;	/* the program has moved on, so the save need not resemble earlier ones */
	bool is_first;	/* the program was killed before any save was seen to end */
	bool is_sudden; /* without notice, or amid frequent saves */
	bool is_stop;	/* or by a stop, at which it may have saved */
	bool lacks_writer;  /* a host that writes parts of checkpoints is missing */
	double tolerance_s; /* by which the files of one save may change their order */
};

bool output_is_weighty(const struct output_file *file); /* state by its name, or large */
/* Flags the files that may belong to an unfinished save as DOUBTFUL. */
void output_save_doubt(const struct output_save *save);
/* Returns the newest weighty file that has these flags and is not DOUBTFUL, or NULL. */
const struct output_file *output_save_newest(const struct output_files *files, unsigned flags);
/* Flags exactly the files of checkpoints that a later one has superseded as BACKUP_SPARE. */
void output_save_mark_spare(struct output_files *files);

#endif
