/* The files that a run reads, identified by content, and their history in RUN/inputs.json. */
#ifndef DSTRAIN_LIB_RUNDIR_INPUTS_H
#define DSTRAIN_LIB_RUNDIR_INPUTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/rundir/layout.h"
#include "lib/system/digest.h"

struct error;

/* Key of the files in the snapshot of a script. The key "" excludes them: editing the originals
 * does not change what a run reads. */
#define INPUTS_SNAPSHOT "snapshot"
/* Key of a language model's configuration files, as they were when the run started. The key ""
 * excludes them too, because training reads only what has been derived from them. */
#define INPUTS_METADATA "metadata"
#define INPUTS_OVERLAP                                                                           \
	"the data changed during the run, so the test samples held out from '%s' may have been " \
	"used for training; test scores may be too optimistic"

struct input_file {
	char *key;   /* recipe key, such as "data.train"; the files of a list share it */
	char *path;  /* used in messages only: a moved file is the same input */
	char *array; /* the samples' array, if the file is an archive of several; may be NULL */
	uint64_t bytes;
	char digest[DIGEST_HEX];
};

/* Zeroed is valid and empty. */
struct inputs {
	uint64_t from_step; /* number of steps completed before these files were first used */
	struct input_file *files;
	size_t count;
	char *holdout; /* the settings that select the held-out samples; NULL: there are none */
};

/* Appends a file whose size and digest inputs_hash will set. */
void inputs_add(struct inputs *inputs, const char *key, const char *path);
/* Hashes all files, several in parallel. */
int inputs_hash(struct inputs *inputs, struct error *err);
/* Appends a copy of `file`, whose digest is known. */
void inputs_append(struct inputs *inputs, const struct input_file *file);
/* Compares the contents and the order of the files whose key is `key` or lies below it: "data"
 * includes "data.train", and "" includes all. If they differ, returns true and names the first such
 * file in `change`: "'/data/t.csv' (data.train) has changed". */
bool inputs_differ(const struct inputs *before, const struct inputs *now, const char *key,
		   struct error *change);
/* Like inputs_differ, but only for files with the same path and different contents. */
bool inputs_edited(const struct inputs *before, const struct inputs *now, const char *key,
		   struct error *change);
/* Like inputs_differ, for the settings that select the held-out samples. */
bool inputs_holdout_differs(const struct inputs *before, const struct inputs *now,
			    struct error *change);
/* True if the test samples differ: the test files, or else the held-out samples. */
bool inputs_test_differs(const struct inputs *before, const struct inputs *now);
/* True if a file of `key`, or of a key below it, has this digest. NULL matches any digest. */
bool inputs_have(const struct inputs *inputs, const char *key, const char *digest);
void inputs_release(struct inputs *inputs);

/* The inputs of a run, oldest first. A run of an earlier release has none. Zeroed is valid. */
struct input_history {
	struct inputs *versions;
	size_t count;
};

/* Reads the versions that the checkpoint of `step` was trained on; UINT64_MAX reads all. A missing
 * file gives an empty history. */
int input_history_read(struct input_history *out, const char *run_dir, uint64_t step,
		       struct error *err);
/* Returns the newest version, or NULL if the history is empty. */
const struct inputs *input_history_last(const struct input_history *history);
/* Appends a copy of `inputs`. If the newest version has the same contents, only updates its paths.
 */
void input_history_add(struct input_history *history, const struct inputs *inputs);
/* True if any version has other training data than `now`. */
bool input_history_varies(const struct input_history *history, const struct inputs *now);
/* Returns a file of `part` in `now` whose contents any version has under `key`, or NULL. Only the
 * first key of the part, its samples, counts: label files of different data may be identical.
 * Different arrays of an archive are different contents. */
const struct input_file *input_history_find(const struct input_history *history, const char *key,
					    const struct inputs *now, const char *part);
/* True if the test samples of `now` may have been training samples in any version. Sets `why` to
 * the warning. */
bool input_history_overlaps(const struct input_history *history, const struct inputs *now,
			    struct error *why);
/* An empty history removes the file. */
int input_history_write(const struct input_history *history, const char *run_dir,
			struct error *err);
void input_history_release(struct input_history *history);

#endif
