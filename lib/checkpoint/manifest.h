/* The manifest of a checkpoint directory: manifest.json, written last, lists every file with its
 * digest. */
#ifndef DSTRAIN_LIB_CHECKPOINT_MANIFEST_H
#define DSTRAIN_LIB_CHECKPOINT_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/best.h"
#include "lib/system/digest.h"

struct error;
struct json;

struct manifest_file {
	char *name; /* owned */
	uint64_t bytes;
	char digest[DIGEST_HEX];
};

struct manifest {
	uint64_t step, steps_per_epoch, samples; /* completed; they determine the data position */
	uint64_t seed;
	uint32_t world;
	double elapsed_s; /* training time over all resumes */
	char recipe_digest[DIGEST_HEX];
	bool is_private;	/* all steps so far used a private scheme with secret noise */
	bool is_partial;	/* the ranks' own files have stayed on their hosts */
	struct best best;	/* of the evaluations up to this step */
	struct json *decisions; /* of `--auto`, owned; only those up to this step are written */
	struct manifest_file *files;
	size_t file_count;
};

/* Adds a file in `dir`, with its size and digest. */
int manifest_add(struct manifest *manifest, const char *dir, const char *name, struct error *err);
void manifest_remove(struct manifest *manifest, size_t i); /* makes it partial */
int manifest_write(const struct manifest *manifest, const char *dir, struct error *err);
/* Reads the manifest, and checks every file's size and digest. */
int manifest_read(struct manifest *out, const char *dir, struct error *err);
/* Reads only the manifest: its files may be missing or damaged. */
int manifest_parse(struct manifest *out, const char *dir, struct error *err);
int manifest_parse_file(struct manifest *out, const char *path, struct error *err);
/* Checks a file's size, and unless `quick`, its digest. */
int manifest_check(const char *dir, const struct manifest_file *file, bool quick,
		   struct error *err);
uint64_t manifest_bytes(const struct manifest *manifest); /* total size of all files */
/* Returns NULL if there is no such file. */
const struct manifest_file *manifest_find(const struct manifest *manifest, const char *name);
void manifest_release(struct manifest *manifest);

#endif
