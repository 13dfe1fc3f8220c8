/* Datasets in memory, data formats, and the sharding of samples over ranks. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_DATA_H
#define DSTRAIN_RUNTIME_DATA_CORE_DATA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "runtime/model/batch.h"

struct error;
struct json;
struct mapped;
struct problems;
struct rows_source;
struct settings;
struct tokenizer;

/* Contiguous samples of one file, at a constant stride. */
struct piece {
	const uint8_t *start; /* first sample */
	size_t first;	      /* number of the first sample */
};

/* Sparse matrix in CSR form: row i has the values from start[i] to start[i + 1]. */
struct sparse_rows {
	size_t *start; /* [count + 1] */
	uint32_t *index;
	float *value;
};

/*
 * Samples of one shape, stored as one of: bytes (in pieces; value = byte * scale[c] + shift[c],
 * with the channel c, the first dim), floats ([count][shape]; likewise if there is a scale), sparse
 * rows (shape is the number of columns), tokens (in pieces; shape is the context length, and the
 * targets are the next tokens). All pointers are owned, except that pieces point into `files`, and
 * so do the floats if there are any files.
 */
struct dataset {
	size_t count;
	struct shape shape; /* shape of one sample */
	struct piece *pieces;
	size_t piece_count;
	uint32_t *rows; /* [count] place of each sample in the pieces or floats; NULL: in order */
	size_t stride;	/* bytes between the samples of a piece */
	size_t token_width;   /* 1, 2 or 4 bytes, little-endian; 0: no tokens */
	float *scale, *shift; /* [channels]; NULL: numbers are used as they are */
	float *floats;
	struct sparse_rows sparse;
	float *targets; /* [count][labels]: class numbers, or values; NULL for tokens */
	size_t labels;	/* targets of one sample */
	size_t classes; /* 0: regression */
	/* Regression targets are stored as (value - shift) / scale; scale 0: unchanged. */
	double target_shift, target_scale;
	size_t vocabulary; /* features are token numbers below this; 0: features are quantities */
	char **words;	   /* [vocabulary], owned: text of each token; NULL: unknown */
	struct tokenizer *tokenizer; /* owned; NULL: a text has the longest words that fit */
	struct mapped *files;
	size_t file_count;
	bool image;  /* from dataset_image_map: all arrays of samples and targets are in the file */
	char *notes; /* assumptions about the data that may be wrong, one per line; NULL: none */
	struct json *schema; /* mapping of inputs to columns; set by describe alone; NULL: none */
};

/* The two parts of the data. Test may be empty (count 0). */
enum data_part { DATA_TRAIN, DATA_TEST };

struct data_format {
	struct entry entry;
	/* Reads one part and checks every record; errors name the file and the record (or line). An
	 * absent test part gives count 0. `seed` is for synthetic data. */
	int (*load)(const void *params, enum data_part part, uint64_t seed, struct dataset *out,
		    struct error *err);
	/*
	 * Optional, where it is much cheaper than load: reads only the metadata of the training
	 * part (count, shape, labels, classes, vocabulary; stride for bytes), without samples.
	 * Includes targets if they are stored apart from the samples.
	 */
	int (*describe)(const void *params, struct dataset *out, struct error *err);
	/* Optional, where schema_describe does not apply: the metadata from the stored schema. */
	int (*describe_stored)(const void *params, struct dataset *out, struct error *err);
	size_t stored_offset;		/* of the struct stored in the params; 0: none */
	const struct rows_source *rows; /* reads new samples for a trained model; NULL: none can */
	bool parsed;	   /* load needs time and memory, which the processes of a host share */
	bool standardises; /* the option `standardise` applies to quantities, not only to bytes */
};

extern const struct registry data_formats;

/* Metadata of the training part, as a model needs it; may include the samples. */
int dataset_describe(const struct part *format, uint64_t seed, struct dataset *out,
		     struct error *err);
double dataset_bytes(const struct dataset *dataset); /* size of the samples, in memory or mapped */
/* Factor that converts squared errors of scaled targets to the label's unit. */
double dataset_loss_scale(const struct dataset *dataset);
/* Baseline: the loss of always predicting the mean of `train`, in the label's unit; NAN:
 * classes. */
double dataset_mean_loss(const struct dataset *train, const struct dataset *test);
/* Variance of regression labels, in the label's unit; NAN: classes, or fewer than two samples. */
double dataset_label_variance(const struct dataset *train, const struct dataset *test);
void dataset_release(struct dataset *dataset);
/* Adds a file of samples, for formats. Takes ownership of *file; `start` (within it) is the sample
 * number `first`. */
void dataset_add_file(struct dataset *dataset, const struct mapped *file, const uint8_t *start,
		      size_t first);
/* Releases memory of pages read by the checks: see mapped_forget. */
void dataset_forget(const struct dataset *dataset);
/* Address of a sample of bytes or tokens. */
const uint8_t *dataset_sample(const struct dataset *dataset, size_t sample);
const float *dataset_floats(const struct dataset *dataset, size_t sample); /* of a sample */
/* Copies samples index[0..batch->count) to batch->x and batch->targets, which need the room; sparse
 * samples are not copied: batch->rows points to them. */
void dataset_gather(const struct dataset *dataset, const uint32_t *index, struct batch *batch);

/* Distribution of samples over ranks: `shard: iid | by_label | {classes: 5} | {dirichlet: 0.3}`. */
enum shard_kind { SHARD_IID, SHARD_BY_LABEL, SHARD_CLASSES, SHARD_DIRICHLET };

struct shard_params {
	int kind;
	size_t classes; /* classes per rank */
	double alpha;	/* parameter of the Dirichlet distribution */
};

/* Reads "data.shard". */
void shard_read(struct settings *given, struct shard_params *params, struct settings *resolved,
		struct problems *problems);

/*
 * The order of samples. With iid, step s of an epoch uses the same `batch` samples of one shuffled
 * order for any world size, and rank r takes the r-th slice of them (lib/base/slice.h). The other
 * kinds assign own samples to each rank, which draws batch/world of them per step. The rest of an
 * epoch after its full batches is a smaller batch, split in the same proportions: a rank may get
 * none of it.
 */
struct shard;

struct shard *shard_new(const struct shard_params *params, const struct dataset *dataset,
			size_t batch, int rank, int world, uint64_t seed);
/* Drops the last, smaller batch of an epoch. Called before the first step. */
void shard_drop_last(struct shard *shard);
/* Number of steps in an epoch. */
size_t shard_steps(size_t samples, size_t batch, bool drop_last);
size_t shard_steps_per_epoch(const struct shard *shard); /* the same on all ranks; at least 1 */
/* [world] number of own samples of each rank; NULL: all ranks draw from all samples. */
const size_t *shard_sizes(const struct shard *shard);
/*
 * The samples of this rank for a step counted from the start of training. *first is the position of
 * index[0] within the global batch, *total the batch size over all ranks. Valid until the next
 * call.
 */
const uint32_t *shard_step(struct shard *shard, size_t step, size_t *count, size_t *first,
			   size_t *total);
size_t shard_most(const struct shard *shard); /* upper bound of *count */
/* Overrides this rank's slice of the batch: shard_reserve sets its maximum length, then
 * shard_share, before the first step, its start and length. */
void shard_reserve(struct shard *shard, size_t most);
void shard_share(struct shard *shard, size_t first, size_t count);
void shard_free(struct shard *shard); /* may be NULL */

#endif
